/** Tests of the removal of ranges (`src/storage/hidden_ranges.ts`). @module */
import { assert, assertEquals, assertFalse } from "@std/assert";
import { type ByteString, decodeText, encodeText } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import type { CompactResult, KeyRange, KeySnapshot, StoreReader, StoreSnapshot } from "../../src/ports.ts";
import { readStore } from "../../src/storage/recovery/inspection.ts";
import { sized } from "../harness/sized.ts";
import { key, replaceMerge, type SetUp, StoreUnderTest, write } from "./tested_store.ts";

const OWNER = "owner";
const KIB = 1024;
const SIZES: SetUp = { segmentBytes: 64 * KIB, memoryBytes: 600 * KIB };
const EVERYTHING = { begin: key(""), end: key("\x7f"), countMax: Infinity, bytesMax: Infinity };

function nameOf(index: number): string {
  return `k${String(index).padStart(6, "0")}`;
}

function removeRange(store: StoreUnderTest, begin: number, end: number): void {
  store.engine.reader.beforeFreeze(OWNER, () => {});
  store.engine.reader.removeRange({ begin: key(nameOf(begin)), end: key(nameOf(end)) });
}

async function flush(store: StoreUnderTest): Promise<void> {
  while (!store.engine.reader.ensureFlushed(OWNER)) {
    store.engine.tick();
    await store.time.run();
  }
}

function compact(store: StoreUnderTest): Promise<CompactResult> {
  return store.time.finish(new Promise((done) => store.engine.compact(done)));
}

/** A store whose keys are all in tables. */
async function filled(count: number, valueBytes: number, setUp: SetUp = {}): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened({ ...SIZES, ...setUp });
  for (let first = 0; first < count; first += 50) {
    await store.apply(
      ...Array.from({ length: 50 }, (_, i) => write(nameOf(first + i), "v".repeat(valueBytes))),
    );
  }
  await compact(store);
  return store;
}

function manifestOf(store: StoreUnderTest): string {
  return decodeText(store.disk.peek("manifest"));
}

function tableBytes(store: StoreUnderTest): number {
  return store.engine.size.levels.reduce((sum, { bytes }) => sum + bytes, 0);
}

function textsOf(reader: StoreReader, range = {}): [string, string][] {
  return reader.scan({ ...EVERYTHING, ...range }).entries.map(({ key, value }) => [key, decodeText(value)]);
}

/** Like `assertEquals`, but much faster for equal lists. */
function assertSame(actual: readonly string[][], expected: readonly string[][], message: string): void {
  if (actual.join() !== expected.join()) assertEquals(actual, expected, message);
}

/** A write: sets or removes one key, or removes the keys from `begin` up to `end`. */
type Command = { name: string; value: string | undefined; isLogged?: true } | { begin: string; end: string };

function stateAfter(commands: readonly Command[]): [string, string][] {
  const state = new Map<string, string>();
  for (const command of commands) {
    if ("begin" in command) {
      for (const name of state.keys()) if (name >= command.begin && name < command.end) state.delete(name);
    } else if (command.value === undefined) state.delete(command.name);
    else state.set(command.name, command.value);
  }
  return [...state].sort(([a], [b]) => a < b ? -1 : 1);
}

/**
 * Plays the owner of a log of commands, which stores its position with each flush. After any crash, the store must have
 * exactly the state at the stored position, with all later logged writes. Returns how often the manifest had hidden ranges.
 */
