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
   * The prefix of the store's keys; "rate/" by default. Each limiter needs its own prefix. A limiter is refused if an
   * earlier one has the same client and prefix but another window, or, with the default prefix, another limit.
   */
  readonly prefix?: string;
}

/** The number of hits of one client in its current window, and the time at which that window ends. */
export interface Hits {
  totalHits: number;
  resetTime: Date | undefined;
}

/** The keys under which a limiter counts, and the settings that another limiter of these keys must have too. */
interface Limiter {
  readonly keyspace: string | undefined;
  readonly prefix: string;
  readonly terms: string;
}

/** The accepted limiters of each connection. `init` compares later limiters with them. */
const limiters = new WeakMap<object, Limiter[]>();

function conflicts(one: Limiter, other: Limiter): boolean {
  // Let a client without a keyspace match any, because the name of the cluster's default is not known here.
  const mayShareKeyspace = !one.keyspace || !other.keyspace || one.keyspace === other.keyspace;
  return mayShareKeyspace && one.prefix === other.prefix && one.terms !== other.terms;
}

/** The connection and the keyspace of a client. A wrapper hides both, and so counts as a connection of its own. */
function originOf(client: KvClient): [connection: object, keyspace?: string] {
  const hook = Object.getPrototypeOf(client)?.[Symbol.for("quartet.originOfClient")];
  return hook?.(client) ?? [client];
}

/**
 * Stores the counters of express-rate-limit 7 and 8 in quartet. Pass it as the limiter's option `store`.
 *
 * Each hit takes one round trip, and is counted only once, even if the client retries.
 */
export class RateLimitStore {
  readonly prefix: string;
  readonly #client: KvClient;
  readonly #hasDefaultPrefix: boolean;
  #windowMs = 60_000;
  /** Why `init` has refused the limiter. express-rate-limit 8 only logs that error, so each later call fails too. */
  #refusal: Error | undefined;

  constructor(options: RateLimitStoreOptions) {
    const { client, prefix } = requireOptions("RateLimitStore", options, {
      surplus: [...arguments].slice(1),
    });
    this.#client = client;
    this.prefix = prefix ?? "rate/";
    this.#hasDefaultPrefix = prefix === undefined;
  }

  /** Called by express-rate-limit. Throws if the limiter would share the counters of a different one. */
  init(options: { readonly windowMs: number; readonly limit?: unknown }): void {
    this.#windowMs = clampTtl(options.windowMs);
    // Compare the windows, because a counter expires with the window of the limiter that has created it. Compare the
    // limits only for the default prefix: limiters that name the same prefix may count together on purpose.
    const terms = `${this.#windowMs} ${this.#hasDefaultPrefix ? options.limit : ""}`;
    const [connection, keyspace] = originOf(this.#client);
    const own = { keyspace, prefix: this.prefix, terms };
    const earlier = limiters.get(connection) ?? [];
    if (!earlier.some((other) => conflicts(own, other))) {
      limiters.set(connection, [...earlier, own]);
      return;
    }
    this.#refusal = new Error(
      `RateLimitStore: a different limiter already counts under the prefix ${JSON.stringify(this.prefix)}; ` +
        'give each a store with its own prefix, as in new RateLimitStore({ client, prefix: "login/" })',
    );
    throw this.#refusal;
  }

  async get(key: string): Promise<Hits | undefined> {
    const entry = await this.#client.entry(this.#keyOf(key));
    return entry && hitsIn(entry);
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
   * rejection does not end the process.
   */
  resetKey(key: string): Promise<void> {
    return reset(async () => await this.#client.delete(this.#keyOf(key)));
  }

  resetAll(): Promise<void> {
    return reset(async () => await this.#client.deletePrefix(this.#keyOf("")));
  }

  /** The key of a counter. Throws if the limiter was refused, because the counter then belongs to another limiter. */
  #keyOf(name: string): string {
    if (this.#refusal !== undefined) throw this.#refusal;
    return this.prefix + name;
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
