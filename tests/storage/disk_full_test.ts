/** Tests of the storage engine on a full disk. @module */
import { assert, assertEquals } from "@std/assert";
import { decodeText } from "../../src/base/bytes.ts";
import { DiskFullError } from "../../src/ports.ts";
import { appendMerge, SEGMENT_BYTES, StoreUnderTest, write } from "./tested_store.ts";

/** Writes until a write is refused, and returns the number of accepted writes. */
async function fill(store: StoreUnderTest): Promise<number> {
  for (let i = 0; i < 1000; i++) {
    const result = await store.apply(write(`k${i}`, "x".repeat(500)));
    if (result?.kind === "disk_full") return i;
    assertEquals(result?.kind, "applied");
  }
  throw new Error("the disk never got full");
}

Deno.test("a full disk refuses writes, serves reads, and accepts writes at the first tick with room", async () => {
  const store = await StoreUnderTest.opened();
  store.disk.bytesMax = 6 * SEGMENT_BYTES;
  const count = await fill(store);
  assert(count > 5);
  assert(store.engine.isDiskFull);
  assertEquals(store.get("k0"), "x".repeat(500));
  assertEquals(store.all().length, count);
  for (let i = 0; i < 5; i++) {
    store.engine.tick();
    assertEquals((await store.apply(write("big", "y".repeat(500))))?.kind, "disk_full");
  }
  store.disk.bytesMax = Infinity;
  store.engine.tick();
  await store.time.run();
  assert(!store.engine.isDiskFull);
  await store.put("big", "y".repeat(500));
  assert(store.said.some((line) => line.startsWith("warn: the disk is full")));
  assert(store.said.some((line) => line.startsWith("info: the disk has room again")));
  await store.powerCut();
  assertEquals(store.all().length, count + 1);
  assertEquals(store.halts, []);
});

Deno.test("after a restart refused writes are absent and accepted ones are present", async () => {
  const store = await StoreUnderTest.opened({ merge: appendMerge });
  store.disk.bytesMax = 5 * SEGMENT_BYTES;
  const count = await fill(store);
  assertEquals((await store.apply(write("refused", "z".repeat(500))))?.kind, "disk_full");
  const held = store.all();
  store.disk.bytesMax = 12 * SEGMENT_BYTES;
  await store.powerCut();
  assertEquals(store.all(), held);
  assertEquals(held.length, count);
});

Deno.test("a small write is accepted when the segment has no room for a large one", async () => {
  const store = await StoreUnderTest.opened();
  store.disk.bytesMax = store.disk.usedBytes();
  while ((await store.apply(write("k", "x".repeat(600))))?.kind === "applied");
  assertEquals((await store.apply(write("small", "y")))?.kind, "applied");
  assertEquals((await store.apply(write("k", "x".repeat(600))))?.kind, "disk_full");
});

Deno.test("a partially written frame is refused, and the next frame overwrites it", async () => {
  for (let taken = 0; taken < 80; taken++) {
    const store = await StoreUnderTest.opened({ seed: taken });
    await store.put("a", "1");
    store.disk.writableBytes = taken;
    const refused = store.submit(write("b", "2".repeat(500)));
    await store.time.run();
    assertEquals(refused.result?.kind, "disk_full", `${taken} bytes taken`);
    assert(store.engine.isDiskFull);
    if (taken % 2 === 0) {
      store.disk.writableBytes = Infinity;
      store.engine.tick();
      await store.time.run();
      assert(!store.engine.isDiskFull);
      await store.put("c", "3");
    }
    store.disk.writableBytes = Infinity;
    await store.powerCut();
    assertEquals(store.all(), taken % 2 === 0 ? [["a", "1"], ["c", "3"]] : [["a", "1"]]);
  }
});

Deno.test("a refused frame is not restored when the old bytes in the file equal its end", async () => {
  for (let seed = 0; seed < 40; seed++) {
    const store = await StoreUnderTest.opened({ seed });
    await store.put("a", "1");
    // The disk accepts the rest of the first sector. The frame ends in zeros, which a new segment contains
    // already.
    const toSectorEnd = 512 - 8 - 40;
    store.disk.writableBytes = toSectorEnd;
    const value = "x".repeat(toSectorEnd - 32 - 6 - 1) + "\0".repeat(50);
    let isRefused = false;
    store.engine.apply([write("b", value)], (result) => {
      isRefused = result.kind === "disk_full";
      // The power fails right after the answer.
      store.disk.powerCut();
    });
    store.engine.flush();
    await store.time.run();
    assert(isRefused);
    store.disk.writableBytes = Infinity;
    await store.open();
    assertEquals(store.all(), [["a", "1"]], `seed ${seed}`);
  }
});