async function check(seed: number): Promise<number> {
  const random = new Random(seed);
  const memoryBytes = random.pick([2 * KIB, 16 * KIB, 128 * KIB]);
  const keyCount = random.pick([20, 200]);
  const store = await StoreUnderTest.opened({ seed, memoryBytes });
  const commands: Command[] = [];
  const snapshots: { snapshot: StoreSnapshot; expected: [string, string][] }[] = [];
  const keySnapshots: { snapshot: KeySnapshot; range: KeyRange; expected: string[] }[] = [];
  const position = key("\x7fposition");
  let flushedCount = 0;
  let hiddenCount = 0;
  const drawName = (): string => nameOf(random.below(keyCount));
  const run = (command: Command): void => {
    const { reader } = store.engine;
    reader.beforeFreeze(OWNER, () => reader.replace(position, encodeText(String(commands.length))));
    commands.push(command);
    if ("begin" in command) reader.removeRange({ begin: key(command.begin), end: key(command.end) });
    else {
      reader.replace(key(command.name), command.value === undefined ? undefined : encodeText(command.value));
    }
  };
  for (let step = 0; step < 150; step++) {
    const where = `seed ${seed} step ${step}`;
    const roll = random.below(100);
    if (roll < 8) {
      const command = { name: drawName(), value: `logged ${step}`, isLogged: true } as const;
      const answered = Promise.withResolvers<void>();
      store.engine.apply([write(command.name, command.value)], ({ kind }) => {
        if (kind === "applied") commands.push(command);
        answered.resolve();
      });
      store.engine.flush();
      await store.time.finish(answered.promise);
    } else if (roll < 35) {
      for (let count = random.pick([1, 5, 30]); count > 0; count--) {
        const value = random.chance(100) ? undefined : `${step}.`.repeat(random.pick([1, 1, 20, 100]));
        run({ name: drawName(), value });
      }
    } else if (roll < 50) {
      const begin = random.below(keyCount);
      const range = {
        begin: key(nameOf(begin)),
        end: key(nameOf(begin + random.below(random.pick([3, 20, keyCount])))),
      };
      if (range.begin < range.end && step % 2 === 0) {
        const expected = stateAfter(commands).map(([name]) => name).filter((name) =>
          name >= range.begin && name < range.end
        );
        keySnapshots.push({ snapshot: store.engine.reader.snapshotKeys(range), range, expected });
        if (keySnapshots.length > 3) keySnapshots.shift()!.snapshot.end();
      }
      run(range);
    } else if (roll < 65) await store.time.run(random.below(30));
    else if (roll < 70) await store.time.run();
    else if (roll < 75) store.engine.compact(() => {});
    else if (roll < 80) {
      if (store.engine.reader.ensureFlushed(OWNER)) {
        flushedCount = commands.findLastIndex((each) => !("isLogged" in each)) + 1;
      }
    } else if (roll < 83) {
      store.disk.bytesMax = store.disk.usedBytes() + random.below(16 * KIB);
      // Let the store notice, so that it divides its compactions.
      for (let i = 0; i < 5; i++) store.engine.tick();
    } else if (roll < 88) {
      store.disk.bytesMax = Infinity;
      for (let i = 0; i < 60; i++) store.engine.tick();
    } else if (roll < 95) {
      snapshots.push({ snapshot: store.engine.reader.snapshot(), expected: stateAfter(commands) });
      if (snapshots.length > 2) snapshots.shift()!.snapshot.end();
    } else {
      store.disk.bytesMax = Infinity;
      snapshots.length = keySnapshots.length = 0;
      await store.powerCut();
      const count = Number(store.get(position) ?? 0);
      assert(count >= flushedCount, `${where}: a flushed command is lost`);
      commands.push(...commands.splice(count).filter((command) => "isLogged" in command));
    }
    store.engine.flush();
    await store.time.run(random.below(4));
    for (const { snapshot, range, expected } of keySnapshots) {
      const middle = expected[step % expected.length] ?? range.begin;
      const parts = [{ ...range, end: key(middle) }, { ...range, begin: key(middle) }];
      const found = parts.flatMap((part) =>
        snapshot.scan({ ...EVERYTHING, ...part }).entries.map(({ key }) => key)
      );
      assertSame([found], [expected], `${where}: the keys of a range`);
    }
    const { reader } = store.engine;
    const expected = stateAfter(commands);
    const bound = drawName();
    assertSame(textsOf(reader), expected, where);
    const descending = textsOf(reader, { end: bound, isReverse: true, mayShare: true });
    assertSame(descending.reverse(), expected.filter(([name]) => name < bound), where);
    for (const each of [{ snapshot: reader, expected }, ...snapshots]) {
      const later = each.expected.filter(([name]) => name >= bound);
      assertSame(textsOf(each.snapshot, { begin: bound }), later, where);
      const values = new Map(each.expected);
      for (const name of Array.from({ length: 10 }, drawName)) {
        const value = each.snapshot.get(key(name));
        assertEquals(value && decodeText(value), values.get(name), `${where}: ${name}`);
      }
    }
    assertEquals(store.halts, [], where);
    if (manifestOf(store).startsWith("quartet manifest 5")) hiddenCount++;
  }
  return hiddenCount;
}

