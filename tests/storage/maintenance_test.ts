/** Tests of `src/storage/maintenance.ts`: which files remain, and when they are written. @module */
import { assert, assertEquals } from "@std/assert";
import { equalBytes } from "../../src/base/bytes.ts";
import { DiskFullError, type Merge } from "../../src/ports.ts";
import { SimDiskError } from "../../src/sim/world/sim_disk.ts";
import { StoreUnderTest, write } from "./tested_store.ts";

/** The last write wins. Writing the same value again changes nothing. */
const keepMerge: Merge = (_key, held, incoming) =>
  held !== undefined && equalBytes(held, incoming) ? held : incoming;

/** The tables on the disk that the manifest does not name. */
function unnamedTables({ disk }: StoreUnderTest): string[] {
  const { tables } = JSON.parse(new TextDecoder().decode(disk.peek("manifest")).split("\n")[1]!);
  const named = tables.flat().map((table: number) => `table-${table}`);
  return disk.names().filter((name) => name.startsWith("table-") && !named.includes(name));
}

Deno.test("the log does not grow under writes that change nothing", async () => {
  const store = await StoreUnderTest.opened({ merge: keepMerge });
  for (let i = 0; i < 200; i++) await store.put("k", "x".repeat(1000));
  assert(store.logs().length <= 6, `${store.logs().length} segments`);
  await store.powerCut();
  assertEquals(store.all().length, 1);
});

Deno.test("a full disk keeps no table that the manifest could not name", async () => {
  for (let room = 0; room < 6000; room += 150) {
    const store = await StoreUnderTest.opened({ segmentBytes: 2048, memoryBytes: 32 * 1024 });
    for (let i = 0; i < 30; i++) await store.put(`k${i}`, "x".repeat(900));
    store.disk.bytesMax = store.disk.usedBytes() + room;
    for (let i = 0; i < 60; i++) {
      await store.apply(write(`k${i % 30}`, "y".repeat(900)));
      for (let tick = 0; tick < 10; tick++) store.engine.tick();
      await store.time.run();
    }
    assertEquals(store.halts, []);
    assertEquals(unnamedTables(store), [], `room for ${room} bytes`);
  }
});

Deno.test("the disk space of removed and of replaced values is freed soon after the last write", async () => {
  for (const [count, bytes] of [[1000, 2000], [60, 50_000]] as const) {
    for (const value of ["", "small"]) {
      const store = await StoreUnderTest.opened({ segmentBytes: 64 * 1024, memoryBytes: 96 * 1024 });
      for (let i = 0; i < count; i++) await store.put(`k${i * 7 % count}`, "x".repeat(bytes));
      const before = store.disk.usedBytes();
      for (let i = 0; i < count; i++) await store.put(`k${i * 11 % count}`, value);
      const after = store.disk.usedBytes();
      assert(after < before / 4, `${count} values of ${bytes} bytes: ${after} of ${before} bytes are left`);
      assertEquals(store.all().length, value === "" ? 0 : count);
    }
  }
});

Deno.test("without room for a whole compaction, writes that shrink the data are accepted", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 8192, memoryBytes: 480 * 1024 });
  for (let i = 0; i < 600; i++) await store.put(`k${i * 7 % 600}`, "x".repeat(2000));
  store.disk.bytesMax = store.disk.usedBytes() + 200_000;
  for (let i = 0; i < 600; i++) {
    for (let tick = 0; tick < 5; tick++) store.engine.tick();
    await store.put(`k${i * 13 % 600}`, "y".repeat(200));
  }
  assert(store.disk.usedBytes() < store.disk.bytesMax / 2);
});

Deno.test("a free segment that cannot be removed from a full disk halts the engine", async () => {
  const cause = new SimDiskError("EIO: the file could not be removed");
  let failedCount = 0;
  for (let room = 0; room < 6000; room += 1000) {
    const store = await StoreUnderTest.opened({ segmentBytes: 16 * 1024 });
    for (let i = 0; i < 120; i++) await store.put(`k${i % 30}`, "x".repeat(900));
    const remove = store.disk.remove.bind(store.disk);
    let hasFailed = false;
    store.disk.remove = (name) => {
      hasFailed ||= name.startsWith("log-");
      return name.startsWith("log-") ? Promise.reject(cause) : remove(name);
    };
    store.disk.bytesMax = store.disk.usedBytes() + room;
    for (let i = 0; i < 30; i++) await store.apply(write(`k${i}`, "y".repeat(900)));
    assertEquals(store.halts, hasFailed ? [cause] : [], `room for ${room} bytes`);
    if (hasFailed) failedCount++;
  }
  assert(failedCount > 0);
});

Deno.test("old tables that a full disk does not remove at first are removed later", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 8 * 1024 });
  const { disk } = store;
  const remove = disk.remove.bind(disk);
  // On a full copy-on-write file system, even a removal may find no room.
  let refusalsLeft = 3;
  disk.remove = (name) =>
    name.startsWith("table-") && refusalsLeft-- > 0
      ? Promise.reject(new DiskFullError("no room to remove a file"))
      : remove(name);
  for (let i = 0; i < 100; i++) await store.put(`k${i % 20}`, "x".repeat(500));
  for (let tick = 0; tick < 200; tick++) {
    store.engine.tick();
    await store.time.run();
  }
  assert(refusalsLeft <= 0);
  assertEquals(store.halts, []);
  assertEquals(unnamedTables(store), []);
});

