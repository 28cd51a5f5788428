/**
 * The entry `quartet-kv/keyv` of the package: a storage adapter for Keyv.
 *
 * The key "1" of the namespace "users" is stored as `keyv/users/users:1` under Keyv 4 and 5, and as `keyv//users::1`
 * under Keyv 6, where a key without a namespace is stored as `keyv//1`. All releases share this layout.
 * @module
 */
import type { KvClient, QuartetError } from "../client/library/exports.ts";
import { warnOnceOf } from "../client/warning.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall, deleteIfPresent, deleteMatching, newestValue, overwrite } from "./writes.ts";

const SHARED = "another instance of Keyv already uses this store; give each its own KeyvStore";

/** Stands between the namespace and the key under Keyv 6. */
const SEPARATOR = "::";

/**
 * Appended to the value of a key that has no namespace but contains the separator, so that no store takes it for the
 * key of a namespace. The mark is white space, so that a reader which does not strip it can still parse the JSON.
 */
const MARK = " \t\r\t\n";

/** The codes with which a `set` fails again each time that it is tried. */
const LASTING = ["too_large", "malformed_request", "unknown_keyspace"];

/** Options of a `KeyvStore`. */
export interface KeyvStoreOptions {
  /**
   * A client for a keyspace with text keys. If two callers delete the same key at once, only a strong keyspace
   * guarantees that just one of them gets true.
   */
  readonly client: KvClient;
  /** The prefix of the store's keys; "keyv/" by default. */
  readonly prefix?: string;
  /**
   * Decides which keys `clear` deletes, and the iterator yields, for a Keyv instance without a namespace. By default,
   * these are the keys that were set without a namespace.
   *
   * If true, the keys of all Keyv 6 namespaces under the same `prefix` are included. If false, every key with `::` after
   * its first character is skipped, even one that this instance has set, and also under Keyv 4 and 5.
   */
  readonly noNamespaceAffectsAll?: boolean | undefined;
}

interface KeyvEntry {
  readonly key: string;
  readonly value: string;
  readonly ttl?: number;
}

/**
 * A storage adapter for Keyv 4.5, 5 and 6. Each instance of Keyv needs its own store, but stores can share a client.
 */
export class KeyvStore {
  /**
   * Read by Keyv; applications do not need it. Keyv 4 and 5 provide `keyv.iterator()` only for kinds of stores that
   * they know, and look for the kind in `dialect` or, in earlier releases, in `url`. So these fields name etcd and
   * Redis, although the store connects to neither.
   */
  readonly opts: Record<string, unknown> = { dialect: "etcd", url: "quartet, iterable like redis" };
  readonly #client: KvClient;
  readonly #prefix: string;
  readonly #listeners: ((error: unknown) => void)[] = [];
  #namespace: string | undefined;
  #isKeyv6 = false;
  /**
   * Whether `on` was called since the namespace was last set. Each instance of Keyv 5 adds a listener and then sets its
   * namespace, so a new namespace after a new listener means that a second instance shares the store. Without a new
   * listener, the same instance has just changed its namespace.
   */
  #hasNewListener = false;
  /** Whether an instance of Keyv has added its listener and set its namespace. */
  #isTaken = false;
  readonly #affectsAll: boolean | undefined;

  constructor(options: KeyvStoreOptions) {
    const { client, prefix = "keyv/", noNamespaceAffectsAll } = requireOptions("KeyvStore", options, {
      others: ["noNamespaceAffectsAll"],
      surplus: [...arguments].slice(1),
    });
    this.#affectsAll = noNamespaceAffectsAll;
    this.#client = client;
    this.#prefix = prefix;
  }

