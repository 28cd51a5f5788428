/** Read-modify-write of one key: a get and a compare-and-set, repeated while other writers come between them. @module */
import { Random } from "../../base/random.ts";
import { isDefinite } from "../../protocol/failure.ts";
import { TTL_MS_MAX } from "../../protocol/limits.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import { onAbort, unlessAborted } from "../abort.ts";
import { pause } from "../clock.ts";
import { aborted, type Answer, type CallOptions, CLOSED } from "./call.ts";
import type { Calls } from "./calls.ts";
import { STATUS } from "./coordinator.ts";
import { QuartetError } from "./quartet_error.ts";
import { BACKOFF_MS_MAX } from "./retry_policy.ts";

/** Returns the new value, null to delete the key, or undefined to leave it alone. */
export type Updater<T> = (value: T | undefined) => T | null | void | Promise<T | null | void>;

interface Update extends CallOptions {
  readonly target: Pick<KeyRequest, "keyspace" | "key">;
  readonly ttl_ms: number | undefined;
  readonly change: Updater<string>;
  readonly ask: (request: KeyRequest, options: CallOptions) => Promise<Answer>;
}

const CLOCK_AGE_MS_MAX = 5000;
const LATE =
  "the update has written nothing in time: the key is busy, or the function or the cluster is slow";

const OF_CLIENT = new WeakMap<Calls, Updates>();

export class Updates {
  readonly #calls: Calls;
  /** For each key: the end of all its updates, and when one was last served, which restarts default time limits. */
  readonly #lines = new Map<string, { end?: Promise<unknown>; movedMs: number }>();
  /** A replica's wall clock, less the client's monotonic one (NaN if unknown), and when it was asked for. */
  #time = { askedMs: -Infinity, offsetMs: Promise.resolve(0) };

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  static of(calls: Calls): Updates {
    return OF_CLIENT.get(calls) ?? OF_CLIENT.set(calls, new Updates(calls)).get(calls)!;
  }

  /** Waits for the earlier updates of the key, and resolves to its value after this one. */
  async run(update: Update): Promise<string | undefined> {
    const { clock } = this.#calls;
    const { timeoutMs, isElastic } = this.#calls.limitsOf(update);
    const [name, startMs] = [`${update.target.keyspace} ${update.target.key}`, clock.nowMs()];
    const line = this.#lines.get(name) ?? { movedMs: startMs };
    const leftMs = (): number => Math.max(startMs, isElastic ? line.movedMs : 0) + timeoutMs - clock.nowMs();
    const result = this.#within(update, leftMs, line.end).then(() => this.#repeat(update, leftMs));
    const onEnded = (outcome: unknown): void => {
      if (!(outcome instanceof QuartetError)) line.movedMs = clock.nowMs();
    };
    const end = line.end = Promise.allSettled([line.end, result.then(onEnded, onEnded)])
      .then((): unknown => line.end === end && this.#lines.delete(name));
    this.#lines.set(name, line);
    return await result;
  }

  async #repeat(update: Update, leftMs: () => number): Promise<string | undefined> {
    const { target, change, ask, signal, ttl_ms } = update;
    const { clock, closed } = this.#calls;
    const limits = (): CallOptions => ({ signal, timeout_ms: Math.max(1, Math.floor(leftMs())) });
    for (let tries = 1;; tries++) {
      const read = await ask({ op: "get", ...target, level: "LINEARIZABLE" }, limits());
      if (!read.ok && read.failure.code !== "not_found") {
        throw new QuartetError({ ...read.failure, definite: true });
      }
      const found = read.ok && read.value.kind === "value" ? read.value : undefined;
      const value = await this.#within(update, leftMs, change(found?.value));
      if (value === undefined) return found?.value;
      const version = found?.receipt.version;
      const expect = version ? { version: version.stamp } : { absent: true } as const;
      const keeps = value !== null && ttl_ms === undefined && version?.expires_ms !== undefined;
      const expiry = keeps ? await this.#within(update, leftMs, this.#expiryOf(version)) : { ttl_ms };
      const write = value === null ? { op: "delete" } as const : { op: "put", value, ...expiry } as const;
      const sentMs = clock.nowMs();
      const answer = await ask({ ...write, ...target, expect }, limits());
      if (answer.ok) return value ?? undefined;
      if (answer.failure.code !== "conflict" || !isDefinite(answer.failure)) {
        throw new QuartetError(answer.failure);
      }
      const spanMs = Math.min(BACKOFF_MS_MAX, Math.ceil(clock.nowMs() - sentMs + 1) * 2 ** tries);
      await this.#within(
        update,
        leftMs,
        pause(clock, Random.of(0, clock.uniqueName()).below(spanMs), closed),
      );
    }
  }

  /** Waits for work that writes nothing. Throws at the time limit, the signal or `close`. */
  async #within<T>({ signal }: Update, leftMs: () => number, work: T | Promise<T>): Promise<T> {
    const { clock, closed } = this.#calls;
    const over = new AbortController();
    const stops = [signal, closed].map((each) => onAbort(each, () => over.abort()));
    const check = (): unknown =>
      leftMs() > 0 ? stops.push(clock.after(Math.ceil(leftMs()), check)) : over.abort();
    check();
    const value = await unlessAborted(Promise.resolve(work), over.signal).finally(() =>
      stops.forEach((stop) => stop())
    );
    if (!over.signal.aborted) return value as T;
    if (signal?.aborted) throw new QuartetError(aborted(signal));
    throw new QuartetError(closed.aborted ? CLOSED : { code: "timeout", message: LATE, definite: true });
  }

  /** Replicas of 0.6.0 ignore `expires_ms`, so `ttl_ms` has the time that is left by a replica's clock. */
  async #expiryOf({ expires_ms, wall_ms }: VersionName): Promise<{ expires_ms?: number; ttl_ms: number }> {
    const { clock } = this.#calls;
    if (clock.nowMs() - this.#time.askedMs > CLOCK_AGE_MS_MAX) {
      const offsetMs = this.#calls.send(STATUS).then(({ result }) =>
        result.ok && "status" in result.value ? Number(result.value.status.wall_ms) - clock.nowMs() : NaN
      );
      this.#time = { askedMs: clock.nowMs(), offsetMs };
    }
    const offsetMs = await this.#time.offsetMs;
    const nowMs = Number.isNaN(offsetMs) ? wall_ms : clock.nowMs() + offsetMs;
    return { expires_ms, ttl_ms: Math.min(TTL_MS_MAX, Math.max(1, Math.round(expires_ms! - nowMs))) };
  }
}