Deno.test("a table that found the disk full is written later, and the log is kept", async () => {
  const store = await StoreUnderTest.opened({ segmentBytes: 2048 });
  for (let i = 0; i < 30; i++) await store.put(`k${i}`, "x".repeat(900));
  const { flushes } = store.engine.counters;
  store.disk.bytesMax = store.disk.usedBytes() + 5 * 2048;
  for (let i = 0; i < 300 && !store.said.some((line) => line.includes("too full for another table")); i++) {
    await store.apply(write(`k${i % 30}`, "y".repeat(900)));
  }
  assert(
    store.said.some((line) => line.startsWith("warn: the disk is too full for another table")),
    store.said.join("\n"),
  );
  const held = store.all();
  store.disk.bytesMax = Infinity;
  for (let tick = 0; tick < 51; tick++) store.engine.tick();
  await store.time.run();
  assert(store.engine.counters.flushes > flushes);
  await store.powerCut();
  assertEquals(store.all(), held);
});

Deno.test("free segments that a full disk does not rename are used or removed later", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 8 * 1024 });
  const { disk } = store;
  for (let i = 0; i < 60; i++) await store.put(`k${i % 5}`, "x".repeat(900));
  const rename = disk.rename.bind(disk);
  let isFull = true;
  disk.rename = (from, to) =>
    isFull && from.startsWith("log-")
      ? Promise.reject(new DiskFullError("no room to rename a file"))
      : rename(from, to);
  for (let i = 0; i < 48; i++) {
    await store.apply(write("k", "y".repeat(900)));
    store.engine.tick();
  }
  await store.time.run();
  isFull = false;
  for (let i = 0; i < 200; i++) {
    store.engine.tick();
    await store.put("k", `${i}`.repeat(300));
  }
  // At most five free segments, four old ones, the current and the next one.
  assert(store.logs().length <= 11, `segments ${store.logs()}`);
  assertEquals(store.halts, []);
});

Deno.test("free segments of another size that a full disk does not remove are removed later", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 8 * 1024 });
  for (let i = 0; i < 60; i++) await store.put(`k${i % 5}`, "x".repeat(900));
  await store.close();
  const larger = new StoreUnderTest({ segmentBytes: 2 * SEGMENT_BYTES });
  const { disk } = larger;
  for (const name of store.disk.names()) (await disk.open(name)).write(store.disk.peek(name), 0);
  const old = larger.logs();
  assert(old.length > 0);
  const remove = disk.remove.bind(disk);
  disk.remove = (name) =>
    name.startsWith("log-") ? Promise.reject(new DiskFullError("no room to remove a file")) : remove(name);
  await larger.open();
  for (let i = 0; i < 10; i++) await larger.put(`k${i}`, "x".repeat(900));
  disk.remove = remove;
  for (let i = 0; i < 60; i++) await larger.put("k", `${i}`.repeat(400));
  assertEquals(larger.logs().filter((log) => old.includes(log)), []);
});

Deno.test("with room for a table but not for a segment, writes continue after the table has freed segments", async () => {
  const megabyte = 1024 * 1024;
  const store = await StoreUnderTest.opened({ segmentBytes: 1.25 * megabyte, memoryBytes: 60 * megabyte });
  const value = "x".repeat(50_000);
  for (let i = 0; store.logs().length < 3; i++) await store.put(`k${i % 8}`, value);
  store.disk.bytesMax = store.disk.usedBytes() + 1.1 * megabyte;
  while ((await store.apply(write("k", value)))?.kind === "applied");
  let tickCount = 0;
  for (; store.engine.isDiskFull; tickCount++) {
    assert(tickCount < 200, "the table was never written");
    store.engine.tick();
    // The next tick does not wait for the work of this one.
    await store.time.run(20);
  }
  await store.put("k", value);
});

Deno.test("a disk without room for a segment or a table is not filled again at each tick", async () => {
  const megabyte = 1024 * 1024;
  const store = await StoreUnderTest.opened({ segmentBytes: 1.25 * megabyte, memoryBytes: 60 * megabyte });
  const { disk } = store;
  disk.bytesMax = disk.usedBytes() + 2.35 * megabyte;
  const value = "x".repeat(50_000);
  for (let i = 0; (await store.apply(write(`k${i}`, value)))?.kind === "applied"; i++);
  const open = disk.open.bind(disk);
  let count = 0;
  disk.open = (name) => {
    if (name === "segment.tmp") count++;
    return open(name);
  };
  for (let tick = 0; tick < 200; tick++) {
    store.engine.tick();
    await store.time.run();
  }
  assert(store.engine.isDiskFull);
  assert(count > 5 && count < 15, `${count} attempts`);
  disk.bytesMax = Infinity;
  for (let tick = 0; tick < 50; tick++) store.engine.tick();
  await store.time.run();
  await store.put("k", value);
});

