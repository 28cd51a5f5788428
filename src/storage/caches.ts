/**
 * The memory of a store for what it has read. Every get needs the filters and an index of the tables, and rereading one
 * costs many times as much as a data block. So tables pin them, and the caches of blocks and values share what is left.
 * @module
 */
import { assert } from "../base/assert.ts";
import type { ByteString } from "../base/bytes.ts";
import { Cache } from "../base/cache.ts";
import { ENTRY_MEMORY_BYTES } from "./memtable.ts";
import type { Block } from "./table/block.ts";
import type { BlockCache } from "./table/table.ts";

/**
 * Further indexes and filters pass through the cache of blocks, which makes random gets much slower. This limit is
 * 7/16 of `store_memory_bytes`. Indexes and filters take about 12 bytes for a record of 1 kB, and 3 for a tiny one.
 */
const PINNED_PART_MAX = 7 / 8;

export class Caches implements BlockCache {
  /** Values that were read from tables, or written to them. */
  readonly values: Cache<ByteString, Uint8Array>;
  readonly #blocks: Cache<number, Block>;
  readonly #bytesMax: number;
  #pinnedBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.values = new Cache(bytesMax / 2, (key, value) => key.length + value.length + ENTRY_MEMORY_BYTES);
    this.#blocks = new Cache(bytesMax / 2, (_place, { bytes }) => bytes.length + ENTRY_MEMORY_BYTES);
  }

  get bytes(): number {
    return this.#pinnedBytes + this.#blocks.bytes + this.values.bytes;
  }

  get(key: number): Block | undefined {
    return this.#blocks.get(key);
  }

  set(key: number, block: Block): void {
    this.#blocks.set(key, block);
  }

  /** See `BlockCache`. */
  pin(block: Block): boolean {
    const bytes = this.#pinnedBytes + block.bytes.length + ENTRY_MEMORY_BYTES;
    if (bytes > PINNED_PART_MAX * this.#bytesMax) return false;
    this.#setPinned(bytes);
    return true;
  }

  unpin(block: Block): void {
    this.#setPinned(this.#pinnedBytes - block.bytes.length - ENTRY_MEMORY_BYTES);
  }

  #setPinned(bytes: number): void {
    assert(bytes >= 0, "a block was unpinned twice");
    this.#pinnedBytes = bytes;
    for (const cache of [this.values, this.#blocks]) cache.resize((this.#bytesMax - bytes) / 2);
  }
}
