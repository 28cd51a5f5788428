/** Tests of how the engine keeps a reserve on its disk, and gives space back. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import type { CompactResult } from "../../src/ports.ts";
import { type SetUp, StoreUnderTest, write } from "./tested_store.ts";

const KIB = 1024;
const VALUE = "x".repeat(2000);
/** With these sizes, deleting everything is too little to start an ordinary compaction. */
const SIZES: SetUp = { segmentBytes: 16 * KIB, memoryBytes: 600 * KIB };
/** The current, the next and a free segment, and some small files. */
const EMPTY_BYTES = 3 * 16 * KIB + 2 * KIB;
/** Enough ticks for the store to notice that it is idle. */
const IDLE_TICKS = 310;

async function tick(store: StoreUnderTest, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    store.engine.tick();
    await store.time.run();
  }
}

async function filled(count: number): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened(SIZES);
  for (let i = 0; i < count; i++) await store.put(`k${i * 7 % count}`, VALUE);
  return store;
}

async function compact(store: StoreUnderTest): Promise<CompactResult> {
  const result = Promise.withResolvers<CompactResult>();
  store.engine.compact(result.resolve);
  return await store.time.finish(result.promise);
}

/** Adds random keys for as long as there is spare room, as a replica does. Returns the keys. */
async function fill(store: StoreUnderTest, random: Random): Promise<string[]> {
  const keys: string[] = [];
  await tick(store, 5);
  while (store.engine.space.spareBytes > 0) {
    keys.push(`k${random.uint32()}`);
    await store.put(keys.at(-1)!, VALUE);
    store.engine.tick();
  }
  return keys;
}

Deno.test("an idle store gives back the space of removed values, also after a restart", async () => {
  for (const isRestarted of [false, true]) {
    const store = await filled(200);
    for (let i = 0; i < 200; i++) await store.put(`k${i}`, "");
    if (isRestarted) await store.powerCut();
    assert(store.disk.usedBytes() > 200 * KIB);
    await tick(store, IDLE_TICKS);
    assert(store.disk.usedBytes() <= EMPTY_BYTES, `${store.disk.usedBytes()} bytes`);
    await store.powerCut();
    assertEquals(store.all(), []);
  }
});

Deno.test("an idle store leaves tables with little garbage alone, and compact rewrites them", async () => {
  const store = await filled(200);
  await compact(store);
  for (let i = 0; i < 200; i += 20) await store.put(`k${i}`, "");
  await store.powerCut();
  await tick(store, IDLE_TICKS);
  assertEquals(store.engine.counters.compactions, 0);
  const { beforeBytes, afterBytes, isComplete } = await compact(store);
  assert(isComplete && beforeBytes - afterBytes >= 10 * VALUE.length, `${beforeBytes}, then ${afterBytes}`);
  assert(Math.abs(store.disk.usedBytes() - afterBytes) < KIB);
  assertEquals(store.all().length, 190);
  const { compactedBytes } = store.engine.counters;
  await compact(store);
  assertEquals(store.engine.counters.compactedBytes, compactedBytes, "no garbage is left");
});

Deno.test("compact ends while writes continue", async () => {
  const store = await filled(100);
  let isDone = false;
  store.engine.compact(() => isDone = true);
  for (let i = 0; !isDone; i++) {
    assert(i < 500, "compact never ends");
    store.submit(write(`k${i % 100}`, VALUE));
    await store.time.run(3);
  }
});

Deno.test("compact without any free space says so, and loses nothing", async () => {
  const store = await filled(200);
  await compact(store);
  for (let i = 0; i < 200; i += 2) await store.put(`k${i}`, "");
  store.disk.bytesMax = 0;
  let result: CompactResult | undefined;
  store.engine.compact((found) => result = found);
  await tick(store, 500);
  assertEquals([result?.isComplete, store.all().length, store.halts], [false, 100, []]);
  store.disk.bytesMax = Infinity;
  await tick(store, 50);
  assert((await compact(store)).isComplete);
});

Deno.test("a store that stops at its reserve starts after a power cut, and refills the space of removed keys", async () => {
  const diskBytes = 1024 * KIB;
  const store = await StoreUnderTest.opened(SIZES);
  const random = new Random(1);
  store.disk.bytesMax = diskBytes;
  const keys = await fill(store, random);
  const fullCount = keys.length;
  assert(fullCount * VALUE.length > 0.65 * diskBytes, `only ${fullCount} values fit`);
  // Each round removes a few keys from every table, so no table can simply be dropped.
  for (let round = 0; round < 12; round++) {
    if (round % 3 === 0) await store.powerCut();
    for (let i = 0; i < 40; i++) await store.put(keys.splice(random.below(keys.length), 1)[0]!, "");
    await tick(store, 30);
    keys.push(...await fill(store, random));
    assert(keys.length > 0.9 * fullCount, `round ${round}: ${keys.length} of ${fullCount} values fit`);
  }
  assertEquals(store.all().map(([key]) => key), keys.sort());
  assert(store.engine.size.levels[0]!.tables <= 8, "compactions continue");
  assertEquals(store.said.filter((line) => /disk is (too )?full/.test(line)), []);
});
