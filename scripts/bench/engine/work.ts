/** The workloads that are used to compare storage engines. @module */
import { type ByteString, byteString, encodeShortText } from "../../../src/base/bytes.ts";
import type { StoreWrite } from "../../../src/ports.ts";
import type { BenchStore } from "./store.ts";

/** The number of entries in a write batch, and the number of batches in flight. */
const FILL = { size: 1000, atOnce: 2, isDurable: false };
const DURABLE_FILL = { size: 100, atOnce: 1, isDurable: true };
/** The durable fill writes only one in this many entries, because durable writes are slower. */
const DURABLE_SHARE = 5;
/** The maximum number of measured gets in a run. */
const GETS_MAX = 200_000;
/** The maximum number of distinct keys that the "hot gets" workload reads. */
const HOT_KEYS = 10_000;
/**
 * The maximum number of entries in a scan, and the number of scans in flight. Why: with two scans in flight,
 * LevelDB reads the entries of one scan while JavaScript handles those of the other.
 */
const SCAN = { size: 100, atOnce: 2 };
/**
 * Only one in this many gets is timed. Why: reading the clock for every get would take a large share of the
 * time.
 */
const TIMED_EVERY = 16;
const KEY_BYTES = 16;

/** The result of one run. */
export interface Sample {
  /** The number of entries, gets or scans per second. */
  readonly perSecond: number;
  /** The p99 latency of a write batch, a get or a scan. */
  readonly p99Us: number;
}

/** A workload. */
export interface Work {
  readonly name: string;
  /** Whether the workload begins with an empty store. */
  readonly isFill: boolean;
  run(store: BenchStore, data: TestData): Promise<Sample>;
}

/**
 * The entries that the workloads write and read. Each run gets new key strings, just as a replica decodes new
 * strings from each message.
 *
 * Why: V8 compares a string with itself faster than with an equal copy.
 */
export class TestData {
  readonly #values: readonly Uint8Array[];
  /** The indexes of all entries in random order. */
  readonly #shuffled: Uint32Array;

