/** The storage engine's part of `status`. @module */
import type { StorageStatus } from "../protocol/status.ts";
import type { EngineCounters } from "../storage/engine.ts";
import type { EngineSize } from "../storage/engine_size.ts";

/** The status of a store, from its size and its counters. */
export function storageStatus(
  { levels, entryBytesMax, memoryBytes, memtableBytes, memtableBytesMax, debtBytes, isStalled, writtenBytes }:
    EngineSize,
  { flushes, compactions, stalls, loggedBytes }: Pick<
    EngineCounters,
    "flushes" | "compactions" | "stalls" | "loggedBytes"
  >,
): StorageStatus {
  const tableBytes = levels.reduce((sum, { bytes }) => sum + bytes, 0);
  const lastBytes = levels.findLast(({ bytes }, level) => level > 0 && bytes > 0)?.bytes;
  return {
    levels,
    entry_bytes_max: entryBytesMax,
    memory_bytes: memoryBytes,
    memtable_bytes: memtableBytes,
    memtable_bytes_max: Math.round(memtableBytesMax),
    debt_bytes: Math.round(debtBytes),
    stalled: isStalled,
    flushes,
    compactions,
    stalls,
    written_bytes: writtenBytes,
    write_amplification: loggedBytes === 0 ? undefined : rounded(writtenBytes / loggedBytes),
    space_amplification: lastBytes === undefined ? undefined : rounded(tableBytes / lastBytes),
  };
}

function rounded(ratio: number): number {
  return Math.round(100 * ratio) / 100;
}
