/** Tests of `src/sim/world/store_model.ts`. @module */
import { assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { type ExpectedEntries, StoreModel } from "../../../src/sim/world/store_model.ts";
import { Entries } from "../../../src/storage/entries.ts";

const KEY = "a" as ByteString;
const WRITE = { key: KEY, value: Uint8Array.of(1) };

function open(expected?: ExpectedEntries): { store: Entries; model: StoreModel; reports: string[] } {
  const store = new Entries({ merge: (_key, _old, incoming) => incoming, memoryBytes: 65_536 });
  const reports: string[] = [];
  const model = new StoreModel({
    store,
    expected,
    isDerived: () => false,
    isDamaged: () => false,
    report: (_invariant, detail) => reports.push(detail),
  });
  return { store, model, reports };
}

Deno.test("A restart may lose an unanswered write, but not an answered one", () => {
  const { store, model } = open();
  model.onQueued([WRITE]);
  assertEquals(open(model).reports, []);
  model.onAnswered([WRITE], { kind: "applied", changes: [store.apply(WRITE)] });
  assertEquals(open(model).reports, ['"a" is missing']);
});

Deno.test("A restart may lose a write that has bypassed the WAL", () => {
  const { model } = open();
  model.onReplaced(KEY, WRITE.value);
  assertEquals(open(model).reports, []);
});

Deno.test("A key of a removed range that is back after a compaction is reported", () => {
  const { store, model, reports } = open();
  store.put(KEY, WRITE.value);
  model.onReplaced(KEY, WRITE.value);
  model.onTick(1);
  assertEquals(reports, []);
  model.onRangeRemoved({ begin: KEY, end: "b" as ByteString });
  model.onTick(2);
  assertEquals(reports[0], '"a" has a value, but should have none');
});
