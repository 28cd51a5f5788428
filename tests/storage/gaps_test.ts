/** Tests of scans past removed keys (`src/storage/gaps.ts`). @module */
import { assert, assertEquals } from "@std/assert";
import { type ByteString, decodeText } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import { endOf } from "../../src/placement/store_pages.ts";
import type { KeyRange, StoreReader, StoreSnapshot, StoreWrite } from "../../src/ports.ts";
import { readPageBackwards } from "../../src/storage/backwards.ts";
import type { Descending } from "../../src/storage/cursor.ts";
import { DELETED } from "../../src/storage/deleted.ts";
import { Gaps } from "../../src/storage/gaps.ts";
import { key, StoreUnderTest, write } from "./tested_store.ts";
import { sized } from "../harness/sized.ts";

const KEY_COUNT = 2000;

function nameOf(i: number): string {
  return `k${String(i).padStart(5, "0")}`;
}

Deno.test("the consumer of a queue does not read past all removed items each time", async () => {
  // The removed items stay in the memtable, and their old values do not fit into the cache.
  const megabyte = 1024 * 1024;
  const store = await StoreUnderTest.opened({ segmentBytes: megabyte, memoryBytes: 8 * megabyte });
  const { disk } = store;
  let readCount = 0;
  const open = disk.open.bind(disk);
  disk.open = async (name) => {
    const file = await open(name);
    const read = file.read.bind(file);
    file.read = (buffer, offset) => {
      readCount++;
      return read(buffer, offset);
    };
    return file;
  };
  for (const [count, value] of [[2 * KEY_COUNT, "x".repeat(1000)], [1.5 * KEY_COUNT, ""]] as const) {
    for (let i = 0; i < count; i += 100) {
      await store.apply(...Array.from({ length: 100 }, (_, j) => write(nameOf(i + j), value)));
    }
    if (value !== "") await store.close();
    if (value !== "") await store.open();
  }
  const first = (): string => {
    const { entries } = store.engine.reader.scan({
      begin: key("k"),
      end: key("l"),
      countMax: 1,
      bytesMax: 1000,
    });
    return entries[0]!.key;
  };
  first();
  readCount = 0;
  for (let i = 1.5 * KEY_COUNT; i < 1.5 * KEY_COUNT + 20; i++) {
    assertEquals(first(), nameOf(i));
    await store.put(nameOf(i), "");
  }
  assert(readCount < 200, `${readCount} reads for 20 items`);
});

/** A store whose tables have `count` jobs in each queue. Removed jobs stay in the memtable. */
async function withJobs(queues: readonly string[], count: number): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened({ segmentBytes: 1024 * 1024, memoryBytes: 64 * 1024 * 1024 });
  for (const queue of queues) {
    await store.apply(...numbers(0, count).map((i) => write(queue + nameOf(i), "x")));
  }
  await store.close();
  await store.open();
  return store;
}

function numbers(begin: number, end: number): number[] {
  return Array.from({ length: end - begin }, (_, i) => begin + i);
}

async function finish(store: StoreUnderTest, queue: string, jobs: readonly number[]): Promise<void> {
  await store.apply(...jobs.map((i) => write(queue + nameOf(i), "")));
}

/** The first jobs of a queue. The page ends early if the scan reads `passedMax` removed keys. */
function poll(store: StoreUnderTest, queue: string, countMax: number, passedMax = Infinity): number[] {
  const range = { begin: key(queue), end: key(`${queue}l`), countMax, bytesMax: 1e6, passedMax };
  return store.engine.reader.scan(range).entries.map((entry) => Number(entry.key.slice(-5)));
}

Deno.test("polls do not read the finished jobs behind stuck ones, while the queues advance", async () => {
  const queues = ["a/", "b/", "c/"];
  const stuck = [0, 700, 701, 1500];
  const store = await withJobs(queues, 3000);
  for (const queue of queues) {
    await finish(store, queue, numbers(0, 2000).filter((i) => !stuck.includes(i)));
    poll(store, queue, 5);
  }
  for (let first = 2000; first < 2900; first += 5) {
    for (const queue of queues) {
      assertEquals(poll(store, queue, 5, 50), [...stuck, first]);
      await finish(store, queue, numbers(first, first + 5));
    }
  }
  await finish(store, "a/", stuck);
  assertEquals(poll(store, "a/", 1, 50), [2900], "the gaps still serve when the stuck jobs are gone");
});

