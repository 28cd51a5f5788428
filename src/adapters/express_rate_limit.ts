/** The entry `quartet-kv/express-rate-limit` of the package: a store for express-rate-limit. @module */
import { expiringIncrement } from "../client/counter.ts";
import type { KvClient, OperationResult } from "../client/library/exports.ts";
import { warn, warnOnceOf } from "../client/warning.ts";
import { keyspaceCheck } from "./keyspace_check.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall } from "./writes.ts";

/** Options of a `RateLimitStore`. */
export interface RateLimitStoreOptions {
  /** A client for a strong keyspace with text keys. */
  readonly client: KvClient;
  /** The prefix of the store's keys; "rate/" by default. Each limiter needs its own prefix. */
  readonly prefix?: string;
}

/** The number of hits of one client in its current window, and the time at which that window ends. */
export interface Hits {
  totalHits: number;
  resetTime: Date | undefined;
}

/**
 * For each client and prefix, the window length of the first limiter that has used them. `#warnIfShared` compares
 * later limiters with it.
 */
const firstWindowsMs = new WeakMap<KvClient, Map<string, number>>();

/**
 * Stores the counters of express-rate-limit 7 and 8 in quartet. Pass it as the limiter's option `store`.
 *
 * Each hit takes one round trip, and is counted only once, even if the client retries.
 */
export class RateLimitStore {
  readonly prefix: string;
  readonly #client: KvClient;
  readonly #checkKeyspace: () => void;
  #windowMs = 60_000;

  constructor(options: RateLimitStoreOptions) {
    const { client, prefix = "rate/" } = requireOptions("RateLimitStore", options);
    this.#client = client;
    this.prefix = prefix;
    this.#checkKeyspace = keyspaceCheck("RateLimitStore", {
      client,
      prefix,
      unlessStrong: "no hit is counted",
    });
  }

  init(options: { readonly windowMs: number }): void {
    this.#windowMs = clampTtl(options.windowMs);
    this.#warnIfShared();
  }

  async get(key: string): Promise<Hits | undefined> {
    const entry = await this.#client.entry(this.prefix + key);
    return entry && hitsIn(entry);
  }

  async increment(key: string): Promise<Hits> {
    this.#checkKeyspace();
    const counted = expiringIncrement(this.prefix + key, 1, this.#windowMs);
    const { results } = await this.#client.transaction({
      ...counted,
      else: [...counted.else, { op: "get", key: this.prefix + key }],
    });
    return hitsIn(results.at(-1)!);
  }

  /**
   * Takes back one hit. A failure causes a warning instead of a rejection, because express-rate-limit 7 does not
   * catch the rejection, which would end the process.
   */
  async decrement(key: string): Promise<void> {
    try {
      await asOneCall(this.#client, async (client) => {
        // Undo the decrement if the counter has become negative. That can happen if the hit was counted in an earlier
        // window.
        if (await this.#addIfPresent(client, key, -1) < 0) await this.#addIfPresent(client, key, 1);
      });
    } catch (error) {
      warn(`RateLimitStore: a hit may still count: ${error}`);
    }
  }

  /**
   * Resets the hits of one key. On failure it warns, and the promise rejects. If you do not await the promise, the
   * rejection does not end the process.
   */
  resetKey(key: string): Promise<void> {
    return reset(this.#client.delete(this.prefix + key));
  }

  resetAll(): Promise<void> {
    return reset(this.#client.deletePrefix(this.prefix));
  }

  /**
   * Warns if limiters with different windows share a client and a prefix. A counter expires with the window of the
   * limiter that has created it, so the short window would reset the counters of the long window.
   */
  #warnIfShared(): void {
    const byPrefix = firstWindowsMs.get(this.#client) ?? new Map<string, number>();
    const firstMs = byPrefix.get(this.prefix) ?? this.#windowMs;
    firstWindowsMs.set(this.#client, byPrefix.set(this.prefix, firstMs));
    if (firstMs === this.#windowMs) return;
    warnOnceOf(
      `shared counters in ${this.prefix}`,
      `RateLimitStore: limiters with windows of ${firstMs} and ${this.#windowMs} ms share the prefix ` +
        `${
          JSON.stringify(this.prefix)
        }, and reset each other's counters; give each a store with its own prefix`,
    );
  }

  /**
   * Adds `by` to a counter if it exists, and resolves to the sum, or to 0. A plain increment would create a missing
   * counter, which would never expire.
   */
  async #addIfPresent(client: KvClient, name: string, by: number): Promise<number> {
    const key = this.prefix + name;
    const { results } = await client.transaction({
      if: [{ key, exists: true }],
      then: [{ op: "increment", key, by }],
    });
    return Number(results[0]?.value ?? 0);
  }
}

/**
 * Warns if a reset fails, and marks the rejection as handled. express-rate-limit declares that a reset returns
 * nothing, so few programs await it, and an unhandled rejection would end the process.
 */
function reset(deleted: Promise<unknown>): Promise<void> {
  const done = deleted.then(() => {});
  done.catch((error) => warn(`RateLimitStore: hits may not have been reset: ${error}`));
  return done;
}

function hitsIn({ value, version }: OperationResult): Hits {
  const endMs = version?.expires_ms;
  return { totalHits: Number(value), resetTime: endMs === undefined ? undefined : new Date(endMs) };
}
