/** Properties of `src/storage/memtable.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { type ByteString, decodeText, encodeText } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import { Entries } from "../../src/storage/entries.ts";
import { DELETED } from "../../src/storage/deleted.ts";
import { Memtable } from "../../src/storage/memtable.ts";
import { replaceMerge } from "./tested_store.ts";

const IS_NEW = true;

function drawKey(random: Random, lengthMax: number): ByteString {
  let key = "";
  for (let length = random.below(lengthMax); length >= 0; length--) {
    key += String.fromCharCode(random.pick([0, 1, 127, 128, 255]));
  }
  return key as ByteString;
}

/** Applies the same random operations to entries in memory and to a map that is sorted on every scan. */
function check(seed: number): void {
  const random = new Random(seed);
  const entries = new Entries({ merge: replaceMerge, memoryBytes: 1e9 });
  const model = new Map<ByteString, Uint8Array>();
  // Either few keys that are added and removed often, or so many that most are new.
  const [lengthMax, stepCount] = random.pick([[3, 300], [7, 1000]]);
  for (let step = 0; step < stepCount; step++) {
    const key = drawKey(random, lengthMax);
    const roll = random.below(10);
    if (roll < 4) {
      const value = encodeText("v".repeat(random.below(9)));
      entries.put(key, value);
      model.set(key, value);
    } else if (roll < 7) {
      // Most random keys are absent, so half of the time existing keys are removed, one or all of them.
      const there = random.chance(500) ? [key] : [...model.keys()].slice(0, random.pick([1, 1, 1, 1000]));
      for (const gone of there) {
        entries.put(gone, undefined);
        model.delete(gone);
      }
    } else if (roll < 8) assertEquals(entries.get(key), model.get(key), `seed ${seed}`);
    else {
      const range = {
        begin: key,
        end: drawKey(random, lengthMax),
        countMax: random.below(8),
        bytesMax: random.below(40),
      };
      assertEquals(entries.scan(range), dumbScan(model, range), `seed ${seed}`);
    }
  }
  const fresh = new Memtable();
  for (const [key, value] of model) fresh.set(key, value, IS_NEW);
  assertEquals(entries.memtableBytes, fresh.bytes, `seed ${seed}`);
}

function dumbScan(
  model: ReadonlyMap<ByteString, Uint8Array>,
  { begin, end, countMax, bytesMax }: {
    readonly begin: ByteString;
    readonly end: ByteString;
    readonly countMax: number;
    readonly bytesMax: number;
  },
): unknown {
  const all = [...model].filter(([key]) => key >= begin && key < end).sort(([a], [b]) => a < b ? -1 : 1);
  const entries = [];
  let bytes = 0;
  for (const [key, value] of all) {
    bytes += key.length + value.length;
    if (entries.length >= countMax || (entries.length > 0 && bytes > bytesMax)) {
      return { entries, more: true };
    }
    entries.push({ key, value });
  }
  return { entries, more: false };
}

Deno.test("Entries in memory equal a map that is sorted on every scan", () => {
  for (let seed = 0; seed < 60; seed++) check(seed);
});

Deno.test("A memtable equals a map while it repacks, and no value that it has handed out changes", () => {
  const random = new Random(1);
  const memtable = new Memtable();
  const model = new Map<ByteString, string | undefined>();
  const handedOut: [Uint8Array, string | undefined][] = [];
  const textOf = (value: Uint8Array) => value === DELETED ? undefined : decodeText(value);
  for (let step = 0; step < 8000; step++) {
    const key = `${"k".repeat(random.pick([1, 300]))}${random.below(300)}` as ByteString;
    const old = memtable.get(key);
    assert((old !== undefined) === model.has(key), `step ${step}`);
    if (old !== undefined) handedOut.push([old, model.get(key)]);
    if (random.chance(200)) {
      memtable.drop(key);
      model.delete(key);
      continue;
    }
    const text = random.chance(100) ? undefined : "".padEnd(random.pick([0, 9, 256, 257]), `${step}.`);
    memtable.set(key, text === undefined ? DELETED : encodeText(text), !IS_NEW);
    model.set(key, text);
  }
  assert(handedOut.every(([value, text]) => textOf(value) === text));
  assert(handedOut.every(([value]) => value.buffer.byteLength <= 32 * 1024));
  const descending = [...memtable.before("l" as ByteString)].map(({ key, value }) => [key, textOf(value)]);
  assertEquals(descending, [...model].sort(([a], [b]) => a < b ? 1 : -1));
});

Deno.test("A memtable keeps many keys in order, and finds the position of any key", () => {
  const random = new Random(1);
  const memtable = new Memtable();
  let model: ByteString[] = [];
  const draw = () =>
    random.pick(["", "a", "a\0\0\0\0\0", "a\xff/long/prefix"]) + drawKey(random, 7) as ByteString;
  for (let round = 0; round < 12; round++) {
    const added = Array.from({ length: 150 }, draw);
    if (random.chance(500)) added.sort();
    for (const key of added) memtable.set(key, DELETED, IS_NEW);
    const [begin, end] = [draw(), draw()].sort() as [ByteString, ByteString];
    if (round % 4 === 3) memtable.dropRange({ begin, end });
    const isDropped = (key: ByteString): boolean => round % 4 === 3 && key >= begin && key < end;
    model = [...new Set([...model, ...added])].filter((key) => !isDropped(key)).sort();
    for (const key of [begin, end, ...added.slice(0, 20)]) {
      assertEquals(memtable.from(key).key, model.find((other) => other >= key), `round ${round}`);
    }
    for (const key of model.splice(random.below(model.length), 20)) memtable.drop(key);
    const descending = Array.from(memtable.before("\xff".repeat(9) as ByteString), ({ key }) => key);
    assert(descending.reverse().join() === model.join(), `round ${round}`);
  }
});

Deno.test("A hot key and short-lived keys do not fill a memtable", () => {
  const memtable = new Memtable();
  const value = new Uint8Array(200);
  memtable.set("hot" as ByteString, value, IS_NEW);
  const { bytes } = memtable;
  for (let i = 0; i < 5000; i++) {
    memtable.set("hot" as ByteString, value, IS_NEW);
    memtable.set(`brief${i}` as ByteString, value, IS_NEW);
    memtable.drop(`brief${i}` as ByteString);
    assert(memtable.bytes === bytes, `${memtable.bytes} bytes after ${i} rounds`);
  }
});