  /**
   * Always undefined. Each instance of Keyv 6 reads this property when it is given the store, which is how the store
   * detects Keyv 6.
   */
  get capabilities(): undefined {
    // Refuse any second instance. If it had no namespace, it would silently take over that of the first.
    if (this.#isKeyv6 || this.#isTaken) throw new Error(SHARED);
    this.#isKeyv6 = true;
    // Add these methods only now, because Keyv 4 and 5 expect other results from them. Keyv 6 tells a store its
    // namespace only if the store has all of them.
    Object.assign(this, {
      has: async (key: string) => await this.#read(key) !== undefined,
      hasMany: async (keys: string[]) => (await this.getMany(keys)).map((value) => value !== undefined),
      setMany: async (entries: KeyvEntry[]) => await this.#setMany(entries),
      deleteMany: async (keys: string[]) => await this.#deleteMany(keys),
    });
    return undefined;
  }

  /** The namespace, which Keyv sets. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    const isNewInstance = this.#hasNewListener;
    this.#hasNewListener = false;
    if (isNewInstance && this.#isTaken && namespace !== this.#namespace) throw new Error(SHARED);
    this.#isTaken ||= isNewInstance;
    this.#namespace = namespace;
  }

  /**
   * Adds a listener for the event "error". A failed call rejects its promise. Keyv 5 treats a failed `get` as a miss,
   * so the store also emits that failure as "error". Under Keyv 6, `setMany` and `deleteMany` do not reject, but emit
   * "error" for each key that fails.
   */
  on(event?: string, listener?: (error: unknown) => void): this {
    this.#hasNewListener = true;
    if (event === "error" && listener !== undefined) this.#listeners.push(listener);
    return this;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    try {
      return await this.#read(key);
    } catch (error) {
      if (!this.#isKeyv6) this.#emit(error);
      throw error;
    }
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return await Promise.all(keys.map((key) => this.#read<Value>(key)));
  }

  /** Stores a value. If the value is too large, the call rejects, and the key's old value is deleted. */
  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    const usesMarks = this.#isKeyv6 && this.#affectsAll !== false;
    const needsMark = usesMarks && !this.#namespace && looksNamespaced(key);
    const stored = needsMark && typeof value === "string" ? value + MARK : value;
    try {
      await overwrite(this.#client, this.#keyPrefix + key, stored, ttlMs ? clampTtl(ttlMs) : undefined);
    } catch (error) {
      // Warn too, because Keyv 5 and cache-manager hide the error, and each later attempt fails in the same way.
      const { code, message } = error as QuartetError;
      if (LASTING.includes(code)) {
        warnOnceOf(`KeyvStore ${code}`, `KeyvStore: an entry was not stored: ${message}`);
      }
      throw error;
    }
  }

  /** Deletes a key, and resolves to whether it existed. */
  async delete(key: string): Promise<boolean> {
    return await deleteIfPresent(this.#client, this.#keyPrefix + key);
  }

  async clear(): Promise<void> {
    const prefix = this.#keyPrefix;
    const isOwn = this.#ownEntries();
    if (isOwn === undefined) await this.#client.deletePrefix(prefix);
    else await asOneCall(this.#client, (client) => deleteMatching(client, prefix, isOwn));
  }

  async *iterator<Value>(): AsyncGenerator<[string, Awaited<Value>], void> {
    const prefix = this.#keyPrefix;
    const isOwn = this.#ownEntries() ?? (() => true);
    for await (const entry of this.#client.scan(prefix)) {
      if (isOwn(entry)) yield [entry.key.slice(prefix.length), withoutMark(entry.value) as Awaited<Value>];
    }
  }

  async #read<Value>(key: string): Promise<Value | undefined> {
    const stored = await newestValue(this.#client, this.#keyPrefix + key);
    return (stored && withoutMark(stored)) as Value | undefined;
  }

  /**
   * Sets the entries concurrently, so that the client batches the puts. If a key occurs several times, its last entry
   * wins. A key whose put fails gets the result false, and emits "error".
   */
  async #setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> {
    const latest = [...new Map(entries.map((entry) => [entry.key, entry])).values()];
    const results = await Promise.allSettled(latest.map(({ key, value, ttl }) => this.set(key, value, ttl)));
    for (const result of results) if (result.status === "rejected") this.#emit(result.reason);
    const stored = new Set(
      latest.filter((_, at) => results[at]!.status === "fulfilled").map(({ key }) => key),
    );
    return entries.map(({ key }) => stored.has(key));
  }

  /**
   * Deletes the keys concurrently. As in Keyv's own loop, a key whose delete fails gets the result false, and emits
   * "error".
   */
  async #deleteMany(keys: readonly string[]): Promise<boolean[]> {
    const results = await Promise.allSettled(keys.map((key) => this.delete(key)));
    for (const result of results) if (result.status === "rejected") this.#emit(result.reason);
    return results.map((result) => result.status === "fulfilled" && result.value);
  }

  #emit(error: unknown): void {
    for (const listener of this.#listeners) listener(error);
  }

  /**
   * Returns the test for the entries under `#keyPrefix` that `clear` and the iterator take, or undefined if they take
   * all. A test is needed because the namespaces of Keyv 6 share a folder with the keys that have no namespace.
   */
  #ownEntries(): ((entry: { key: string; value: string }) => boolean) | undefined {
    if (this.#namespace) return this.#isKeyv6 ? ({ value }) => !value.endsWith(MARK) : undefined;
    const { length } = this.#keyPrefix;
    if (this.#affectsAll === false) return ({ key }) => !looksNamespaced(key.slice(length));
    if (this.#affectsAll === true || !this.#isKeyv6) return undefined;
    return ({ key, value }) => !looksNamespaced(key.slice(length)) || value.endsWith(MARK);
  }

  /** What the store puts before each key that Keyv passes to it. */
  get #keyPrefix(): string {
    const namespace = this.#namespace ?? "";
    if (this.#isKeyv6 && namespace !== "") return `${this.#prefix}/${namespace}${SEPARATOR}`;
    // Escape the namespace, so that no folder contains another.
    return `${this.#prefix}${encodeURIComponent(namespace)}/`;
  }
}

/** Whether a key begins with a name of at least one character, followed by the separator. */
function looksNamespaced(key: string): boolean {
  return String(key).includes(SEPARATOR, 1);
}

function withoutMark(stored: string): string {
  return stored.endsWith(MARK) ? stored.slice(0, -MARK.length) : stored;
}
