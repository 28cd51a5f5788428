/** Tests of `src/storage/table/`. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type ByteString, encodeText } from "../../../src/base/bytes.ts";
import { Random } from "../../../src/base/random.ts";
import { SimDisk } from "../../../src/sim/world/sim_disk.ts";
import { Caches } from "../../../src/storage/caches.ts";
import { CorruptionError } from "../../../src/storage/corruption.ts";
import { DELETED } from "../../../src/storage/deleted.ts";
import type { Block } from "../../../src/storage/table/block.ts";
import { hashCount, hashOf } from "../../../src/storage/table/bloom.ts";
import { Cache } from "../../../src/base/cache.ts";
import { writeTables } from "../../../src/storage/levels/write_tables.ts";
import { type BlockCache, lastingValue, Table } from "../../../src/storage/table/table.ts";
import { TableWriter } from "../../../src/storage/table/table_writer.ts";

const newCache = (): BlockCache => new Cache<number, Block>(1e7, (_place, { bytes }) => bytes.length);

function newDisk(): SimDisk {
  return new SimDisk({ random: new Random(1), after: (_delayMs, run) => queueMicrotask(run) });
}

/** Writes these entries, in the order of their keys, and opens the table. */
async function tableOf(
  disk: SimDisk,
  entries: ReadonlyMap<string, Uint8Array>,
  { bitsPerKey = 10 } = {},
): Promise<Table> {
  const writer = await TableWriter.create(disk, { table: 7, bitsPerKey, sequence: 3 });
  for (const key of [...entries.keys()].sort()) writer.add(key as ByteString, entries.get(key)!);
  await writer.finish(() => Promise.resolve());
  return await Table.open(disk, 7, newCache());
}

/** A random key. Many keys share a prefix, and some contain the smallest or the greatest byte. */
function drawKey(random: Random): string {
  const length = random.pick([0, 1, 2, 3, 8, 30]);
  return Array.from({ length }, () => String.fromCharCode(random.pick([0, 97, 98, 99, 255]))).join("");
}

Deno.test("Table finds each key, no other key, and lists all in order", async () => {
  for (let seed = 0; seed < 60; seed++) {
    const random = new Random(seed);
    const entries = new Map<string, Uint8Array>();
    for (let count = random.between(1, 400); count > 0; count--) {
      const value = random.chance(100)
        ? DELETED
        : new Uint8Array(random.pick([0, 1, 50, 900, 9000])).fill(count);
      entries.set(drawKey(random), value);
    }
    const table = await tableOf(newDisk(), entries);
    const keys = [...entries.keys()].sort();
    const counters = { blocks: 0, falsePositives: 0 };
    const get = (key: string): Uint8Array | undefined =>
      table.get(key as ByteString, hashOf(key as ByteString), counters);
    for (const [key, value] of entries) {
      assertEquals(get(key), value);
      assertEquals(get(key) === DELETED, value === DELETED);
    }
    for (let i = 0; i < 200; i++) {
      const key = drawKey(random);
      if (!entries.has(key)) assertEquals(get(key), undefined);
      assertEquals(table.from(key as ByteString).key, keys.find((each) => each >= key));
    }
    const begin = drawKey(random);
    const found: string[] = [];
    for (const cursor = table.from(begin as ByteString); cursor.key !== undefined; cursor.next()) {
      assertEquals(cursor.value, entries.get(cursor.key));
      found.push(cursor.key);
    }
    assertEquals(found, keys.filter((key) => key >= begin));
    assertEquals([table.first, table.last, table.footer.entryCount], [keys[0], keys.at(-1), keys.length]);
  }
});

