/** The entry `quartet-kv/express-rate-limit` of the package: a store for express-rate-limit. @module */
import { expiringIncrement } from "../client/counter.ts";
import type { KvClient, OperationResult } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall } from "./writes.ts";

/** Options of a `RateLimitStore`. */
export interface RateLimitStoreOptions {
  /** A client for a strong keyspace with text keys. */
  readonly client: KvClient;
  /**
   * The prefix of the store's keys; "rate/" by default. Limiters share their counters, also across programs, if they
   * have the same prefix and window. Under the default prefix they must also have the same limit; all limits that are
   * functions count as the same.
   */
  readonly prefix?: string;
}

/** The number of hits of one client in its current window, and the time at which that window ends. */
export interface Hits {
  totalHits: number;
  resetTime: Date | undefined;
}

/** Matches what `init` appends to the prefix. */
const TERMS = /^\d+(-[\d.]+)?\/$/;

/**
 * Stores the counters of express-rate-limit 7 and 8 in quartet. Pass it as the limiter's option `store`.
 *
 * Each hit takes one round trip, and is counted only once, even if the client retries.
 */
export class RateLimitStore {
  readonly #client: KvClient;
  readonly #prefix: string;
  readonly #hasDefaultPrefix: boolean;
  #windowMs = 60_000;
  /** The window and any limit of the limiter, as a part of the keys; "" before `init`. */
  #terms = "";
  /** Why `init` has refused a second limiter. express-rate-limit 8 only logs that error, so each later call fails too. */
  #refusal: Error | undefined;

  constructor(options: RateLimitStoreOptions) {
    const { client, prefix } = requireOptions("RateLimitStore", options, {
      surplus: [...arguments].slice(1),
    });
    this.#client = client;
    this.#prefix = prefix ?? "rate/";
    this.#hasDefaultPrefix = prefix === undefined;
  }

  /** The start of the keys of this limiter's counters, such as "rate/60000-5/" for 5 hits a minute. */
  get prefix(): string {
    return this.#prefix + this.#terms;
  }

  /** Called by express-rate-limit. Throws if a different limiter has this store, because hits do not name their limiter. */
  init(options: { readonly windowMs: number; readonly limit?: unknown }): void {
    // Put the window into the keys, because a counter expires with the window of the limiter that has created it. Add
    // the limit only under the default prefix: limiters that name the same prefix may count together on purpose.
    this.#windowMs = clampTtl(options.windowMs);
    const limit = Number(options.limit);
    const hasLimit = this.#hasDefaultPrefix && Number.isFinite(limit);
    const terms = hasLimit ? `${this.#windowMs}-${limit}/` : `${this.#windowMs}/`;
    this.#terms ||= terms;
    if (terms === this.#terms) return;
    this.#refusal = new Error(
      "RateLimitStore: a different limiter already has this store; give each limiter a new RateLimitStore",
    );
    throw this.#refusal;
  }

  /** The hits of one key. A store that belongs to no limiter returns the most hits among the limiters of its prefix. */
  get(key: string): Promise<Hits | undefined> {
    return asOneCall(this.#client, async (client) => {
      const entries = await Promise.all((await this.#keysOf(client, key)).map((each) => client.entry(each)));
      const hits = entries.flatMap((entry) => entry === undefined ? [] : hitsIn(entry));
      return hits.sort((a, b) => b.totalHits - a.totalHits)[0];
    });
  }

  async increment(key: string): Promise<Hits> {
    const counted = expiringIncrement(this.#keyOf(key), 1, this.#windowMs);
    const { results } = await this.#client.transaction({
      ...counted,
      else: [...counted.else, { op: "get", key: this.#keyOf(key) }],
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
   * rejection does not end the process. A store that belongs to no limiter resets the key for all limiters of its prefix.
   */
  resetKey(key: string): Promise<void> {
    return reset(() =>
      asOneCall(this.#client, async (client) => {
        for (const each of await this.#keysOf(client, key)) await client.delete(each);
      })
    );
  }

  resetAll(): Promise<void> {
    return reset(async () => await this.#client.deletePrefix(this.#keyOf("")));
  }

  #keyOf(name: string): string {
    if (this.#refusal !== undefined) throw this.#refusal;
    return this.prefix + name;
  }

  /** The key of a counter and, if this store belongs to no limiter, those of all limiters of its prefix. */
  async #keysOf(client: KvClient, name: string): Promise<string[]> {
    const keys = [this.#keyOf(name)];
    if (this.#terms !== "") return keys;
    for await (const folder of client.keys(this.#prefix, { separator: "/" })) {
      if (TERMS.test(folder.slice(this.#prefix.length))) keys.push(folder + name);
    }
    return keys;
  }

  /**
   * Adds `by` to a counter if it exists, and resolves to the sum, or to 0. A plain increment would create a missing
   * counter, which would never expire.
   */
  async #addIfPresent(client: KvClient, name: string, by: number): Promise<number> {
    const key = this.#keyOf(name);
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
function reset(remove: () => Promise<unknown>): Promise<void> {
  const done = remove().then(() => {});
  done.catch((error) => warn(`RateLimitStore: hits may not have been reset: ${error}`));
  return done;
}

function hitsIn({ value, version }: OperationResult): Hits {
  const endMs = version?.expires_ms;
  return { totalHits: Number(value), resetTime: endMs === undefined ? undefined : new Date(endMs) };
}
