/** The interface of the storage engines that this benchmark compares. @module */
import type { ByteString } from "../../../src/base/bytes.ts";
import type { StoreWrite } from "../../../src/ports.ts";

/** The memory budget for quartet's memtables and caches: the default of `store_memory_bytes`. */
export const MEMORY_BYTES = 96 * 1024 * 1024;
/** The size at which LevelDB flushes its memtable to an SSTable. */
export const WRITE_BUFFER_BYTES = MEMORY_BYTES / 8;
/** The size of LevelDB's block cache, equal to the memory that quartet's engine uses for caches. */
export const CACHE_BYTES = MEMORY_BYTES / 2;
/** The number of bloom filter bits per key. classic-level always uses 10. */
export const BITS_PER_KEY = 10;

/** The interval of a replica's timer. */
export const TICK_MS = 20;

/** An open store. */
export interface BenchStore {
  /** Writes a batch of entries. Resolves when the store has acknowledged every entry. */
  write(entries: readonly StoreWrite[], options: { readonly isDurable: boolean }): Promise<void>;
  /** The value of a key. */
  get(key: ByteString): Uint8Array | undefined;
  /** Reads up to `countMax` entries, starting at `begin`. Returns the number of entries read. */
  scan(begin: ByteString, countMax: number): number | Promise<number>;
  /**
   * Describes the SSTables in a text that usually changes with each compaction. Returns undefined if a
   * compaction is known to be due.
   */
  tables(): string | undefined;
  close(): Promise<void>;
}

/** A storage engine. */
export interface BenchEngine {
  readonly name: string;
  /** Opens a new store. Requires: the directory does not exist. */
  open(directory: string): Promise<BenchStore>;
}
