/** Compares the storage engine with a map, under random operations, crashes and faults. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import type { StoreWrite } from "../../src/ports.ts";
import { appendMerge, StoreUnderTest, write } from "./tested_store.ts";
import { sized } from "../harness/sized.ts";

type Outcome = { result: { readonly kind: string } | undefined };

/** The simple model that the store must equal. */
class Model {
  /** The content at the last start. */
  #base = new Map<string, string>();
  /** The commands since the last start, in order. */
  #commands: { readonly writes: readonly StoreWrite[]; readonly outcome: Outcome }[] = [];
  acknowledgedCount = 0;
  refusedCount = 0;
  /** Compactions of the last process. */
  mergeCount = 0;

  add(writes: readonly StoreWrite[], outcome: Outcome): void {
    this.#commands.push({ writes, outcome });
  }

  /**
   * All allowed states after a restart: the acknowledged commands, then each longer prefix of the unanswered
   * ones.
   */
  #states(): Map<string, string>[] {
    const taken = this.#commands.filter(({ outcome }) => outcome.result?.kind !== "disk_full");
    let acknowledged = taken.findLastIndex(({ outcome }) => outcome.result !== undefined) + 1;
    const states: Map<string, string>[] = [];
    let state = this.#base;
    for (const { writes } of taken) {
      if (acknowledged-- <= 0) states.push(state);
      state = new Map(state);
      for (const { key, value } of writes) {
        const text = new TextDecoder().decode(value);
        if (text === "") state.delete(key);
        else state.set(key, (state.get(key) ?? "") + text);
      }
    }
    states.push(state);
    return states;
  }

  /** Throws unless `held` is an allowed state, which then becomes the base. */
  settle(held: readonly [string, string][], message: string): void {
    const found = JSON.stringify(held);
    const states = this.#states();
    const state = states.find((each) => JSON.stringify([...each].sort(byKey)) === found);
    assert(
      state !== undefined,
      `${message}: holds ${found}, may hold ${JSON.stringify(states.map((each) => [...each]))}`,
    );
    for (const { outcome } of this.#commands) {
      if (outcome.result?.kind === "applied") this.acknowledgedCount++;
      if (outcome.result?.kind === "disk_full") this.refusedCount++;
    }
    this.#base = state;
    this.#commands = [];
  }
}

function byKey([a]: readonly [string, string], [b]: readonly [string, string]): number {
  return a < b ? -1 : 1;
}

/** Runs random operations, crashes and faults; the store must equal a map, apart from unanswered commands. */
async function check(seed: number): Promise<Model> {
  const random = new Random(seed);
  const segmentBytes = random.pick([1024, 2048, 4096, 16 * 1024]);
  // Few bytes of memory make a table of nearly every write, so that tables are merged all the time.
  const memoryBytes = random.pick([1024, 8 * 1024, 1024 * 1024]);
  const keyCount = random.pick([6, 40]);
  const store = await StoreUnderTest.opened({ seed, merge: appendMerge, segmentBytes, memoryBytes });
  const model = new Model();
  store.disk.shortWritesPerMille = random.pick([0, 300]);
  for (let step = 0; step < 80; step++) {
    const roll = random.below(100);
    if (roll < 60) {
      const writes: StoreWrite[] = [];
      for (let count = random.between(1, 3); count > 0; count--) {
        const value = random.chance(150) ? "" : `${step}.`.repeat(random.pick([1, 1, 5, 40]));
        writes.push(write(`k${random.below(keyCount)}`, value));
      }
      model.add(writes, store.submit(...writes));
    } else if (roll < 75) await store.time.run(random.below(6));
    else if (roll < 82) store.engine.tick();
    else if (roll < 85) store.engine.compact(() => {});
    else if (roll < 88) {
      store.disk.bytesMax = store.disk.usedBytes() + random.below(segmentBytes);
      if (random.chance(300)) store.disk.writableBytes = random.below(2000);
    } else if (roll < 92) heal(store);
    else if (roll < 93) store.disk.failingSyncs = 1;
    else {
      heal(store);
      await crash(store, random);
      model.settle(store.all(), `seed ${seed} step ${step}`);
      await store.powerCut();
      model.settle(store.all(), `seed ${seed} step ${step}, after a second power cut`);
    }
  }
  heal(store);
  await store.time.run();
  model.mergeCount = store.engine.counters.compactions;
  await crash(store, random);
  model.settle(store.all(), `seed ${seed} at the end`);
  assert(!store.said.some((line) => line.includes("corrupt")));
  return model;
}

function heal(store: StoreUnderTest): void {
  store.disk.bytesMax = Infinity;
  store.disk.writableBytes = Infinity;
  store.disk.failingSyncs = 0;
}

async function crash(store: StoreUnderTest, random: Random): Promise<void> {
  const kind = random.pick(["close", "kill", "power", "power"]);
  if (kind === "close") await store.close();
  else if (kind === "kill") store.disk.kill();
  else store.disk.powerCut();
  // Sometimes the power fails again during the start.
  while (random.chance(300)) {
    const opening = store.beginOpen();
    opening.catch(() => {});
    await store.time.run(random.below(12));
    store.disk.powerCut();
  }
  await store.open();
}

/** Histories to check. 10,000 take a few minutes. */
const HISTORIES = Number(Deno.env.get("HISTORIES") ?? sized(60, 300));

Deno.test("Engine equals a map under any operations, crashes and faults", async () => {
  let acknowledgedCount = 0;
  let refusedCount = 0;
  let mergeCount = 0;
  for (let seed = 0; seed < HISTORIES; seed++) {
    const model = await check(seed);
    acknowledgedCount += model.acknowledgedCount;
    refusedCount += model.refusedCount;
    mergeCount += model.mergeCount;
  }
  const counts = `${acknowledgedCount} acknowledged, ${refusedCount} refused, ${mergeCount} compactions`;
  assert(
    acknowledgedCount > 10 * HISTORIES && refusedCount > HISTORIES * sized(0.25, 1) &&
      mergeCount > HISTORIES / 2,
    counts,
  );
});

Deno.test("Engine runs the same way twice", async () => {
  const run = async (): Promise<string> => {
    const store = await StoreUnderTest.opened({ seed: 5, segmentBytes: 1024 });
    for (let i = 0; i < 60; i++) {
      store.submit(write(`k${i % 7}`, "x".repeat(i)));
      await store.time.run(i % 4);
    }
    store.disk.powerCut();
    await store.open();
    const files = store.disk.names().map((name) => [name, [...store.disk.peek(name)].join()]);
    return JSON.stringify([store.time.nowMs, files]);
  };
  assertEquals(await run(), await run());
});