Deno.test("a write that waits for a segment is stored if free segments can make room for it", async () => {
  const megabyte = 1024 * 1024;
  const store = await StoreUnderTest.opened({ segmentBytes: 4 * megabyte, memoryBytes: 8 * megabyte });
  const { disk } = store;
  const value = "x".repeat(1.5 * megabyte);
  for (let i = 0; i < 12; i++) await store.put("k", value);
  const rename = disk.rename.bind(disk);
  disk.rename = (from, to) =>
    from.startsWith("log-")
      ? Promise.reject(new DiskFullError("no room to rename a file"))
      : rename(from, to);
  // Two writes fill a segment. Its successor is prepared during the first, and the third waits for it.
  const outcomes = Array.from({ length: 6 }, () => store.submit(write("k", value)));
  await store.time.run();
  assert(outcomes.every(({ result }) => result?.kind === "applied"));
});

Deno.test("a start without room for a segment serves reads and refuses writes until there is room", async () => {
  const store = await StoreUnderTest.opened();
  for (let i = 0; i < 4; i++) await store.put(`k${i}`, "x");
  await store.close();
  // The segment size changed: old segments cannot be recycled, and there is no room for a new one.
  const larger = new StoreUnderTest({ segmentBytes: 8 * SEGMENT_BYTES });
  for (const name of store.disk.names()) {
    (await larger.disk.open(name)).write(store.disk.peek(name), 0);
  }
  larger.disk.bytesMax = larger.disk.usedBytes() + 1000;
  await larger.open();
  assert(larger.engine.isDiskFull);
  assertEquals(larger.all().length, 4);
  assertEquals((await larger.apply(write("k9", "x")))?.kind, "disk_full");
  larger.engine.tick();
  assertEquals((await larger.apply(write("k9", "x")))?.kind, "disk_full");
  const { bytesMax } = larger.disk;
  await larger.powerCut();
  assertEquals(larger.all().length, 4, "nothing is lost when such a start ends");
  larger.disk.bytesMax = 100 * bytesMax;
  larger.engine.tick();
  await larger.time.run();
  await larger.put("k9", "x");
  await larger.powerCut();
  assertEquals(larger.all().length, 5);
});

Deno.test("a start without room for a table reports how much it needs, and changes nothing", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 1024 * 1024 });
  for (let i = 0; i < 20; i++) await store.put(`k${i}`, "x".repeat(300));
  const held = store.all();
  store.disk.powerCut();
  const roomBefore = store.disk.usedBytes();
  store.disk.bytesMax = roomBefore - 2 * SEGMENT_BYTES;
  const error = await store.time.finish(store.beginOpen()).catch((cause) => cause);
  assert(error instanceof DiskFullError, String(error));
  assert(/about \d+ bytes for a table of 20 keys; make room/.test(error.message), error.message);
  store.disk.bytesMax = Infinity;
  await store.powerCut();
  assertEquals(store.all(), held);
});

Deno.test("a start without room for the manifest removes a free segment", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 8 * 1024 });
  for (let i = 0; i < 60; i++) await store.put(`k${i % 5}`, "x".repeat(900));
  const held = store.all();
  await store.close();
  assert(store.logs().length > 1, "one segment is free");
  store.disk.bytesMax = store.disk.usedBytes();
  await store.open();
  assertEquals(store.all(), held);
  store.disk.bytesMax = Infinity;
  store.engine.tick();
  await store.time.run();
  await store.put("k", "y");
  await store.powerCut();
  assertEquals(store.all(), [["k", "y"], ...held]);
});

Deno.test("free segments are removed when a full disk has no room for the manifest of the next segment", async () => {
  for (let count = 30; count < 40; count++) {
    const store = await StoreUnderTest.opened();
    for (let i = 0; i < count; i++) await store.put(`k${i % 5}`, "x".repeat(900));
    store.disk.bytesMax = store.disk.usedBytes();
    while ((await store.apply(write("k", "x".repeat(100))))?.kind === "applied");
    const [, manifest = ""] = decodeText(store.disk.peek("manifest")).split("\n");
    const { segment } = JSON.parse(manifest);
    assertEquals(store.logs().filter((log) => log < segment), [], `${count} writes`);
  }
});

Deno.test("a full disk on which no file can be removed or renamed does not halt the engine", async () => {
  const store = await StoreUnderTest.opened();
  const { disk } = store;
  for (let i = 0; i < 26; i++) await store.put(`k${i % 5}`, "x".repeat(900));
  const held = { remove: disk.remove.bind(disk), rename: disk.rename.bind(disk) };
  disk.remove = disk.rename = () => Promise.reject(new DiskFullError("no room to change the directory"));
  for (let i = 0; i < 100; i++) {
    await store.apply(write("k", "y".repeat(900)));
    store.engine.tick();
  }
  assertEquals(store.halts, []);
  Object.assign(disk, held);
  for (let tick = 0; tick < 60; tick++) store.engine.tick();
  await store.time.run();
  for (let i = 0; i < 100; i++) await store.put("k", `${i}`.repeat(300));
  assert(store.logs().length <= 11, `segments ${store.logs()}`);
});