Deno.test("unfinished tables that a full disk does not remove at first are removed later", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 2048, memoryBytes: 32 * 1024 });
  const { disk } = store;
  for (let i = 0; i < 30; i++) await store.put(`k${i}`, "x".repeat(900));
  const remove = disk.remove.bind(disk);
  disk.remove = (name) =>
    name.startsWith("table-") ? Promise.reject(new DiskFullError("no room to remove a file")) : remove(name);
  disk.bytesMax = disk.usedBytes() + 5 * 2048;
  for (let i = 0; i < 300; i++) {
    await store.apply(write(`k${i % 30}`, "y".repeat(900)));
    store.engine.tick();
  }
  assert(unnamedTables(store).length > 0);
  disk.remove = remove;
  disk.bytesMax = Infinity;
  for (let tick = 0; tick < 60; tick++) {
    store.engine.tick();
    await store.time.run();
  }
  assertEquals(store.halts, []);
  assertEquals(unnamedTables(store), []);
});

Deno.test("a closed store removes no more files, even if removals are slow", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 8 * 1024 });
  const { disk } = store;
  const remove = disk.remove.bind(disk);
  disk.remove = async (name) => {
    await disk.pause(1000);
    await remove(name);
  };
  const replaceTables = async (): Promise<void> => {
    const { compactions } = store.engine.counters;
    for (let i = 0; store.engine.counters.compactions < compactions + 2; i++) {
      await store.put(`k${i % 20}`, "x".repeat(500));
    }
  };
  await replaceTables();
  const first = store.engine.reader.snapshot();
  await replaceTables();
  store.engine.reader.snapshot();
  await replaceTables();
  first.end();
  // The first tick starts to remove the tables of the first snapshot.
  store.engine.tick();
  await store.time.run(0);
  store.engine.tick();
  await store.time.finish(store.engine.close());
  const names = disk.names();
  await store.time.run();
  assertEquals(disk.names(), names);
});

Deno.test("on a full disk, the tables of a snapshot are removed as soon as it ends", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 8 * 1024 });
  const replaceTables = async (): Promise<void> => {
    const { compactions } = store.engine.counters;
    for (let i = 0; store.engine.counters.compactions < compactions + 2; i++) {
      await store.put(`k${i % 20}`, "x".repeat(500));
    }
  };
  await replaceTables();
  const snapshot = store.engine.reader.snapshot();
  await replaceTables();
  store.disk.bytesMax = store.disk.usedBytes();
  const isFull = () => store.said.some((line) => line.includes("too full for another table"));
  for (let i = 0; i < 100 && !isFull(); i++) {
    await store.apply(write(`k${i % 20}`, "y".repeat(500)));
    store.engine.tick();
    await store.time.run();
  }
  assert(isFull() && unnamedTables(store).length > 0);
  snapshot.end();
  store.engine.tick();
  await store.time.run();
  assertEquals(unnamedTables(store), []);
});

Deno.test("a removed key stays removed if an empty level lies between its tombstone and its value", async () => {
  const setUp = { memoryBytes: 1024 * 1024 };
  const store = await StoreUnderTest.opened(setUp);
  const fill = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await store.put(`k${i}`, "x".repeat(2000));
  };
  await fill(1000);
  await store.close();
  // With less memory, level 0 is merged into a level far above the one that has the values.
  setUp.memoryBytes = 16 * 1024;
  await store.open();
  await store.apply(write("k7", ""));
  for (let round = 0; round < 30; round++) await fill(5);
  assert(store.get("k7") === undefined, "the removed value is back");
});

/** Counts the rests of a flush of twelve steps. A value of each given size is written in one of its first pauses. */
async function restsOfFlush(valueSizes: readonly number[], { compacts = false } = {}): Promise<number> {
  const store = await StoreUnderTest.opened({ segmentBytes: 2 ** 21, memoryBytes: 2 ** 20 });
  const pause = store.disk.pause.bind(store.disk);
  let pauseCount = 0;
  let restCount = 0;
  store.disk.pause = async (ms = 0) => {
    if (ms > 0) restCount++;
    const bytes = valueSizes[pauseCount++];
    await pause(ms);
    if (compacts && pauseCount === 1) store.engine.compact(() => {});
    if (bytes === undefined) return;
    await new Promise((done) => {
      store.engine.apply([write("other", "x".repeat(bytes))], done);
      store.engine.flush();
    });
  };
  await store.apply(...Array.from({ length: 3000 }, (_, i) => write(`k${i}`, "x")));
  assertEquals(store.engine.counters.flushes, 1);
  return restCount;
}

Deno.test("a flush rests between its steps only under a light load", async () => {
  assertEquals(await restsOfFlush([]), 0, "without writes");
  assertEquals(await restsOfFlush([10]), 4, "after a single write");
  assertEquals(await restsOfFlush(Array(12).fill(10)), 11, "beside steady writes");
  assertEquals(await restsOfFlush([20_000]), 0, "beside a heavy load");
  assertEquals(await restsOfFlush([10], { compacts: true }), 0, "while somebody waits for compact");
});

Deno.test("compactions keep up with steady small writes, although they rest", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 2 ** 18, memoryBytes: 2 ** 20 });
  store.disk.syncMs = { first: 1, last: 1 };
  const pause = store.disk.pause.bind(store.disk);
  store.disk.pause = (ms = 0) => pause(ms + 0.4);
  const writeOf = (i: number): ReturnType<typeof write> =>
    write(`k${i * 48_271 % 1_000_003}`, "x".repeat(40));
  let tablesMax = 0;
  for (let ms = 0; ms < 4000; ms++) {
    store.time.after(ms, () => {
      store.submit(...Array.from({ length: 8 }, (_, i) => writeOf(8 * ms + i)));
      tablesMax = Math.max(tablesMax, store.engine.size.levels[0]!.tables);
    });
  }
  await store.time.run();
  assert(tablesMax <= 6, `${tablesMax} tables in level 0`);
});
