/** Tests of checkpoints, and of power cuts while files are replaced. @module */
import { assert, assertEquals } from "@std/assert";
import { type ByteString, equalBytes } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import { SimDisk } from "../../src/sim/world/sim_disk.ts";
import { type CheckpointHandlers, readCheckpoint } from "../../src/storage/recovery/checkpoint.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { writeCheckpoint, writeDirectory } from "./format_1.ts";
import { appendMerge, deriveOneEntry, StoreUnderTest, write } from "./tested_store.ts";

function each(onEntry: CheckpointHandlers["onEntry"]): CheckpointHandlers {
  return { onEntry, onPart: () => undefined };
}

Deno.test("A checkpoint whose last entry exactly fills a frame is read back completely", async () => {
  // An empty frame after the last full one would be read as the trailer.
  for (const count of [1, 2, 3, 64]) {
    const disk = new SimDisk({ random: new Random(1), after: (_delayMs, run) => queueMicrotask(run) });
    const keys = Array.from({ length: count }, (_, index) => String.fromCharCode(index) as ByteString);
    const values = keys.map(() => new Uint8Array(64 * 1024 / Math.min(count, 4)));
    await writeCheckpoint(disk, 1, keys.map((key, index) => ({ key, value: values[index]! })));
    const found: ByteString[] = [];
    await readCheckpoint(disk, 1, each((key) => found.push(key)));
    assertEquals(found, keys);
  }
});

Deno.test("A checkpoint is read in parts, so that a start needs no memory for the whole file", async () => {
  const disk = new SimDisk({ random: new Random(1), after: (_delayMs, run) => queueMicrotask(run) });
  const sizes = [10, 5_000_000, 0, ...Array.from({ length: 200 }, () => 60_000), 1_500_000, 1];
  const keys = sizes.map((_, index) => `k${index}` as ByteString);
  const values = sizes.map((size, index) => new Uint8Array(size).fill(index));
  await writeCheckpoint(disk, 1, keys.map((key, index) => ({ key, value: values[index]! })));
  let readBytesMax = 0;
  const open = disk.open.bind(disk);
  disk.open = async (name) => {
    const file = await open(name);
    const read = file.read.bind(file);
    file.read = (buffer, offset) => {
      readBytesMax = Math.max(readBytesMax, buffer.length);
      return read(buffer, offset);
    };
    return file;
  };
  const found: [ByteString, Uint8Array][] = [];
  await readCheckpoint(disk, 1, each((key, value) => found.push([key, value])));
  assertEquals(found.map(([key]) => key), keys);
  assert(found.every(([, value], index) => equalBytes(value, values[index]!)));
  assert(readBytesMax <= 8 * 1024 * 1024, `${readBytesMax} bytes in one read of 18,500,011`);
});

Deno.test("a power cut at any moment of rolls, tables and compactions loses no acknowledged write", async () => {
  let moments = 0;
  let isOver = false;
  for (let moment = 0; !isOver; moment++) {
    const store = await StoreUnderTest.opened({ seed: moment, merge: appendMerge, segmentBytes: 1024 });
    const outcomes = [];
    for (let i = 0; i < 90; i++) outcomes.push(store.submit(write(`k${i}`, String(i).repeat(60))));
    isOver = await store.time.run(moment) < moment;
    moments++;
    const acknowledged = outcomes.filter(({ result }) => result?.kind === "applied").length;
    await store.powerCut();
    const { tables } = JSON.parse(new TextDecoder().decode(store.disk.peek("manifest")).split("\n")[1]!);
    const named = tables.flat().map((table: number) => `table-${table}`).sort();
    const left = store.disk.names().filter((name) => name.startsWith("table-") || name.endsWith(".tmp"));
    assertEquals(left, named, `moment ${moment}`);
    const held = new Map(store.all());
    assert(held.size >= acknowledged, `moment ${moment}: ${held.size} held, ${acknowledged} acknowledged`);
    for (let i = 0; i < held.size; i++) {
      assertEquals(held.get(`k${i}`), String(i).repeat(60), `moment ${moment}`);
    }
  }
  assert(moments > 50, `${moments} moments`);
});

Deno.test("a directory without its manifest is corrupt, not empty, even if all writes are in tables", async () => {
  const store = await StoreUnderTest.opened();
  await store.put("k", "v");
  await store.close();
  await store.open();
  await store.close();
  await store.disk.remove("manifest");
  const error = await store.time.finish(store.beginOpen().catch((cause: unknown) => cause));
  assert(error instanceof CorruptionError && error.file === "manifest", String(error));
});

Deno.test("a crash at any moment of the first start does not prevent the next one, also with derived data", async () => {
  // Derived data in a checkpoint without a manifest must not look like writes.
  let isOpen = false;
  for (let moment = 0; !isOpen; moment++) {
    for (const end of ["kill", "powerCut"] as const) {
      const store = new StoreUnderTest({ seed: moment, derive: deriveOneEntry });
      const opening = store.beginOpen().then(() => isOpen = true);
      await store.time.run(moment);
      store.disk[end]();
      await store.open();
      await store.put("k", "v");
      assertEquals(store.all(), [["k", "v"]], `moment ${moment}`);
      void opening;
    }
  }
});

Deno.test("a power cut at any moment of a start loses nothing", async () => {
  let isOpen = false;
  for (let moment = 0; !isOpen; moment++) {
    const store = await StoreUnderTest.opened({ seed: moment, merge: appendMerge });
    for (let i = 0; i < 12; i++) await store.put(`k${i % 5}`, String(i));
    const held = store.all();
    store.disk.powerCut();
    const opening = store.beginOpen().then(() => isOpen = true);
    await store.time.run(moment);
    await store.powerCut();
    assertEquals(store.all(), held, `moment ${moment}`);
    void opening;
  }
});

Deno.test("a checkpoint that ends early, or lacks an entry, is corruption", async () => {
  const store = new StoreUnderTest();
  const content = { entries: [write("a", "x"), write("b", "x")], commits: [], segmentBytes: 4096 };
  await store.time.finish(writeDirectory(store.disk, content));
  const name = store.disk.names().find((each) => each.startsWith("checkpoint-"))!;
  const { length } = store.disk.peek(name);
  assert(length > 0);
  for (let bytes = 0; bytes < length; bytes += 3) {
    const copy = new StoreUnderTest();
    for (const each of store.disk.names()) (await copy.disk.open(each)).write(store.disk.peek(each), 0);
    copy.disk.truncate(name, bytes);
    const error = await copy.time.finish(copy.beginOpen()).catch((cause) => cause);
    assert(error instanceof CorruptionError && error.file === name, `cut at ${bytes}: ${error}`);
  }
});
