/** The client's side of `--watches`. All times are in milliseconds. @module */
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../src/testing/eventually.ts";
import type { LoadCommand, WatchProbe } from "../load_command.ts";
import type { WatchClient } from "./watch_clients.ts";
import type { Calls } from "./workloads.ts";

const PATIENCE_MS = 120_000;
const SHARED_KEY = "shared";
const SHARED_PUT_COUNT = 3;
/** The pause before a put of the shared key, for each watch. It lets the watches ask for the next change. */
const PAUSE_MS_PER_WATCH = 0.1;
/** One in this many resuming watches has missed a change. */
const MISSED_STRIDE = 100;
const GET_PAUSE_MS = 10;

/** Makes the probes. They connect with `open`, and write with `put`, which has its own connection. */
export function watchProbes(
  open: (command: LoadCommand) => Promise<WatchClient[]>,
  put: Calls["put"],
): Record<WatchProbe, (command: LoadCommand) => Promise<unknown>> {
  let clients: WatchClient[] = [];
  let cursor: string | undefined;
  let resetCount = 0;
  let bystander: Bystander | undefined;

  async function watchAll(
    command: LoadCommand,
    keyOf: (index: number) => string,
    onChange: () => void,
    onReset?: () => void,
  ): Promise<void> {
    clients = await open(command);
    let begunCount = 0;
    for (let index = 0; index < command.keyCount; index++) {
      clients[index % clients.length]!.watch(keyOf(index), onChange, { onReset }).then(() => begunCount++);
    }
    await until(() => begunCount === command.keyCount, "all watches have begun");
  }

  return {
    watchOwnKeys: (command) => watchAll(command, ownKey, () => {}, () => resetCount++),

    /** Resolves to the number of times that a watch of `watchOwnKeys` has started over. */
    countResets: () => Promise.resolve(resetCount),

    closeWatches: async () => void await Promise.all(clients.splice(0).map((client) => client.close())),

    /** Resolves to the time from the call of a put until its arrival, for each put and each watch. */
    async fanOut(command): Promise<number[]> {
      const delaysMs: number[] = [];
      let beganMs = 0;
      await watchAll(command, () => SHARED_KEY, () => delaysMs.push(performance.now() - beganMs));
      for (let putCount = 1; putCount <= SHARED_PUT_COUNT; putCount++) {
        await sleep(PAUSE_MS_PER_WATCH * command.keyCount);
        beganMs = performance.now();
        await put(SHARED_KEY, "v".repeat(command.valueBytes));
        await until(() => delaysMs.length === putCount * command.keyCount, "each watch has the change once");
      }
      return delaysMs;
    },

    /** Takes the cursor for `resume`. */
    async markCursor(command): Promise<void> {
      clients = await open(command);
      cursor = await clients[0]!.watch("unchanged", () => {});
    },

    /**
     * Resumes all watches on the connection of `markCursor`. A watch without news says nothing when it has caught
     * up, so some of them get a change to report, among them the last one.
     */
    async resume({ keyCount }): Promise<void> {
      const missed = new Set<number>();
      for (let index = keyCount - 1; index >= 0; index -= MISSED_STRIDE) missed.add(index);
      await Promise.all([...missed].map((index) => put(ownKey(index), "v")));
      for (let index = 0; index < keyCount; index++) {
        clients[0]!.watch(ownKey(index), () => missed.delete(index), { after: cursor });
      }
      await until(() => missed.size === 0, "the resumed watches have the changes that they missed");
    },

    async beginGets(command): Promise<void> {
      clients = await open(command);
      // The first call waits for the connection.
      await clients[0]!.get(SHARED_KEY);
      bystander = new Bystander(() => clients[0]!.get(SHARED_KEY));
    },

    endGets: () => bystander!.finish(),
  };
}

/** Sends one get after another, and finds the longest wait for an answer. */
export class Bystander {
  readonly #longestMs: Promise<number>;
  #isOver = false;

  constructor(get: () => Promise<unknown>) {
    this.#longestMs = this.#run(get);
  }

  /** Waits for the get in flight, and resolves to the longest wait. */
  finish(): Promise<number> {
    this.#isOver = true;
    return this.#longestMs;
  }

  async #run(get: () => Promise<unknown>): Promise<number> {
    let longestMs = 0;
    while (!this.#isOver) {
      const beganMs = performance.now();
      // A get that fails is repeated, and the wait goes on.
      await until(() => get().then(() => true), "the bystander gets an answer");
      longestMs = Math.max(longestMs, performance.now() - beganMs);
      await sleep(GET_PAUSE_MS);
    }
    return longestMs;
  }
}

function ownKey(index: number): string {
  return `own/${index}`;
}

async function until(condition: () => boolean | Promise<boolean>, what: string): Promise<void> {
  await eventually(condition, { withinMs: PATIENCE_MS, what });
}
