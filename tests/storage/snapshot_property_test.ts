/**
 * Tests of `src/storage/snapshot.ts`: a snapshot equals a copy of the entries, whatever happens later.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../src/base/bytes.ts";
import { decodeText } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import type { StoreReader, StoreSnapshot } from "../../src/ports.ts";
import { key, StoreUnderTest, write } from "./tested_store.ts";

const RANGE = { begin: key(""), end: key("\x7f") };

/** All entries, read in small pages. */
function allOf(store: StoreReader, random: Random): [string, string][] {
  const all: [string, string][] = [];
  for (let begin: ByteString | undefined = RANGE.begin; begin !== undefined;) {
    const limits = { countMax: 1 + random.below(9), bytesMax: 1000, passedMax: 1 + random.below(9) };
    const page = store.scan({ begin, end: RANGE.end, ...limits });
    for (const entry of page.entries) all.push([entry.key, decodeText(entry.value)]);
    const last = page.entries.at(-1)?.key;
    begin = page.more ? page.next ?? `${last}\0` as ByteString : undefined;
  }
  return all;
}

async function check(seed: number): Promise<void> {
  const random = new Random(seed);
  const store = await StoreUnderTest.opened({ memoryBytes: 60_000, segmentBytes: 65_536 });
  const model = new Map<string, string>();
  const taken: { readonly snapshot: StoreSnapshot; readonly expected: [string, string][] }[] = [];
  for (let step = 0; step < 60; step++) {
    const writes = Array.from({ length: random.below(40) }, () => {
      const name = `k${random.below(60)}`;
      const value = random.chance(300) ? "" : "v".repeat(random.below(400)) + step;
      if (value === "") model.delete(name);
      else model.set(name, value);
      return write(name, value);
    });
    await store.apply(...writes);
    if (random.chance(200)) {
      const expected = [...model].sort(([a], [b]) => a < b ? -1 : 1);
      taken.push({ snapshot: store.engine.reader.snapshot(), expected });
    }
    if (taken.length === 0 || random.chance(500)) continue;
    const { snapshot, expected } = random.pick(taken);
    assertEquals(allOf(snapshot, random), expected, `seed ${seed}`);
    const name = `k${random.below(60)}`;
    const value = snapshot.get(key(name));
    assertEquals(value && decodeText(value), new Map(expected).get(name), `seed ${seed}`);
    if (random.chance(300)) taken.splice(0, 1)[0]!.snapshot.end();
  }
  assert(store.engine.counters.compactions > 0, "tables were replaced");
  for (const { snapshot } of taken) snapshot.end();
  store.engine.tick();
  await store.time.run();
  const tables = store.disk.names().filter((name) => name.startsWith("table-"));
  const named = store.engine.size.levels.reduce((sum, level) => sum + level.tables, 0);
  assertEquals(tables.length, named, "obsolete tables are removed after the last snapshot");
  await store.close();
}

Deno.test("A snapshot shows the entries of its moment during writes, flushes and compactions", async () => {
  for (let seed = 0; seed < 30; seed++) await check(seed);
});

Deno.test("Keys that exist only for a moment leave nothing in a snapshot", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 1024 * 1024 });
  await store.put("kept", "old");
  const snapshot = store.engine.reader.snapshot();
  const before = store.engine.size.memoryBytes;
  for (let i = 0; i < 1000; i++) {
    await store.put(`k${i}`, "owed");
    await store.put(`k${i}`, "");
  }
  assertEquals(store.engine.size.memoryBytes, before);
  assertEquals(allOf(snapshot, store.random), [["kept", "old"]]);
  snapshot.end();
  await store.close();
});