Deno.test("Gets of large values cache no data blocks, and later gets leave the values intact", async () => {
  const entries = new Map(
    Array.from({ length: 40 }, (_, i) => [`k${i}` as ByteString, new Uint8Array(1000).fill(i)]),
  );
  const disk = newDisk();
  (await tableOf(disk, entries)).close();
  const cache = new Cache<number, Block>(Infinity, () => 1);
  const table = await Table.open(disk, 7, cache);
  const values = [...entries.keys()].map((key) =>
    lastingValue(table.get(key, hashOf(key), { blocks: 0, falsePositives: 0 })!)
  );
  assertEquals(values, [...entries.values()]);
  assertEquals(cache.bytes, 2, "only the filter and the index");
});

/** Two tables with the same keys and layout, whose values are filled with 1 and with 2. They share one cache. */
async function twinTables(numbers: readonly number[], valueBytes: number): Promise<Table[]> {
  const [disk, cache] = [newDisk(), newCache()];
  const tables: Table[] = [];
  for (const [index, table] of numbers.entries()) {
    const writer = await TableWriter.create(disk, { table, bitsPerKey: 10, sequence: 3 });
    for (const key of ["k1", "k2"]) writer.add(key as ByteString, new Uint8Array(valueBytes).fill(index + 1));
    await writer.finish(() => Promise.resolve());
    tables.push(await Table.open(disk, table, cache));
  }
  return tables;
}

function valueIn(table: Table, key: string): Uint8Array {
  return table.get(key as ByteString, hashOf(key as ByteString), { blocks: 0, falsePositives: 0 })!;
}

Deno.test("Tables whose blocks have the same place in the cache return their own values", async () => {
  const [one, two] = await twinTables([7, 7 + 2 ** 17], 10);
  assertEquals([one!, two!, one!].map((table) => valueIn(table, "k1")[0]), [1, 2, 1]);
});

Deno.test("Gets of neighbouring large values read their block once, unless another table was read between them", async () => {
  const [one, two] = await twinTables([7, 8], 1000);
  assertEquals([one!, two!, one!].map((table) => valueIn(table, "k1")[0]), [1, 2, 1]);
  // A read of the closed file would fail, so the index and the filter come from the cache too.
  one!.close();
  assertEquals(valueIn(one!, "k2")[0], 1);
});

Deno.test("Table notices every flipped bit and every cut", async () => {
  const entries = new Map(
    Array.from({ length: 40 }, (_, i) => [`key ${i}`, encodeText(`value ${i}`.repeat(20))]),
  );
  const disk = newDisk();
  (await tableOf(disk, entries)).close();
  const size = disk.peek("table-7").length;
  const readAll = async (): Promise<void> => {
    const table = await Table.open(disk, 7, newCache());
    for (const _ of table.verify());
    table.close();
  };
  await readAll();
  for (let offset = 0; offset < size; offset++) {
    const bit = offset % 8;
    disk.flipBit("table-7", offset, bit);
    const error = await assertRejects(readAll, CorruptionError, "table-7");
    assert(error.offset <= offset, `the error names byte ${error.offset}, and byte ${offset} is damaged`);
    disk.flipBit("table-7", offset, bit);
  }
  await readAll();
  for (let end = size - 1; end >= 0; end -= 100) {
    disk.truncate("table-7", end);
    await assertRejects(readAll, CorruptionError, "table-7");
  }
});

Deno.test("A table with many keys is completed in several steps", async () => {
  const writer = await TableWriter.create(newDisk(), { table: 7, bitsPerKey: 10, sequence: 3 });
  for (let i = 100_000; i < 200_000; i++) writer.add(`k${i}` as ByteString, DELETED);
  let pauseCount = 0;
  await writer.finish(() => Promise.resolve(pauseCount++));
  assert(pauseCount > 20, `${pauseCount} pauses`);
});