const HISTORIES = Number(Deno.env.get("HISTORIES") ?? sized(15, 200));

Deno.test("A store with range removals equals a map, also in snapshots, on a full disk and after crashes", async () => {
  let hiddenCount = 0;
  for (let seed = 0; seed < HISTORIES; seed++) hiddenCount += await check(seed);
  assert(hiddenCount > 10 * HISTORIES, `${hiddenCount} steps with hidden ranges`);
});

Deno.test("A removal reaches the disk only with its flush, and only hidden ranges need the new format", async () => {
  const store = await filled(1000, 100);
  removeRange(store, 100, 150);
  await store.put("other", "logged");
  assertEquals(store.engine.reader.explain!(key(nameOf(100))), ["the memtable: in a deleted range"]);
  assertFalse(store.engine.reader.ensureFlushed(OWNER));
  await store.powerCut();
  assertEquals(store.all().length, 1001);
  assert(manifestOf(store).startsWith("quartet manifest 4"));

  removeRange(store, 100, 150);
  await flush(store);
  await store.powerCut();
  assertEquals(store.all().length, 951);
  assert(manifestOf(store).startsWith("quartet manifest 5"));
  const inspected = await store.time.finish(readStore(store.disk, replaceMerge));
  assertEquals(textsOf(inspected), store.all());

  await compact(store);
  assertEquals(store.all().length, 951);
  assert(manifestOf(store).startsWith("quartet manifest 4"));
});

Deno.test("The space of a large range comes back at once, and wholly hidden tables are not rewritten", async () => {
  const store = await filled(2000, 1000);
  const before = { bytes: tableBytes(store), compactedBytes: store.engine.counters.compactedBytes };
  store.disk.bytesMax = store.disk.usedBytes() + 64 * KIB;
  removeRange(store, 10, 1990);
  store.engine.flush();
  await store.time.run();
  assertEquals(store.all().length, 20);
  assert(tableBytes(store) < before.bytes / 50, `${tableBytes(store)} bytes are left`);
  assert(store.engine.counters.compactedBytes - before.compactedBytes < 30 * KIB);
});

Deno.test("Many small removals keep the manifest small, and neighbours become one hidden range", async () => {
  for (const stride of [10, 11]) {
    const store = await filled(10_000, 1);
    const snapshot = store.engine.reader.snapshot();
    for (let first = 0; first < 10_000; first += stride) {
      store.engine.reader.beforeFreeze(OWNER, () => {});
      const end = `${nameOf(first + 9)}\0` as ByteString;
      store.engine.reader.removeRange({ begin: key(nameOf(first)), end });
      if (first % (100 * stride) === 0) await flush(store);
      assert(manifestOf(store).length < 2 * KIB, manifestOf(store));
    }
    assertEquals(store.all().length, stride === 10 ? 0 : 909);
    assertEquals(textsOf(snapshot).length, 10_000);
  }
});

Deno.test("Mending a table brings back no hidden key, and damage among hidden keys loses nothing", async () => {
  const damaged: string[] = [];
  const store = await filled(500, 100, { damaged, memoryBytes: 1024 * KIB });
  removeRange(store, 0, 150);
  await flush(store);
  await store.close();
  const [name] = Object.keys(JSON.parse(manifestOf(store).split("\n")[1]!).hidden);
  store.disk.flipBit(name!, 100, 1);
  damaged.push(name!);
  await store.open();
  assertEquals(store.all().map(([name]) => name), Array.from({ length: 350 }, (_, i) => nameOf(150 + i)));
});

Deno.test("A snapshot of keys keeps the tables of its range until it ends, and reads no large value", async () => {
  const store = await filled(100, 20 * KIB, { segmentBytes: 2048 * KIB });
  const range = { begin: key(nameOf(0)), end: key(nameOf(100)) };
  const snapshot = store.engine.reader.snapshotKeys(range);
  const usedBytes = store.disk.usedBytes();
  removeRange(store, 0, 100);
  await compact(store);
  assertEquals(snapshot.scan({ ...range, countMax: 1000, bytesMax: 10 * KIB }).entries.length, 100);
  snapshot.end();
  store.engine.tick();
  await store.time.run();
  assert(store.disk.usedBytes() < usedBytes - 1900 * KIB, "the space is free");
});
