/** The entry `quartet-kv/keyv` of the package: a storage adapter for Keyv. @module */
import type { KvClient } from "../client/library/exports.ts";
import { warn } from "../client/warning.ts";
import { keyspaceCheck } from "./keyspace_check.ts";
import { clampTtl, requireOptions } from "./options.ts";
import { overwrite, writeIfPresent } from "./writes.ts";

const SHARED = "two instances of Keyv with different namespaces share a store; give each its own KeyvStore";

/** Where Keyv's values are kept. */
export interface KeyvStoreOptions {
  /** A client for a keyspace with text keys. Only in a strong one does `delete` return true to just one of two callers. */
  readonly client: KvClient;
  /** The beginning of each key; "keyv/" by default. */
  readonly prefix?: string;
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
  /** Keyv 4 and 5 set the namespace of their store, if only to undefined. Keyv 6 does not. */
  #isBeforeKeyv6 = false;
  /** Each instance of Keyv 5 adds a listener, and then sets its namespace. */
  #hasNewListener = false;
  #isShared = false;

  constructor(options: KeyvStoreOptions) {
    const { client, prefix = "keyv/" } = requireOptions("KeyvStore", options);
    this.#client = client;
    this.#prefix = prefix;
    this.#checkKeyspace = keyspaceCheck("KeyvStore", { client, prefix });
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
    this.#isBeforeKeyv6 = true;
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
      if (this.#isBeforeKeyv6) this.#listeners.forEach((listener) => listener(error));
      throw error;
    }
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return await Promise.all(keys.map((key) => this.#read<Value>(key)));
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    this.#checkKeyspace();
    await overwrite(this.#client, this.#folder + key, value, ttlMs ? clampTtl(ttlMs) : undefined);
  }

  /** Resolves to whether the key existed. */
  async delete(key: string): Promise<boolean> {
    return await writeIfPresent(this.#client, { op: "delete", key: this.#folder + key });
  }

  async clear(): Promise<void> {
    if (this.#isShared) throw new Error(`nothing was cleared, because ${SHARED}`);
    await this.#client.deletePrefix(this.#folder);
  }

  async *iterator<Value>(): AsyncGenerator<[string, Awaited<Value>], void> {
    const folder = this.#folder;
    for await (const { key, value } of this.#client.scan(folder)) {
      yield [key.slice(folder.length), value as Awaited<Value>];
    }
  }

  async #read<Value>(key: string): Promise<Value | undefined> {
    this.#checkKeyspace();
    return await this.#client.get(this.#folder + key) as Value | undefined;
  }

  /** The namespace is escaped, so that no folder contains another. */
  get #folder(): string {
    return `${this.#prefix}${encodeURIComponent(this.namespace ?? "")}/`;
  }
}