Deno.test("A table of over 4 MiB is synced in parts, and is not written during those syncs", async () => {
  let syncCount = 0;
  const disk = new SimDisk({
    random: new Random(1),
    // End each sync only after all pending promises, so that a writer that does not wait for it gets ahead.
    after: (_delayMs, run) => setTimeout(run),
    onSync: () => syncCount++,
  });
  const keys = ["b", "c", "d", "e"] as ByteString[];
  const cursor = {
    key: "a" as ByteString | undefined,
    value: new Uint8Array(1024 * 1024),
    next(): void {
      this.key = keys.shift();
    },
  };
  const options = { bitsPerKey: 10, sequence: 3, tableBytes: Infinity, isOldest: false, nextNumber: () => 7 };
  assertEquals(await writeTables(disk, cursor, options, () => Promise.resolve(1)), [7]);
  assertEquals(syncCount, 2);
});

for (const bitsPerKey of [5, 10, 15]) {
  Deno.test(`A filter with ${bitsPerKey} bits per key has few false positives`, async () => {
    const count = 20_000;
    const entries = new Map(Array.from({ length: count }, (_, i) => [`dkv\0user:${2 * i}`, DELETED]));
    const table = await tableOf(newDisk(), entries, { bitsPerKey });
    const counters = { blocks: 0, falsePositives: 0 };
    const tries = 200_000;
    for (let i = 0; i < tries; i++) {
      // Keys between those in the table, so that only the filter can tell.
      const key = `dkv\0user:${2 * (i % count)}-${i}` as ByteString;
      table.get(key, hashOf(key), counters);
    }
    const hashes = hashCount(bitsPerKey);
    const theory = (1 - Math.exp(-hashes / bitsPerKey)) ** hashes;
    assert(
      counters.falsePositives <= 1.2 * theory * tries,
      `${counters.falsePositives / tries}, theory ${theory}`,
    );
    assertEquals(counters.blocks, counters.falsePositives);
  });
}

Deno.test("Indexes and filters stay in memory at the cost of the other caches, until their table is closed", async () => {
  const keys = Array.from({ length: 4000 }, (_, i) => `key ${1000 + i}` as ByteString);
  const disk = newDisk();
  (await tableOf(disk, new Map(keys.map((key) => [key, new Uint8Array(100)])))).close();
  const probe = await Table.open(disk, 7, newCache());
  const bytesMax = 1.5 * (probe.footer.index.length + probe.footer.filter.length);
  const caches = new Caches(bytesMax);
  const table = await Table.open(disk, 7, caches);
  const getSome = (): void => {
    for (const key of keys.filter((_, at) => at % 50 === 0)) {
      caches.values.set(key, table.get(key, hashOf(key), { blocks: 0, falsePositives: 0 })!);
      assert(caches.bytes <= bytesMax);
    }
  };
  getSome();
  // A further read of either would fail.
  for (const place of [table.footer.index, table.footer.filter]) Object.assign(place, { offset: 1 });
  getSome();
  table.close();
  assertEquals(caches.bytes, caches.values.bytes);
});

Deno.test("Indexes and filters that exceed the memory of the caches are not pinned", async () => {
  const keys = Array.from({ length: 4000 }, (_, i) => `key ${1000 + i}` as ByteString);
  const disk = newDisk();
  const { footer } = await tableOf(disk, new Map(keys.map((key) => [key, new Uint8Array(100)])));
  const caches = new Caches(footer.filter.length);
  const table = await Table.open(disk, 7, caches);
  assertEquals(table.get(keys[5]!, hashOf(keys[5]!), { blocks: 0, falsePositives: 0 })?.length, 100);
  assert(caches.bytes <= footer.filter.length, `${caches.bytes} bytes`);
});

Deno.test("A cache that must shrink never shows a value that was replaced", () => {
  for (let bytesMax = 0; bytesMax <= 8; bytesMax++) {
    const cache = new Cache<number, string>(8, () => 1);
    for (let key = 0; key < 6; key++) cache.set(key, "old");
    cache.set(0, "new");
    cache.resize(bytesMax);
    assertEquals([cache.get(0) ?? "new", cache.bytes <= bytesMax], ["new", true]);
  }
});
