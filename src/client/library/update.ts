/**
 * `update`: reads a key, calls the program's function, and writes its result if the key is unchanged. If another writer
 * has come in between, it begins again.
 *
 * The gets and writes are ordinary calls that share one time limit. As for any call, the limit restarts while they
 * wait behind other calls. The program's function and the retries use up the limit without restarting it. Between two
 * calls an update takes no room in a queue, so its function can make calls of its own.
 *
 * In a busy client every try waits in a queue and restarts the limit, so conflicts could go on for ever. There is
 * therefore a second check: an update does not begin again once all its tries together have taken as long as the
 * limit, not counting their waits in queues.
 *
 * The updates of one key run one after another, because if they ran concurrently, all but one would fail with a
 * conflict.
 * @module
 */
import { Random } from "../../base/random.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { Level } from "../../protocol/level.ts";
import { TTL_MS_MAX } from "../../protocol/limits.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import { causeOfFailedGet } from "../not_strong.ts";
import { onAbort } from "../../base/abort.ts";
import { pause } from "../clock.ts";
import { Freezes } from "../freezes.ts";
import { aborted, type Answer, CLOSED, type Limits } from "./call.ts";
import type { Calls } from "./calls.ts";
import { QuartetError } from "./quartet_error.ts";
import { BACKOFF_MS_MAX, isTemporary } from "./retry_policy.ts";
import { TimeLimit } from "./time_limit.ts";

/**
 * The function of an update. It gets the current value, or undefined if the key is missing. It returns the new value,
 * null to delete the key, or undefined to leave the key as it is.
 */
export type Updater<T> = (value: T | undefined) => T | null | void | Promise<T | null | void>;

/** What the program has asked for. */
export interface UpdateRequest {
  readonly target: Pick<KeyRequest, "keyspace" | "key" | "session">;
  readonly change: Updater<string>;
  /** Undefined if the key keeps its expiry time. */
  readonly ttlMs: number | undefined;
  readonly limits: Limits;
  /** Makes one call. */
  readonly ask: (request: KeyRequest, limits: Limits) => Promise<Answer>;
}

/** The open updates of one key. */
interface Line {
  /** Resolves when all of them have ended. */
  ended: Promise<unknown>;
  /** The update that is running, or that ran last. */
  first: Update;
}

/** The value of a key, and its version; both are undefined if the key is missing. */
interface Current {
  readonly value?: string | undefined;
  readonly version?: VersionName | undefined;
}

/**
 * An update sends its write only if it has more time left than its slowest call has taken. The time required in this
 * way is capped at this fraction of the time limit.
 */
const RESERVED_PART_MAX = 1 / 10;

const LATE: Failure = {
  code: "timeout",
  message:
    "the update timed out and wrote nothing: other writers keep changing the key, or your function or the cluster is slow",
  definite: true,
};

const UPDATES_OF_CLIENTS = new WeakMap<Calls, Updates>();

/** The updates of one client. */
export class Updates {
  readonly #calls: Calls;
  /** By keyspace and key. */
  readonly #lines = new Map<string, Line>();

  private constructor(calls: Calls) {
    this.#calls = calls;
  }

  static of(calls: Calls): Updates {
    if (!UPDATES_OF_CLIENTS.has(calls)) UPDATES_OF_CLIENTS.set(calls, new Updates(calls));
    return UPDATES_OF_CLIENTS.get(calls)!;
  }

  /** Waits for the earlier updates of the key, and resolves to its value after this one. */
  run(request: UpdateRequest): Promise<string | undefined> {
    const name = `${request.target.keyspace} ${request.target.key}`;
    const update = new Update(request, this.#calls);
    const earlier = this.#lines.get(name);
    const result = earlier === undefined ? update.run() : update.runAfter(earlier);
    const line = earlier ?? { ended: Promise.resolve(), first: update };
    const ended = Promise.allSettled([line.ended, result]).then(() => {
      if (line.ended === ended) this.#lines.delete(name);
    });
    line.ended = ended;
    this.#lines.set(name, line);
    return result;
  }
}

/** One call of `update`. */
class Update {
  readonly #request: UpdateRequest;
  readonly #calls: Calls;
  readonly #limit: TimeLimit;
  /** The longest time that one of its calls has taken, without the wait in a queue. */
  #slowestMs = 0;
  /** How long its calls have waited in queues. */
  #queuedMs = 0;

  constructor(request: UpdateRequest, calls: Calls) {
    this.#request = request;
    this.#calls = calls;
    this.#limit = new TimeLimit(request.limits);
  }

  /**
   * Runs the update after the earlier updates of its key. While it waits, its time limit restarts whenever that of
   * the running update does, and when the running update is answered.
   */
  async runAfter(line: Line): Promise<string | undefined> {
    const keepUp = (): void => this.#limit.follow(line.first.#limit);
    this.#limit.restart(this.#calls.clock.nowMs());
    await this.#waitFor(line.ended, keepUp);
    keepUp();
    line.first = this;
    return await this.run();
  }

  async run(): Promise<string | undefined> {
    let isAnswered = true;
    try {
      return await this.#repeat();
    } catch (error) {
      isAnswered = !(error instanceof QuartetError && isTemporary(error.failure));
      throw error;
    } finally {
      // Restart the limit although this update has ended. The updates that wait for this key copy its restarts
      // (`runAfter`), and so get their full time from now on.
      if (isAnswered) this.#limit.restart(this.#calls.clock.nowMs());
    }
  }