Deno.test("a job that is put back is found, and the next poll reads only the finished jobs near it", async () => {
  const store = await withJobs(["a/"], 5000);
  await finish(store, "a/", numbers(1, 4999));
  poll(store, "a/", 3);
  for (const job of [1, 2, 3, 4998, 2500, 257, 256, 1000, 999, 998]) {
    await store.put(`a/${nameOf(job)}`, "again");
    assertEquals(poll(store, "a/", 3, 600), [0, job, 4999]);
    await finish(store, "a/", [job]);
  }
});

Deno.test("a queue that advances for ever has few gaps, and all gaps stay within their memory", () => {
  const place = (i: number): ByteString => key(String(i).padStart(9, "0"));
  const roomy = new Gaps(Infinity);
  const tight = new Gaps(5000);
  for (let i = 0; i < 5000; i++) {
    roomy.add({ begin: place(i), end: place(i + 1) }, 256);
    tight.add({ begin: place(2 * i), end: place(2 * i + 1) }, 256);
    assert(roomy.bytes < 40_000, `${roomy.bytes} bytes for one queue`);
    assert(tight.bytes <= 5000, `${tight.bytes} bytes for many queues`);
  }
  assertEquals(roomy.skip(place(0)), place(5000));
});

Deno.test("gaps are not joined across a key with a value", () => {
  const gaps = new Gaps(Infinity);
  const isStuck = (i: number): boolean => i % 10 === 9;
  for (const i of numbers(0, 1000)) {
    if (!isStuck(i)) gaps.add({ begin: key(nameOf(i)), end: key(nameOf(i + 1)) }, 256);
  }
  for (let i = 0; i < 1000; i += 10) assertEquals(gaps.skip(key(nameOf(i))), nameOf(i + 9));
});

Deno.test("a key that gets a value is found, also where gaps were joined", () => {
  const gaps = new Gaps(Infinity);
  for (const i of numbers(0, 200)) gaps.add({ begin: key(nameOf(i)), end: key(nameOf(i + 1)) }, 256);
  for (const i of numbers(0, 200).toReversed()) {
    gaps.onSet(key(nameOf(i)));
    assertEquals(gaps.skip(key(nameOf(i))), nameOf(i));
  }
});

/** Polls queues in turns. Returns how many of them skip their removed items in the last round. */
function pollQueues(gaps: Gaps, queueCount: number): number {
  let skipCount = 0;
  for (let round = 0; round < 3; round++) {
    skipCount = 0;
    for (let i = 0; i < queueCount; i++) {
      const range = { begin: key(`${nameOf(i)}/`), end: key(`${nameOf(i)}/5`) };
      if (gaps.skip(range.begin) === range.end) skipCount++;
      else gaps.add(range, 1000);
    }
  }
  return skipCount;
}

Deno.test("each queue keeps its gap, and most do if the memory is a little too small", () => {
  assertEquals(pollQueues(new Gaps(100_000), 800), 800);
  const count = pollQueues(new Gaps(100_000), 1000);
  assert(count > 500 && count < 900, `${count} of 1000`);
});

Deno.test("overlapping gaps skip all of a new range, and never a value", () => {
  const random = new Random(1);
  const gaps = new Gaps(Infinity);
  const hasValue = Array.from({ length: 51 }, () => true);
  for (let step = 0; step < 3000; step++) {
    const begin = random.below(50);
    const end = begin + 1 + random.below(50 - begin);
    if (random.chance(700)) {
      hasValue[begin] = true;
      gaps.onSet(key(nameOf(begin)));
    } else {
      for (let i = begin; i < end; i++) hasValue[i] = false;
      gaps.add({ begin: key(nameOf(begin)), end: key(nameOf(end)) }, 1000);
      assert(gaps.skip(key(nameOf(begin))) >= nameOf(end), `step ${step}`);
    }
    const from = random.below(50);
    assert(
      gaps.skip(key(nameOf(from))) <= nameOf(hasValue.findIndex((has, i) => has && i >= from)),
      `step ${step}`,
    );
    const lastValue = hasValue.findLastIndex((has, i) => has && i < from);
    assert(lastValue < 0 || gaps.skipBack(key(nameOf(from))) > nameOf(lastValue), `step ${step}, backwards`);
  }
});

