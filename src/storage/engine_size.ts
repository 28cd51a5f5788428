/** The size and the state of a store, for operators. @module */
import type { Entries } from "./entries.ts";
import type { Maintenance } from "./maintenance.ts";

/** The size and the state of a store. */
export interface EngineSize {
  /** The number of tables in each level, and the size of their files. */
  readonly levels: readonly { readonly tables: number; readonly bytes: number }[];
  /** Bytes of keys and values in all tables, including values that newer tables replace or remove. */
  readonly dataBytes: number;
  /** Size of the largest entry. */
  readonly entryBytesMax: number;
  /** Memory used by the current and frozen memtables, the caches, and the old values that snapshots keep. */
  readonly memoryBytes: number;
  /** Memory of the current memtable, and the size at which it is written to a table. */
  readonly memtableBytes: number;
  readonly memtableBytesMax: number;
  /** Approximate number of bytes that pending compactions will write. */
  readonly debtBytes: number;
  /** Whether writes must wait until a memtable is written to a table or a compaction ends. */
  readonly isStalled: boolean;
  /** Bytes written since the engine was opened: to the log, and to tables by flushes and compactions. */
  readonly writtenBytes: number;
}

/** The current size of a store. `loggedBytes` is the number of bytes written to its WAL. */
export function sizeOf(
  { levels, entryBytesMax, memoryBytes, memtableBytes, memtableBytesMax }: Entries,
  { debtBytes, isStalled, counters }: Maintenance,
  loggedBytes: number,
): EngineSize {
  return {
    levels: levels.levels.map((tables) => ({
      tables: tables.length,
      bytes: tables.reduce((sum, { bytes }) => sum + bytes, 0),
    })),
    dataBytes: levels.all.reduce((sum, { footer }) => sum + footer.dataBytes, 0),
    entryBytesMax,
    memoryBytes,
    memtableBytes,
    memtableBytesMax,
    debtBytes,
    isStalled,
    writtenBytes: loggedBytes + counters.flushedBytes + counters.compactedBytes,
  };
}
