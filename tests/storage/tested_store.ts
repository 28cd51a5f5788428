/** An engine on a simulated disk, and the operations that tests need on both. @module */
import { type ByteString, decodeText, encodeText, utf8ByteString } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import type { Derivation, Entropy, Merge, StoreResult, StoreWrite } from "../../src/ports.ts";
import { SimDisk } from "../../src/sim/world/sim_disk.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { Engine } from "../../src/storage/engine.ts";
import type { OpeningOptions } from "../../src/storage/recovery/opening.ts";
import { VirtualTime } from "../harness/virtual_time.ts";

/** Bytes of a segment in tests: small, so that the log rolls often. */
export const SEGMENT_BYTES = 4096;

/**
 * Appends the new value to the old one, which shows each lost or repeated write. An empty value removes the
 * key.
 */
export const appendMerge: Merge = (_key, held, incoming) => {
  if (incoming.length === 0) return undefined;
  return encodeText((held ? decodeText(held) : "") + decodeText(incoming));
};

/** The last write wins. An empty value removes the key. */
export const replaceMerge: Merge = (_key, _held, incoming) => incoming.length === 0 ? undefined : incoming;

/** The key with this text. */
export function key(text: string): ByteString {
  return utf8ByteString(text);
}

/** A write of this text. */
export function write(name: string, value: string): StoreWrite {
  return { key: key(name), value: encodeText(value) };
}

/** Derives the same single entry from any store. */
export function deriveOneEntry(): Derivation {
  const own = write("derived", "of nothing");
  return {
    isOwn: (name) => name === own.key,
    onOpened: () => {},
    onChanged: () => {},
    rebuild: () => [],
    saved: () => ({ range: { begin: own.key, end: `${own.key}\0` as ByteString }, entries: [own] }),
  };
}

/** Options of a `StoreUnderTest`. */
export interface SetUp {
  readonly seed?: number;
  readonly merge?: Merge;
  readonly segmentBytes?: number;
  readonly isRewritten?: boolean;
  readonly damaged?: readonly string[];
  readonly scrubTicks?: number;
  /** By default, random numbers from the seed. */
  readonly entropy?: Entropy;
  readonly onLost?: OpeningOptions["onLost"];
  /** Memory for memtables and caches: small, so that tables are written often. */
  readonly memoryBytes?: number;
  /** Creates the derivation for each start. */
  readonly derive?: () => Derivation;
}

/** A disk and the engine that currently runs on it. */
export class StoreUnderTest {
  readonly time = new VirtualTime();
  readonly disk: SimDisk;
  readonly random: Random;
  /** Lines that the engine logged: level, text and fields. */
  readonly said: string[] = [];
  /** The causes with which the engine halted. */
  readonly halts: unknown[] = [];
  readonly #setUp: SetUp;
  readonly #entropy: Entropy;
  #engine: Engine | undefined;

  constructor(setUp: SetUp = {}) {
    this.#setUp = setUp;
    this.random = new Random(setUp.seed ?? 1);
    this.#entropy = setUp.entropy ?? Random.of(setUp.seed ?? 1, "entropy");
    this.disk = new SimDisk({
      random: this.random.fork(),
      after: (delayMs, run) => this.time.after(delayMs, run),
    });
  }

  /** Creates a disk and opens an engine on it. */
  static async opened(setUp: SetUp = {}): Promise<StoreUnderTest> {
    const store = new StoreUnderTest(setUp);
    await store.open();
    return store;
  }

  get engine(): Engine {
    if (!this.#engine) throw new Error("the engine is not open");
    return this.#engine;
  }

  /** Starts to open an engine; time does not advance. */
  beginOpen(): Promise<Engine> {
    const { segmentBytes = SEGMENT_BYTES, merge = replaceMerge, memoryBytes = 64 * 1024 } = this.#setUp;
    const { isRewritten, derive, damaged, onLost, scrubTicks } = this.#setUp;
    return Engine.open({
      disk: this.disk.mount(),
      merge,
      segmentBytes,
      memoryBytes,
      bitsPerKey: 10,
      entropy: this.#entropy,
      log: {
        write: (level, text, fields) => {
          const shown = Object.entries(fields ?? {}).map(([name, value]) => `${name}=${value}`);
          this.said.push([`${level}:`, text, ...shown].join(" "));
        },
      },
      halt: (cause) => this.halts.push(cause),
      isRewritten,
      scrubTicks,
      damaged,
      onLost,
      derive: derive ? derive() : undefined,
    });
  }

  /** Opens an engine. */
  async open(): Promise<void> {
    this.#engine = await this.time.finish(this.beginOpen());
  }

  /** Closes the engine as in a clean stop. */
  async close(): Promise<void> {
    await this.time.finish(this.engine.close());
    this.disk.kill();
  }

  /** Cuts the power and opens the engine again. */
  async powerCut(): Promise<void> {
    this.disk.powerCut();
    await this.open();
  }

  /** Submits an atomic batch; the result is set as time advances. */
  submit(...writes: StoreWrite[]): { result: StoreResult | undefined } {
    const outcome: { result: StoreResult | undefined } = { result: undefined };
    this.engine.apply(writes, (result) => outcome.result = result);
    this.engine.flush();
    return outcome;
  }

  /** Stores a batch and returns the result. */
  async apply(...writes: StoreWrite[]): Promise<StoreResult | undefined> {
    const outcome = this.submit(...writes);
    await this.time.run();
    return outcome.result;
  }

  /** Stores one value; throws if that fails. */
  async put(name: string, value: string): Promise<void> {
    const result = await this.apply(write(name, value));
    if (result?.kind !== "applied") throw new Error(`put ${name} ended in ${result?.kind ?? "nothing"}`);
  }

  /** Reads a key; undefined if it is absent or the engine does not answer. */
  get(name: string): string | undefined {
    const value = this.engine.reader.get(key(name));
    return value && decodeText(value);
  }

  /** All entries in key order. */
  all(): [string, string][] {
    const { entries } = this.engine.reader.scan({
      begin: key(""),
      end: key("\x7f"),
      countMax: 1e6,
      bytesMax: 1e9,
    });
    return entries.map((entry) => [String(entry.key), decodeText(entry.value)]);
  }

  /** Ticks twice without a commit in between, which seals the log. */
  async idle(): Promise<void> {
    this.engine.tick();
    await this.time.run();
    this.engine.tick();
    await this.time.run();
  }

  /** From now on, the disk cannot read one byte of a file. `untilSync`: only until it has synced a file. */
  loseByte(name: string, lost: number, { untilSync = false } = {}): void {
    const open = this.disk.open.bind(this.disk);
    let isLost = true;
    this.disk.open = async (opened) => {
      const file = await open(opened);
      const sync = file.sync.bind(file);
      file.sync = async () => {
        await sync();
        if (untilSync) isLost = false;
      };
      if (opened !== name) return file;
      const read = file.read.bind(file);
      file.read = (buffer, offset) => {
        if (!isLost || lost < offset || lost >= offset + buffer.length) return read(buffer, offset);
        throw new CorruptionError({ file: name, offset, expected: "readable bytes", found: "a bad sector" });
      };
      return file;
    };
  }

  /** The file name of the newest segment. */
  lastLog(): string {
    return `log-${Math.max(...this.logs())}`;
  }

  /** Numbers of the segments on the disk. */
  logs(): number[] {
    return this.disk.names().filter((name) => name.startsWith("log-")).map((name) => Number(name.slice(4)));
  }
}