Deno.test("scans find all entries, whatever was removed and added again", async () => {
  for (let seed = 0; seed < sized(5, 30); seed++) {
    const random = new Random(seed);
    const store = await StoreUnderTest.opened({ seed, segmentBytes: 64 * 1024, memoryBytes: 128 * 1024 });
    const held = new Set<string>();
    for (let step = 0; step < 60; step++) {
      const begin = random.below(KEY_COUNT);
      const count = random.pick([1, 3, 300, 900]);
      const names = Array.from({ length: Math.min(count, KEY_COUNT - begin) }, (_, i) => nameOf(begin + i));
      const isRemoved = random.chance(600);
      await store.apply(...names.map((name) => write(name, isRemoved ? "" : "x")));
      for (const name of names) isRemoved ? held.delete(name) : held.add(name);
      if (random.chance(30)) await store.powerCut();
      for (let i = 0; i < 5; i++) {
        const from = nameOf(random.below(KEY_COUNT));
        const to = nameOf(random.below(KEY_COUNT + 1));
        const countMax = random.pick([1, 10, 5000]);
        const passedMax = random.pick([undefined, 1, 2, 400]);
        const expected = [...held].filter((name) => name >= from && name < to).sort();
        const range = { begin: key(from), end: key(to), countMax, bytesMax: 1e9, passedMax };
        const { entries, more, next } = store.engine.reader.scan(range);
        const found = entries.map((entry) => String(entry.key));
        assertEquals(found, expected.slice(0, found.length), `seed ${seed}, step ${step}`);
        const rest = expected.slice(found.length);
        if (!more) assertEquals(rest, []);
        else if (next === undefined) assert(found.length === countMax);
        else assert(rest.length === 0 || rest[0]! >= next, `seed ${seed}, step ${step}: ${next}`);
      }
    }
  }
});

type Model = ReadonlyMap<string, string>;

function readForwards(reader: StoreReader, { begin, end }: KeyRange, random: Random): StoreWrite[] {
  const limits = { countMax: random.pick([3, 5000]), bytesMax: 1e9, passedMax: random.pick([20, 300, 5000]) };
  const found: StoreWrite[] = [];
  while (begin < end) {
    const page = reader.scan({ begin, end, ...limits });
    found.push(...page.entries);
    begin = endOf(page, end);
  }
  return found;
}

/** Returns the entries in ascending order. */
function readBackwards(reader: StoreReader, { begin, end }: KeyRange, random: Random): StoreWrite[] {
  const limits = { countMax: random.pick([7, 5000]), bytesMax: random.pick([500, 1e9]) };
  const found: StoreWrite[] = [];
  for (;;) {
    const page = reader.scan({
      begin,
      end: found.at(-1)?.key ?? end,
      ...limits,
      isReverse: true,
      mayShare: true,
    });
    found.push(...page.entries);
    if (!page.more) return found.reverse();
  }
}

/** Reads a random range in pages of random sizes and in either direction, and compares it with the model. */
function compare(reader: StoreReader, model: Model, random: Random, message: string): void {
  const isSnapshot = "end" in reader;
  const first = random.pick([0, random.below(KEY_COUNT)]);
  const end = random.pick([KEY_COUNT, random.between(first, KEY_COUNT)]);
  const range: KeyRange = { begin: key(nameOf(first)), end: key(nameOf(end)) };
  const read = !isSnapshot && random.chance(500) ? readBackwards : readForwards;
  const found = read(reader, range, random).map((entry) => `${entry.key}=${decodeText(entry.value)}`);
  const names = numbers(first, end).map(nameOf).filter((name) => model.has(name));
  assertEquals(found.join(), names.map((name) => `${name}=${model.get(name)}`).join(), message);
}

/** Removes a long run of keys, fills one, or writes a few keys, which are likely to be in gaps. */
function drawWrites(random: Random, value: string): [name: string, value: string][] {
  const begin = random.below(KEY_COUNT);
  const run = numbers(begin, Math.min(KEY_COUNT, begin + random.pick([10, 400, 1200])));
  if (random.chance(350)) return run.map((i) => [nameOf(i), ""]);
  if (random.chance(150)) return run.map((i) => [nameOf(i), value]);
  return numbers(0, 4).map(() => [nameOf(random.below(KEY_COUNT)), value]);
}