  constructor(count: number, valueBytes: number) {
    this.#values = Array.from({ length: count }, () => randomBytes(valueBytes));
    this.#shuffled = Uint32Array.from({ length: count }, (_, index) => index);
    for (let i = count - 1; i > 0; i--) {
      const other = Math.floor(Math.random() * (i + 1));
      [this.#shuffled[i], this.#shuffled[other]] = [this.#shuffled[other]!, this.#shuffled[i]!];
    }
  }

  get count(): number {
    return this.#values.length;
  }

  /** All entries, in the order of their keys. */
  sorted(): StoreWrite[] {
    return this.#values.map((value, index) => ({ key: keyOf(2 * index), value }));
  }

  /** The first `count` entries in shuffled order. */
  shuffled(count = this.count): StoreWrite[] {
    const indexes = this.#shuffled.subarray(0, count);
    return Array.from(indexes, (index) => ({ key: keyOf(2 * index), value: this.#values[index]! }));
  }

  /** Returns `count` keys in shuffled order, at most `distinctCount` of them distinct. */
  keys(count: number, distinctCount = this.count): ByteString[] {
    return Array.from({ length: count }, (_, i) => keyOf(2 * this.#shuffled[i % distinctCount]!));
  }

  /** Returns up to `count` absent keys. Each absent key sorts directly after an existing key. */
  absentKeys(count: number): ByteString[] {
    return Array.from(this.#shuffled.subarray(0, count), (index) => keyOf(2 * index + 1));
  }
}

/** All workloads, in order of execution. The read workloads use the data of the last fill. */
export const WORK: readonly Work[] = [
  {
    name: "sequential fill",
    isFill: true,
    run: (store, data) => fill(store, data.sorted(), FILL),
  },
  {
    name: "durable fill",
    isFill: true,
    run: (store, data) => fill(store, data.shuffled(Math.ceil(data.count / DURABLE_SHARE)), DURABLE_FILL),
  },
  {
    name: "random fill",
    isFill: true,
    run: (store, data) => fill(store, data.shuffled(), FILL),
  },
  {
    name: "hot gets",
    isFill: false,
    run: (store, data) => {
      const hotCount = Math.min(HOT_KEYS, data.count);
      const count = Math.min(GETS_MAX, data.count);
      // Reads each hot key once before the measurement, to warm the caches.
      for (const key of data.keys(hotCount)) store.get(key);
      return get(store, data.keys(count, hotCount), count);
    },
  },
  {
    name: "absent gets",
    isFill: false,
    run: (store, data) => get(store, data.absentKeys(GETS_MAX), 0),
  },
  {
    name: "scans of 100",
    isFill: false,
    run: (store, data) => scan(store, data.keys(Math.ceil(data.count / SCAN.size))),
  },
];

function fill(
  store: BenchStore,
  entries: readonly StoreWrite[],
  { size, atOnce, isDurable }: typeof FILL,
): Promise<Sample> {
  const groups = Array.from(
    { length: Math.ceil(entries.length / size) },
    (_, index) => entries.slice(index * size, (index + 1) * size),
  );
  return runAll(groups, atOnce, entries.length, (group) => store.write(group, { isDurable }));
}

function get(store: BenchStore, keys: readonly ByteString[], expectedCount: number): Promise<Sample> {
  const clock = new Clock(keys.length);
  let count = 0;
  for (let i = 0; i < keys.length; i++) {
    const beganMs = i % TIMED_EVERY === 0 ? performance.now() : 0;
    if (store.get(keys[i]!) !== undefined) count++;
    if (i % TIMED_EVERY === 0) clock.add(beganMs);
  }
  const sample = clock.stop();
  if (count !== expectedCount) {
    throw new Error(`found ${count} of ${keys.length} keys; expected ${expectedCount}`);
  }
  return Promise.resolve(sample);
}

function scan(store: BenchStore, begins: readonly ByteString[]): Promise<Sample> {
  return runAll(begins, SCAN.atOnce, begins.length, async (begin) => {
    if (await store.scan(begin, SCAN.size) === 0) {
      throw new Error(`a scan from the key ${begin} found nothing`);
    }
  });
}

/** Calls `action` for each item, up to `atOnce` at a time. `count` is the number of entries or scans. */
async function runAll<Item>(
  items: readonly Item[],
  atOnce: number,
  count: number,
  action: (item: Item) => Promise<void>,
): Promise<Sample> {
  const clock = new Clock(count);
  const rest = items.values();
  await Promise.all(Array.from({ length: atOnce }, async () => {
    for (const item of rest) {
      const beganMs = performance.now();
      await action(item);
      clock.add(beganMs);
    }
  }));
  return clock.stop();
}

/** Measures the duration of a run, and latencies during the run. */
class Clock {
  readonly #count: number;
  readonly #durationsMs: number[] = [];
  readonly #beganMs: number;

  /** `count`: the number of entries, gets or scans of the run. */
  constructor(count: number) {
    this.#count = count;
    // Why: garbage left by the other engine or by the setup must not be collected during this run.
    (globalThis as { gc?(): void }).gc?.();
    this.#beganMs = performance.now();
  }

  /** Records the latency of an operation that began at `beganMs` and has just ended. */
  add(beganMs: number): void {
    this.#durationsMs.push(performance.now() - beganMs);
  }

  stop(): Sample {
    const perSecond = this.#count / (performance.now() - this.#beganMs) * 1000;
    const sorted = this.#durationsMs.toSorted((a, b) => a - b);
    return { perSecond, p99Us: 1000 * sorted[Math.ceil(0.99 * sorted.length) - 1]! };
  }
}

function keyOf(number: number): ByteString {
  // Converts the key to bytes and back. Why: V8 would otherwise join the parts of the padded string during
  // the run.
  return byteString(encodeShortText(String(number).padStart(KEY_BYTES, "0")));
}

function randomBytes(length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  // `getRandomValues` fills at most 64 KiB at a time.
  for (let at = 0; at < length; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536));
  return bytes;
}
