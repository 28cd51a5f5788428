/**
 * The entry `quartet-kv/keyv` of the package: a storage adapter for Keyv.
 *
 * The key "1" of the namespace "users" is stored as `keyv/users/users:1` under Keyv 4 and 5, and as `keyv//users::1`
 * under Keyv 6, where a key without a namespace is stored as `keyv//1`. All releases share this layout.
 * @module
 */
import type { KvClient, QuartetError } from "../client/library/exports.ts";
import { warn, warnOnceOf } from "../client/warning.ts";
import { keyspaceCheck } from "./keyspace_check.ts";
import { KeyvOwnership, withoutMark } from "./keyv_ownership.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { asOneCall, deleteMatching, overwrite, writeIfPresent } from "./writes.ts";

const SHARED = "two instances of Keyv with different namespaces share a store; give each its own KeyvStore";
const KEYS_LEFT =
  'KeyvStore: clear() has left keys that contain "::", because they may belong to a namespace. ' +
  "To clear them too, set noNamespaceAffectsAll: true and give this store a prefix of its own; to keep them, set it to false";
const TOO_LARGE = "KeyvStore: an entry is too large to be stored, so its key keeps any old value";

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
   * Decides which keys `clear` deletes, and the iterator yields, for a Keyv instance without a namespace. Keyv 6 passes
   * the key `1` of the namespace `User` to the store as `User::1`. An instance without a namespace can set a key
   * `User::1` too, and the two look the same.
   *
   * If true, both kinds are included. Under Keyv 6, `clear` then also empties the namespaces of other stores with the
   * same `prefix`, so give this store its own. If false, every key with `::` after its first character is skipped, even
   * one that this instance has set, and also under Keyv 4 and 5. If the option is not set, the store guesses under Keyv
   * 6, from the keys in earlier calls, which keys belong to a namespace. It skips those, and warns the first time that
   * `clear` leaves keys behind.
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
  readonly #checkKeyspace: () => void;
  readonly #listeners: ((error: unknown) => void)[] = [];
  #namespace: string | undefined;
  readonly #keyv6: KeyvOwnership;
  /**
   * Whether `on` was called since the namespace was last set. Each instance of Keyv 5 adds a listener and then sets its
   * namespace, so a new namespace after a new listener means that a second instance shares the store. Without a new
   * listener, the same instance has just changed its namespace.
   */
  #hasNewListener = false;
  #isShared = false;
  readonly #affectsAll: boolean | undefined;
  #shouldWarn: boolean;

  constructor(options: KeyvStoreOptions) {
    const { client, prefix = "keyv/", noNamespaceAffectsAll } = requireOptions("KeyvStore", options, [
      "noNamespaceAffectsAll",
    ]);
    this.#affectsAll = typeof noNamespaceAffectsAll === "boolean" ? noNamespaceAffectsAll : undefined;
    this.#shouldWarn = this.#affectsAll === undefined;
    this.#keyv6 = new KeyvOwnership({ mayGuess: this.#affectsAll !== false });
    this.#client = client;
    this.#prefix = prefix;
    this.#checkKeyspace = keyspaceCheck("KeyvStore", { client, prefix });
  }

  /**
   * Always undefined. Each instance of Keyv 6 reads this property when it is given the store, which is how the store
   * detects Keyv 6.
   */
  get capabilities(): undefined {
    // Add the bulk methods only now, for Keyv 6, because Keyv 4 and 5 expect other results from them. Do not add `has`:
    // Keyv 6 would then expect the store to handle namespaces itself, and the store could not tell which of several
    // Keyv instances has made a call.
    Object.assign(this, {
      hasMany: async (keys: string[]) => (await this.getMany(keys)).map((value) => value !== undefined),
      setMany: async (entries: KeyvEntry[]) => await this.#setMany(entries),
      deleteMany: async (keys: string[]) => await this.#deleteMany(keys),
    });
    this.#keyv6.onInstance();
    return undefined;
  }

  /** The namespace, which Keyv sets. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    if (this.#hasNewListener && this.#namespace !== undefined && namespace !== this.#namespace) {
      this.#isShared = true;
      warn(SHARED);
    }
    this.#hasNewListener = false;
    this.#namespace = namespace;
  }

  /**
   * Adds a listener for the event "error". A failed call rejects its promise. Keyv 5 treats a failed `get` as a miss,
   * so the store also emits that failure as "error". Under Keyv 6, `deleteMany` does not reject, but emits "error"
   * for each key that it fails to delete.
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
      if (!this.#keyv6.isInUse) this.#emit(error);
      throw error;
    }
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return await Promise.all(keys.map((key) => this.#read<Value>(key)));
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    this.#checkKeyspace();
    const stored = this.#keyv6.onSet(key, value);
    try {
      await overwrite(this.#client, this.#folder + key, stored, ttlMs ? clampTtl(ttlMs) : undefined);
    } catch (error) {
      // Warn too, because Keyv and cache-manager hide the error, and each later attempt fails in the same way.
      const { code, message } = error as QuartetError;
      if (code === "too_large") warnOnceOf(TOO_LARGE, `${TOO_LARGE}: ${message}; cache smaller entries`);
      throw error;
    }
  }

  /** Deletes a key, and resolves to whether it existed. */
  async delete(key: string): Promise<boolean> {
    return await writeIfPresent(this.#client, { op: "delete", key: this.#folder + key });
  }

  async clear(): Promise<void> {
    if (this.#isShared) throw new Error(`nothing was cleared, because ${SHARED}`);
    const folder = this.#folder;
    if (!this.#sparesNamespaces) {
      await this.#client.deletePrefix(folder);
      return;
    }
    // Record that the calling instance has no namespace. Keyv 6 calls `clear` only for such an instance, and clears a
    // namespace through the iterator.
    this.#keyv6.onCall("");
    const leftCount = await asOneCall(
      this.#client,
      (client) =>
        deleteMatching(
          client,
          folder,
          ({ key, value }) => this.#keyv6.isPlain(key.slice(folder.length), value),
        ),
    );
    if (leftCount > 0 && this.#shouldWarn) {
      this.#shouldWarn = false;
      warn(KEYS_LEFT);
    }
  }

  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Awaited<Value>], void> {
    const folder = this.#folder;
    // Scan for the namespace without the separator after it, because an application can choose another separator. The
    // scan then also finds namespaces with longer names, but Keyv 6 drops their keys.
    const prefix = this.#keyv6.isInUse ? namespace ?? "" : "";
    const isPlain = prefix === "" && this.#sparesNamespaces;
    if (isPlain) this.#keyv6.onCall("");
    for await (const entry of this.#client.scan(folder + prefix)) {
      const key = entry.key.slice(folder.length);
      if (!isPlain || this.#keyv6.isPlain(key, entry.value)) {
        yield [key, withoutMark(entry.value) as Awaited<Value>];
      }
    }
  }

  async #read<Value>(key: string): Promise<Value | undefined> {
    this.#checkKeyspace();
    this.#keyv6.onCall(key);
    const stored = await this.#client.get(this.#folder + key);
    return (stored && withoutMark(stored)) as Value | undefined;
  }

  /**
   * Sets the entries concurrently, so that the client batches the puts. If a key occurs several times, its last entry
   * wins.
   */
  async #setMany(entries: readonly KeyvEntry[]): Promise<void> {
    const latest = new Map(entries.map((entry) => [entry.key, entry]));
    const writes = [...latest.values()].map(({ key, value, ttl }) => this.set(key, value, ttl));
    // Wait for all writes before throwing the first failure, so that none is still in flight when the caller
    // continues.
    await Promise.allSettled(writes);
    await Promise.all(writes);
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
   * Whether `clear` and the iterator must skip the keys of Keyv 6 namespaces. Those keys share the folder `PREFIX/`
   * with the keys that have no namespace.
   */
  get #sparesNamespaces(): boolean {
    if (this.#keyv6.isInUse) return this.#affectsAll !== true;
    return this.#affectsAll === false && !this.#namespace;
  }

  /**
   * The prefix of this store's keys, including the namespace under Keyv 4 and 5. The namespace is escaped, so that no
   * folder contains another.
   */
  get #folder(): string {
    return `${this.#prefix}${encodeURIComponent(this.#namespace ?? "")}/`;
  }
}
