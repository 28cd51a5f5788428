/** Tests of scans past removed keys (`src/storage/gaps.ts`). @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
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
