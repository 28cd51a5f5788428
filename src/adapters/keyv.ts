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

/** Where Keyv's values are kept. */
export interface KeyvStoreOptions {
  /** A client for a keyspace with text keys. Only in a strong one does `delete` return true to just one of two callers. */
  readonly client: KvClient;
  /** The beginning of each key; "keyv/" by default. */
  readonly prefix?: string;
  /**
   * Under Keyv 6, a key such as `User::1` looks like a key of the namespace `User`. If true, `clear` and the iterator
   * of an instance without a namespace cover all such keys, so give its store a `prefix` of its own. If false,
   * they skip every key with `::` after its first character, even one that this instance has set, and also under
   * Keyv 4 and 5. If the option is not set, the store guesses from the keys that it has seen, and the first `clear`
   * that leaves keys warns.
   */
  readonly noNamespaceAffectsAll?: boolean | undefined;
}

interface KeyvEntry {
  readonly key: string;
  readonly value: string;
  readonly ttl?: number;
}

/** A store for Keyv 4.5, 5 and 6. Each instance of Keyv needs its own store; they can share a client. */
export class KeyvStore {
  /** Keyv 4 and 5 iterate only over stores that claim a dialect which they know. The earlier ones look for it in `url`. */
  readonly opts: Record<string, unknown> = { dialect: "etcd", url: "quartet, iterable like redis" };
  readonly #client: KvClient;
  readonly #prefix: string;
  readonly #checkKeyspace: () => void;
  readonly #listeners: ((error: unknown) => void)[] = [];
  #namespace: string | undefined;
  readonly #keyv6: KeyvOwnership;
  /** Each instance of Keyv 5 adds a listener, and then sets its namespace. */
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

  /** Read by each instance of Keyv 6 when it takes the store. */
  get capabilities(): undefined {
    // Keyv 4 and 5 expect other results from these methods. With `has` too, Keyv 6 would leave namespaces to the
    // store, which could then not tell several instances apart.
    Object.assign(this, {
      hasMany: async (keys: string[]) => (await this.getMany(keys)).map((value) => value !== undefined),
      setMany: async (entries: KeyvEntry[]) => await this.#setMany(entries),
      deleteMany: async (keys: string[]) => await this.#deleteMany(keys),
    });
    this.#keyv6.onInstance();
    return undefined;
  }

  /** Set by Keyv. */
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

  /** A failure rejects the promise of its call. Keyv 5 takes a failed `get` for a miss, so that is also emitted as "error". */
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

  /** Resolves to whether the key existed. */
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
    // Keyv 6 calls this only without a namespace. It clears a namespace through the iterator.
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
    // The separator is left out, because an application can choose another one. Keyv 6 drops the keys of longer names.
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

  /** The client sends concurrent puts together. Of several entries for one key, the last one counts. */
  async #setMany(entries: readonly KeyvEntry[]): Promise<void> {
    const latest = new Map(entries.map((entry) => [entry.key, entry]));
    const writes = [...latest.values()].map(({ key, value, ttl }) => this.set(key, value, ttl));
    // After a failure, the caller must not meet the other writes in progress.
    await Promise.allSettled(writes);
    await Promise.all(writes);
  }

  /** As in Keyv's own loop, a key that fails gives false and an "error". */
  async #deleteMany(keys: readonly string[]): Promise<boolean[]> {
    const results = await Promise.allSettled(keys.map((key) => this.delete(key)));
    for (const result of results) if (result.status === "rejected") this.#emit(result.reason);
    return results.map((result) => result.status === "fulfilled" && result.value);
  }

  #emit(error: unknown): void {
    for (const listener of this.#listeners) listener(error);
  }

  /** Whether `clear` and the iterator must skip the namespaces of Keyv 6, which lie in the folder without a name. */
  get #sparesNamespaces(): boolean {
    if (this.#keyv6.isInUse) return this.#affectsAll !== true;
    return this.#affectsAll === false && !this.#namespace;
  }

  /** The beginning of each key. The namespace of Keyv 4 and 5 is escaped, so that no folder contains another. */
  get #folder(): string {
    return `${this.#prefix}${encodeURIComponent(this.#namespace ?? "")}/`;
  }
}