Deno.test("scans and snapshots equal a Map, whenever keys are written into gaps", async () => {
  const seen = { compactions: 0, refusals: 0 };
  for (let seed = 0; seed < sized(2, 40); seed++) {
    const random = new Random(seed);
    const store = await StoreUnderTest.opened({ seed, segmentBytes: 64 * 1024, memoryBytes: 2048 * 1024 });
    const model = new Map(numbers(0, KEY_COUNT).map((i) => [nameOf(i), "first"]));
    await store.apply(...[...model].map(([name, value]) => write(name, value)));
    const { reader } = store.engine;
    let taken: { readonly snapshot: StoreSnapshot; readonly model: Model } | undefined;
    for (let step = 0; step < 50; step++) {
      const message = `seed ${seed}, step ${step}`;
      const writes = drawWrites(random, `v${step}`);
      if (random.chance(200)) store.disk.writableBytes = random.pick([0, 100]);
      const outcome = store.submit(...writes.map(([name, value]) => write(name, value)));
      // This scan remembers gaps around keys that are in the log, but not synced yet.
      compare(reader, model, random, `${message}, before the sync`);
      await store.time.run();
      if (outcome.result?.kind === "applied") {
        for (const [name, value] of writes) value === "" ? model.delete(name) : model.set(name, value);
      } else seen.refusals++;
      store.disk.writableBytes = Infinity;
      store.engine.tick();
      compare(reader, model, random, message);
      if (taken !== undefined) compare(taken.snapshot, taken.model, random, `${message}, snapshot`);
      if (random.chance(200)) {
        taken?.snapshot.end();
        taken = { snapshot: reader.snapshot(), model: new Map(model) };
      }
      // The compaction runs during the next step.
      if (random.chance(60)) store.engine.compact(() => {});
    }
    seen.compactions += store.engine.counters.compactions;
    assertEquals(store.halts, []);
  }
  assert(seen.compactions > 0 && seen.refusals > 0, JSON.stringify(seen));
});

Deno.test("a gap that ends at a removed key hides no longer key that begins with it", async () => {
  // A gap is recorded after every few removed keys, so one of these lengths ends it at the last one.
  for (const count of numbers(300, 308)) {
    const store = await withJobs(["a/"], count);
    await store.put(`a/${nameOf(count - 1)}/77777`, "x");
    await finish(store, "a/", numbers(0, count));
    for (const _ of ["records the gap", "uses it"]) assertEquals(poll(store, "a/", 5), [77777]);
  }
});

Deno.test("reverse scans find large values, and keys that begin with a removed one", async () => {
  const random = new Random(1);
  const store = await withJobs([""], 600);
  const model = [0, 7, 8, 300, 301, 599].map((i) => write(`${nameOf(i)}\0`, "x".repeat(i % 2 ? 20_000 : 1)));
  await store.apply(...model);
  await store.close();
  await store.open();
  await finish(store, "", numbers(0, 600));
  const outline = (entry: StoreWrite): string => `${entry.key} ${entry.value.length}`;
  for (const end of [key("l"), ...model.map((entry) => entry.key)]) {
    for (const read of [readBackwards, readForwards]) {
      const found = read(store.engine.reader, { begin: key("k"), end }, random);
      assertEquals(found.map(outline), model.filter((entry) => entry.key < end).map(outline));
    }
  }
});

Deno.test("the consumer of a stack reads few removed items each time, and leaves few gaps", () => {
  const count = 90_000;
  const gaps = new Gaps(Infinity);
  let top = 1000;
  let readCount = 0;
  function* itemsBefore(end: ByteString): Descending {
    for (let i = Number(end.slice(1)) - 1; i >= 0; i--) {
      readCount++;
      yield { key: key(nameOf(i)), value: i > top ? DELETED : Uint8Array.of(1) };
    }
  }
  const range = { begin: key("k"), end: key(nameOf(count)), countMax: 1, bytesMax: 1e6, mayShare: true };
  const peek = (): string => readPageBackwards((end) => [itemsBefore(end)], range, gaps).entries[0]!.key;
  peek();
  assert(gaps.bytes < 30_000, `${gaps.bytes} bytes for one stack`);
  for (; top > 400; top--) {
    readCount = 0;
    assertEquals(peek(), nameOf(top));
    assert(readCount < 20, `${readCount} items were read for one`);
  }
});