  async #repeat(): Promise<string | undefined> {
    const allTries = new TimeLimit(this.#request.limits);
    allTries.restart(this.#calls.clock.nowMs());
    for (let conflictCount = 1;; conflictCount++) {
      const current = await this.#read();
      const value = await this.#waitFor(this.#request.change(current.value));
      if (value === undefined) return current.value;
      const write = this.#writeOf(value, current);
      const beganMs = this.#calls.clock.nowMs();
      if (await this.#write(write)) return value ?? undefined;
      if (this.#leftMsOf(allTries) + this.#queuedMs <= 0) throw new QuartetError(LATE);
      await this.#backOff(conflictCount, this.#calls.clock.nowMs() - beganMs);
    }
  }

  async #read(): Promise<Current> {
    const answer = await this.#get("LINEARIZABLE");
    if (answer.ok && answer.value.kind === "value") {
      return { value: answer.value.value, version: answer.value.receipt.version };
    }
    if (answer.ok || answer.failure.code === "not_found") return {};
    const failure = await causeOfFailedGet("update", answer.failure, () => this.#get("ONE"));
    throw new QuartetError({ ...failure, definite: true });
  }

  #get(level: Level): Promise<Answer> {
    return this.#ask({ op: "get", ...this.#request.target, level });
  }

  /** The put or delete that takes effect only if the key is still as it was read. */
  #writeOf(value: string | null, { version }: Current): KeyRequest {
    const { target, ttlMs } = this.#request;
    const expect = version === undefined ? { absent: true } as const : { version: version.stamp };
    const conditional = { ...target, expect };
    if (value === null) return { op: "delete", ...conditional };
    if (ttlMs !== undefined || version?.expires_ms === undefined) {
      return { op: "put", ...conditional, value, ttl_ms: ttlMs };
    }
    // Keep the key's expiry time. Send a `ttl_ms` too, because a replica ignores `expires_ms` without one. With both,
    // `expires_ms` decides.
    return { op: "put", ...conditional, value, ttl_ms: TTL_MS_MAX, expires_ms: version.expires_ms };
  }

  /**
   * Sends the conditional write. Resolves to false if the key has changed. Any other failure is thrown and ends the
   * update, so that no write can happen twice.
   */
  async #write(request: KeyRequest): Promise<boolean> {
    // Give up if too little time is left for the answer. Sending the write would only turn a definite failure into an
    // unknown outcome.
    const reservedMs = Math.min(this.#slowestMs, RESERVED_PART_MAX * this.#request.limits.timeoutMs);
    if (this.#leftMsOf(this.#limit) <= reservedMs) throw new QuartetError(LATE);
    const answer = await this.#ask(request);
    if (answer.ok) return true;
    if (answer.failure.code === "conflict" && isDefinite(answer.failure)) return false;
    throw new QuartetError(answer.failure);
  }

  /** A random pause that doubles with each conflict, so that competing clients do not meet again. */
  async #backOff(conflictCount: number, writeMs: number): Promise<void> {
    const { clock, closed } = this.#calls;
    const longestMs = Math.min(BACKOFF_MS_MAX, Math.ceil(writeMs + 1) * 2 ** conflictCount);
    await this.#waitFor(pause(clock, Random.of(0, clock.uniqueName()).below(longestMs), closed));
  }

  async #ask(request: KeyRequest): Promise<Answer> {
    const { ask, limits } = this.#request;
    const { clock } = this.#calls;
    const beganMs = clock.nowMs();
    const answer = await ask(request, { ...limits, shared: this.#limit });
    const queuedMs = Math.max(0, this.#limit.startMs - beganMs);
    this.#queuedMs += queuedMs;
    this.#slowestMs = Math.max(this.#slowestMs, clock.nowMs() - beganMs - queuedMs);
    return answer;
  }

  #leftMsOf(limit: TimeLimit): number {
    const { clock } = this.#calls;
    return limit.leftMs(clock.nowMs(), { freezes: Freezes.of(clock), isOutage: false });
  }

  /**
   * Waits for work that writes nothing, such as the program's function. Throws when the time limit passes, the signal
   * is aborted or the client is closed.
   */
  async #waitFor<T>(work: T | Promise<T>, updateLimit: () => void = () => {}): Promise<T> {
    const { clock, closed } = this.#calls;
    const { signal } = this.#request.limits;
    const stops: (() => void)[] = [];
    try {
      return await new Promise<T>((resolve, reject) => {
        const giveUp = (failure: Failure): void => reject(new QuartetError(failure));
        const checkTime = (): void => {
          updateLimit();
          const leftMs = this.#leftMsOf(this.#limit);
          if (leftMs <= 0) giveUp(LATE);
          else stops.push(clock.after(Math.ceil(leftMs), checkTime));
        };
        Promise.resolve(work).then(resolve, reject);
        stops.push(onAbort(signal, () => giveUp(aborted(signal!))), onAbort(closed, () => giveUp(CLOSED)));
        checkTime();
      });
    } finally {
      for (const stop of stops) stop();
    }
  }
}
