/** The keys with a prefix in the memory of a program, where a watch keeps them up to date. @module */
import { onAbort, unlessAborted } from "../../base/abort.ts";
import { FIRST_CURSOR, isInsideEntry, parseCursor } from "../../protocol/cursor.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Change, Sibling } from "../../protocol/reply.ts";
import { pause } from "../clock.ts";
import { latestRevision, type WatchBatch, watchKeys, type WatchPorts } from "../watch.ts";
import { refuseSiblings } from "./answers.ts";
import { aborted, CLOSED, type Limits } from "./call.ts";
import type { Calls } from "./calls.ts";
import { watchPorts } from "./changes.ts";
import { QuartetError } from "./quartet_error.ts";
import { readClockOffset } from "./replica_time.ts";

/** After this time without news from a current replica, the cache expires its values itself. */
const SILENCE_MS_MAX = 5000;
const WAIT_MS = SILENCE_MS_MAX - 1000;
/** The pause after a lasting error, whose cause may get fixed. */
const AGAIN_MS = 1000;

/** A value of a key, which has several if it has siblings. */
type Cached = Pick<Sibling, "value" | "expires_ms">;
type Entries = Map<string, readonly Cached[]>;

/** The caches of each client, by keyspace and prefix. */
const CACHES = new WeakMap<Calls, Map<string, Cache>>();

/** Starts a cache, unless the client has it already. So a program that asks again and again leaves only one watch. */
export function cacheOf(calls: Calls, keyspace: string | undefined, prefix: string, limits: Limits): Cache {
  const caches = CACHES.get(calls) ?? new Map<string, Cache>();
  const name = JSON.stringify([keyspace, prefix]);
  if (!caches.has(name)) caches.set(name, new Cache(calls, keyspace, prefix, limits));
  CACHES.set(calls, caches);
  return caches.get(name)!;
}

class Cache implements ReadonlyMap<string, string> {
  readonly #calls: Calls;
  /** Undefined before the first load, and after a lasting error. */
  #entries: Entries | undefined;
  /** The changes that have arrived since the cursor was last between two entries of the log. */
  #heldBack: { readonly key: string; readonly values: readonly Cached[] }[] = [];
  /** The last failure since the last load. */
  #failure: Failure | undefined;
  /** Resolves when a load has ended, with entries or with a lasting error. */
  readonly #settled = Promise.withResolvers<void>();
  #heardMs = -Infinity;
  /** The replicas' wall clock minus the client's monotonic clock. It is read only if some value has a TTL. */
  #offsetMs: number | undefined;

  constructor(calls: Calls, keyspace: string | undefined, prefix: string, limits: Limits) {
    // Take a coordinator apart from the program's calls, like any watch.
    this.#calls = calls.apart();
    // Leave half of the time for loading a copy that may be stale, in case no majority answers.
    const halved = { ...limits, timeoutMs: Math.ceil(limits.timeoutMs / 2), signal: undefined };
    this.#follow(keyspace, prefix, async (request) => (await calls.send(request, halved)).result);
  }

