/**
 * `update`: reads a key, calls the program's function, and writes its result if the key is unchanged. If another writer
 * has come in between, it begins again.
 *
 * The gets and writes are ordinary calls that share one time limit. As for any call, the limit restarts while they wait
 * behind other calls. The function and the retries only use it up. Between two calls an update takes no room in a queue,
 * so its function can make calls of its own.
 *
 * In a busy client every try waits in a queue, so that limit alone would let conflicts go on for ever. An update therefore
 * does not begin again once its tries have taken a whole limit in all, without their waits in queues.
 *
 * The updates of one key take turns, because all but one would only meet a conflict.
 * @module
 */
import { Random } from "../../base/random.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { Level } from "../../protocol/level.ts";
import { TTL_MS_MAX } from "../../protocol/limits.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import { onAbort } from "../../base/abort.ts";
import { pause } from "../clock.ts";
import { Freezes } from "../freezes.ts";
import { aborted, type Answer, CLOSED, type Limits } from "./call.ts";
import type { Calls } from "./calls.ts";
import { QuartetError } from "./quartet_error.ts";
import { BACKOFF_MS_MAX, isTemporary } from "./retry_policy.ts";
import { TimeLimit } from "./time_limit.ts";

/** Returns the new value, null to delete the key, or undefined to leave it alone. */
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
  /** The one whose turn it is, or was last. */
  first: Update;
}

/** The value of a key, and its version; both are undefined if the key is missing. */
interface Current {
  readonly value?: string | undefined;
  readonly version?: VersionName | undefined;
}

/** A write needs about as long as the slowest call before it, but is never held back with more of its limit left. */
const RESERVED_PART_MAX = 1 / 10;

const LATE: Failure = {
  code: "timeout",
  message: "the update has written nothing in time: the key is busy, or the function or the cluster is slow",
  definite: true,
};

const NOT_STRONG: Failure = {
  code: "malformed_request",
  message:
    'update needs compare-and-set, which an eventual keyspace lacks; use a keyspace with mode = "strong"',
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

  /** Waits for its turn. Meanwhile its limit restarts with that of the first update, and when that one is answered. */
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
      // The updates behind this one follow its limit.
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
    const failure = answer.failure.code === "malformed_request" ? await this.#whyMalformed() : answer.failure;
    throw new QuartetError({ ...failure, definite: true });
  }

  /** Either the key is wrong, or the keyspace has refused the level. Every keyspace takes a get at `ONE`. */
  async #whyMalformed(): Promise<Failure> {
    const answer = await this.#get("ONE");
    return answer.ok || answer.failure.code === "not_found" ? NOT_STRONG : answer.failure;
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
    // A replica takes `expires_ms` only beside a `ttl_ms`, which it then overrides.
    return { op: "put", ...conditional, value, ttl_ms: TTL_MS_MAX, expires_ms: version.expires_ms };
  }

  /** False if the key has changed. Any other failure ends the update, so that no write can happen twice. */
  async #write(request: KeyRequest): Promise<boolean> {
    // A write that is sent too late for its answer would only make the outcome unknown.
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

  /** Waits for work that writes nothing. Throws at the time limit, the signal or `close`. */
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
