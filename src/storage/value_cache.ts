/**
 * The cache of values that were read from tables, or written to them.
 *
 * An entry is found by the hash of its key, which the memtable has just computed (`sought_key.ts`). A `Map` of strings
 * would hash the key again. Of two keys with the same hash, only the one that was set last is cached.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import { Cache } from "../base/cache.ts";
import type { StoreWrite } from "../ports.ts";
import { seek } from "./sought_key.ts";

/** Approximate memory of a cached value or block, excluding its bytes: a map entry and a few objects. */
export const ENTRY_MEMORY_BYTES = 300;

export class ValueCache {
  readonly #entries: Cache<number, StoreWrite>;

  constructor(bytesMax: number) {
    this.#entries = new Cache(
      bytesMax,
      (_, { key, value }) => key.length + value.length + ENTRY_MEMORY_BYTES,
    );
  }

  get bytes(): number {
    return this.#entries.bytes;
  }

  get(key: ByteString): Uint8Array | undefined {
    const entry = this.#entries.get(seek(key).first);
    return entry?.key === key ? entry.value : undefined;
  }

  /** True if the key is cached, and also if another key with its hash is. */
  mayHave(key: ByteString): boolean {
    return this.#entries.has(seek(key).first);
  }

  set(key: ByteString, value: Uint8Array): void {
    this.#entries.set(seek(key).first, { key, value });
  }

  /** Removes the values whose keys pass a test. */
  deleteIf(isMeant: (key: ByteString) => boolean): void {
    this.#entries.deleteIf(({ key }) => isMeant(key));
  }

  resize(bytesMax: number): void {
    this.#entries.resize(bytesMax);
  }
}
