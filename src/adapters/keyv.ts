/** The entry `quartet-kv/keyv` of the package: a storage adapter for Keyv 5 and 6. @module */
import type { KvClient, QuartetError } from "../client/library/exports.ts";
import { clampTtl, requireOptions } from "./options.ts";

/** Where Keyv's values are kept. */
export interface KeyvStoreOptions {
  /** A client for a keyspace with text keys. Only in a strong one does `delete` return true to just one of two callers. */
  readonly client: KvClient;
  /** The beginning of each key; "keyv/" by default. */
  readonly prefix?: string;
}

/** A store for Keyv. Each instance of Keyv needs its own store; they can share a client. */
export class KeyvStore {
  /** Set by Keyv. */
  namespace: string | undefined;
  /** Keyv 5 iterates only over stores that claim a dialect which it knows. */
  readonly opts: Record<string, unknown> = { dialect: "etcd" };
  readonly #client: KvClient;
  readonly #prefix: string;
  #isEventual = false;

  constructor(options: KeyvStoreOptions) {
    const { client, prefix = "keyv/" } = requireOptions("KeyvStore", options);
    this.#client = client;
    this.#prefix = prefix;
  }

  /** Does nothing: a failure rejects the promise of its call, and Keyv reports that. */
  on(): this {
    return this;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    return await this.#client.get(this.#folder + key) as Value | undefined;
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return await Promise.all(keys.map((key) => this.get<Value>(key)));
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    await this.#client.put(this.#folder + key, value, ttlMs ? { ttl_ms: clampTtl(ttlMs) } : undefined);
  }

  /** Resolves to whether the key existed. */
  async delete(name: string): Promise<boolean> {
    const key = this.#folder + name;
    if (!this.#isEventual) {
      try {
        const deletion = { if: [{ key, exists: true }], then: [{ op: "delete", key }] } as const;
        return (await this.#client.transaction(deletion)).succeeded;
      } catch (error) {
        if ((error as QuartetError).code !== "malformed_request") throw error;
      }
    }
    const existed = await this.#client.get(key) !== undefined;
    // The key is valid, so the transaction was refused because of the keyspace.
    this.#isEventual = true;
    await this.#client.delete(key);
    return existed;
  }

  async clear(): Promise<void> {
    await this.#client.deletePrefix(this.#folder);
  }

  async *iterator<Value>(): AsyncGenerator<[string, Awaited<Value>], void> {
    const folder = this.#folder;
    for await (const { key, value } of this.#client.scan(folder)) {
      yield [key.slice(folder.length), value as Awaited<Value>];
    }
  }

  /** The namespace is escaped, so that no folder contains another. */
  get #folder(): string {
    return `${this.#prefix}${encodeURIComponent(this.namespace ?? "")}/`;
  }
}
