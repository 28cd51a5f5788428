/** Tests of the storage engine's part of `status`. @module */
import { assertEquals } from "@std/assert";
import { storageStatus } from "../../src/host/storage_status.ts";
import type { StorageStatus } from "../../src/protocol/status.ts";

const NEW = {
  memoryBytes: 0,
  memtableBytes: 0,
  memtableBytesMax: 0,
  debtBytes: 0,
  isStalled: false,
  dataBytes: 0,
  writtenBytes: 0,
  entryBytesMax: 0,
};
const COUNTERS = { flushes: 2, compactions: 1, stalls: 0, loggedBytes: 0 };

function levelsOf(...sizes: number[]): StorageStatus["levels"] {
  return sizes.map((bytes) => ({ tables: Number(bytes > 0), bytes }));
}

Deno.test("The amplification of a store is absent until there is something to compare", () => {
  const { write_amplification, space_amplification, levels } = storageStatus(
    { ...NEW, levels: levelsOf(500, 0, 0) },
    COUNTERS,
  );
  assertEquals([write_amplification, space_amplification], [undefined, undefined]);
  assertEquals(levels, levelsOf(500, 0, 0));
});

Deno.test("Writes are compared with the log, and all tables with the last level in use", () => {
  const status = storageStatus(
    { ...NEW, levels: levelsOf(50, 100, 1000, 0), writtenBytes: 3500, debtBytes: 12.5 },
    { ...COUNTERS, loggedBytes: 1000 },
  );
  assertEquals([status.write_amplification, status.space_amplification, status.debt_bytes], [3.5, 1.15, 13]);
});
