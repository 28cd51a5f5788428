/**
 * The entry `quartet-kv/keyv` of the package: a storage adapter for Keyv.
 *
 * The key "1" of the namespace "users" is stored as `keyv/users/users:1` under Keyv 4 and 5, and as `keyv//users::1`
 * under Keyv 6, where a key without a namespace is stored as `keyv//1`. All releases share this layout.
 * @module
 */
import type { KvClient } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { keyspaceCheck } from "./keyspace_check.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { deleteMatching, overwrite, writeIfPresent } from "./writes.ts";

const SHARED = "two instances of Keyv with different namespaces share a store; give each its own KeyvStore";

/** Keyv 6 puts this between a namespace and a key. */
const SEPARATOR = "::";

/**
 * A key without a namespace may contain the separator too. Its value then ends with this mark, so that `clear` and
 * the iterator can recognize it. The mark is white space, because release 0.5.0 passes it on to `JSON.parse`.
 */
const NO_NAMESPACE = " \t\r\t\n";

/** Where Keyv's values are kept. */
export interface KeyvStoreOptions {
  /** A client for a keyspace with text keys. Only in a strong one does `delete` return true to just one of two callers. */
  readonly client: KvClient;
  /** The beginning of each key; "keyv/" by default. */
  readonly prefix?: string;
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
  /** The namespace of each instance of Keyv 6 that uses this store, or "" for none. Empty under Keyv 4 and 5. */
  #keyv6Namespaces: string[] = [];
  /** Each instance of Keyv 5 adds a listener, and then sets its namespace. */
  #hasNewListener = false;
  #isShared = false;

  constructor(options: KeyvStoreOptions) {
    const { client, prefix = "keyv/" } = requireOptions("KeyvStore", options);
    this.#client = client;
    this.#prefix = prefix;
    this.#checkKeyspace = keyspaceCheck("KeyvStore", { client, prefix });
  }

  /** Read by each instance of Keyv 6 when it takes the store. */
  get capabilities(): undefined {
    // With these methods, Keyv 6 tells the store its namespace. Keyv 4 and 5 expect other results from them.
    Object.assign(this, {
      has: async (key: string) => await this.#read(key) !== undefined,
      hasMany: async (keys: string[]) => (await this.getMany(keys)).map((value) => value !== undefined),
      setMany: async (entries: KeyvEntry[]) => await this.#setMany(entries),
      deleteMany: async (keys: string[]) => await Promise.all(keys.map((key) => this.delete(key))),
    });
    this.#keyv6Namespaces = [...new Set(this.#keyv6Namespaces), ""];
    return undefined;
  }

  /** Set by Keyv. */
  get namespace(): string | undefined {
    return this.#isKeyv6 ? this.#keyv6Namespaces.at(-1) || undefined : this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    if (this.#isKeyv6) {
      this.#keyv6Namespaces.splice(-1, 1, namespace ?? "");
      return;
    }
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
    if (event === "error" && listener !== undefined && !this.#isKeyv6) this.#listeners.push(listener);
    return this;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    try {
      return await this.#read(key);
    } catch (error) {
      this.#listeners.forEach((listener) => listener(error));
      throw error;
    }
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return await Promise.all(keys.map((key) => this.#read<Value>(key)));
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    this.#checkKeyspace();
    const needsMark = typeof value === "string" && this.#isAmbiguous(key);
    const stored = needsMark ? value + NO_NAMESPACE : value;
    await overwrite(this.#client, this.#folder + key, stored, ttlMs ? clampTtl(ttlMs) : undefined);
  }

  /** Resolves to whether the key existed. */
  async delete(key: string): Promise<boolean> {
    return await writeIfPresent(this.#client, { op: "delete", key: this.#folder + key });
  }

  async clear(): Promise<void> {
    if (this.#isShared) throw new Error(`nothing was cleared, because ${SHARED}`);
    const folder = this.#folder;
    if (this.#seesOtherNamespaces) {
      await deleteMatching(this.#client, folder, (entry) => this.#owns(entry, folder));
    } else await this.#client.deletePrefix(folder);
  }

  async *iterator<Value>(): AsyncGenerator<[string, Awaited<Value>], void> {
    const folder = this.#folder;
    for await (const entry of this.#client.scan(folder)) {
      if (!this.#owns(entry, folder)) continue;
      yield [entry.key.slice(folder.length), withoutMark(entry.value) as Awaited<Value>];
    }
  }

  async #read<Value>(key: string): Promise<Value | undefined> {
    this.#checkKeyspace();
    const stored = await this.#client.get(this.#folder + key);
    return (stored && withoutMark(stored)) as Value | undefined;
  }

  /** The client sends concurrent puts together. Of several entries for one key, the last one counts. */
  async #setMany(entries: readonly KeyvEntry[]): Promise<void> {
    const latest = new Map(entries.map((entry) => [entry.key, entry]));
    await Promise.all([...latest.values()].map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  get #isKeyv6(): boolean {
    return this.#keyv6Namespaces.length > 0;
  }

  get #seesOtherNamespaces(): boolean {
    return this.#isKeyv6 && this.namespace === undefined;
  }

  /** Whether this key is stored like one of another namespace. */
  #isAmbiguous(key: string): boolean {
    return this.#seesOtherNamespaces && String(key).includes(SEPARATOR);
  }

  #owns({ key, value }: KeyvEntry, folder: string): boolean {
    return !this.#isAmbiguous(key.slice(folder.length)) || value.endsWith(NO_NAMESPACE);
  }

  /** The beginning of each key. The namespace of Keyv 4 and 5 is escaped, so that no folder contains another. */
  get #folder(): string {
    const folder = `${this.#prefix}${encodeURIComponent(this.#namespace ?? "")}/`;
    const [namespace, ...others] = this.#keyv6Namespaces;
    // A call does not say which instance has made it, so each would get the values of the other.
    if (others.some((other) => other !== namespace)) throw new Error(SHARED);
    return namespace ? folder + namespace + SEPARATOR : folder;
  }
}

function withoutMark(value: string): string {
  return value.endsWith(NO_NAMESPACE) ? value.slice(0, -NO_NAMESPACE.length) : value;
}