  /** Waits for the first load. Throws `QuartetError`. */
  async loaded({ timeoutMs, signal }: Limits): Promise<this> {
    const end = new AbortController();
    for (const each of [signal, this.#calls.closed]) onAbort(end.signal, onAbort(each, () => end.abort()));
    onAbort(end.signal, this.#calls.clock.after(timeoutMs, () => end.abort()));
    await unlessAborted(this.#settled.promise, end.signal);
    end.abort();
    if (signal?.aborted) throw new QuartetError(aborted(signal));
    this.#current();
    return this;
  }

  get(key: string): string | undefined {
    const values = this.#unexpired(this.#current().get(String(key)));
    refuseSiblings(key, values);
    return values[0]?.value;
  }

  has(key: string): boolean {
    return this.#unexpired(this.#current().get(String(key))).length > 0;
  }

  get size(): number {
    return this.#isCurrent ? this.#current().size : this.#keys().length;
  }

  keys(): MapIterator<string> {
    return this.#keys().values();
  }

  values(): MapIterator<string> {
    return this.#copy().values();
  }

  entries(): MapIterator<[string, string]> {
    return this.#copy().entries();
  }

  [Symbol.iterator](): MapIterator<[string, string]> {
    return this.entries();
  }

  forEach(visit: (value: string, key: string, cache: this) => void, self?: unknown): void {
    for (const [key, value] of this) visit.call(self, value, key, this);
  }

  #keys(): string[] {
    return [...this.#current().keys()].filter((key) => this.has(key));
  }

  #copy(): Map<string, string> {
    const copy = new Map<string, string>();
    for (const key of this.#current().keys()) {
      const value = this.get(key);
      if (value !== undefined) copy.set(key, value);
    }
    return copy;
  }

  #current(): Entries {
    if (this.#calls.isClosed) throw new QuartetError(CLOSED);
    if (this.#entries !== undefined) return this.#entries;
    throw new QuartetError(
      this.#failure ?? { code: "timeout", definite: true, message: "the cache has not been loaded in time" },
    );
  }

  get #isCurrent(): boolean {
    return this.#calls.clock.nowMs() - this.#heardMs < SILENCE_MS_MAX;
  }

  /** The values of a key. Leaves expiry to a watch that is current, because the clock of one replica may be ahead. */
  #unexpired(values: readonly Cached[] = []): readonly Cached[] {
    const wallMs = this.#isCurrent ? -Infinity : this.#calls.clock.nowMs() + (this.#offsetMs ?? 0);
    return values.filter(({ expires_ms = Infinity }) => expires_ms > wallMs);
  }

  /** Watches until the client is closed. `askLeader` sends the read that says how new a load must be. */
  async #follow(keyspace: string | undefined, prefix: string, askLeader: WatchPorts["ask"]): Promise<void> {
    const { closed: signal, clock } = this.#calls;
    const ports = { ...watchPorts(this.#calls), onFailure: (failure: Failure) => this.#failure = failure };
    const options = { keyspace, prefix: prefix || undefined, after: FIRST_CURSOR, waitMs: WAIT_MS, signal };
    while (!signal.aborted) {
      const latest = await latestRevision(askLeader, keyspace);
      const batches = watchKeys(ports, { ...options, stateRevision: latest.ok ? latest.value : undefined });
      let entries: Entries = new Map();
      let next = await batches.next();
      for (; !next.done; next = await batches.next()) {
        // List the current values into a new map, which readers get only once it is complete.
        if (next.value.isReset) entries = new Map();
        await this.#apply(next.value, entries);
      }
      this.#entries = undefined;
      this.#failure = next.value;
      this.#settled.resolve();
      await pause(clock, AGAIN_MS, signal);
    }
  }

  async #apply({ changes, next, isReset, isStale }: WatchBatch, entries: Entries): Promise<void> {
    const changed = changes.map((change) => ({ key: String(change.key), values: valuesOf(change) }));
    const hasTtl = changed.some(({ values }) => values.some(({ expires_ms }) => expires_ms !== undefined));
    if (hasTtl && this.#offsetMs === undefined) await this.#readClock();
    if (isReset) this.#heldBack = [];
    for (const change of changed) this.#heldBack.push(change);
    // Wait for the rest of a range delete. Otherwise readers would see it half done.
    if (next !== FIRST_CURSOR && isInsideEntry(parseCursor(next)!)) return;
    for (const { key, values } of this.#heldBack.splice(0)) {
      if (values.length === 0) entries.delete(key);
      else entries.set(key, values);
    }
    if (next === FIRST_CURSOR) return;
    this.#entries = entries;
    this.#failure = undefined;
    if (!isStale) this.#heardMs = this.#calls.clock.nowMs();
    this.#settled.resolve();
  }

  /** Takes the clock of a replica, because that of this machine may be wrong, unless no replica answers. */
  async #readClock(): Promise<void> {
    const { clock } = this.#calls;
    const offset = await readClockOffset(this.#calls);
    this.#offsetMs = offset.ok ? offset.value : clock.wallMs() - clock.nowMs();
  }
}

function valuesOf({ value, version, siblings }: Change): Cached[] {
  return (siblings ?? [{ value, expires_ms: version?.expires_ms }]).filter((each) =>
    each.value !== undefined
  );
}
