/** Runs the storage engine of quartet without a replica. @module */
import type { ByteString } from "../../../src/base/bytes.ts";
import { DenoEntropy } from "../../../src/host/deno_clock.ts";
import { DenoDisk } from "../../../src/host/deno_disk.ts";
import type { StoreResult } from "../../../src/ports.ts";
import { Engine } from "../../../src/storage/engine.ts";
import { type BenchEngine, type BenchStore, BITS_PER_KEY, MEMORY_BYTES, TICK_MS } from "./store.ts";

/** The default of `segment_bytes`. */
const SEGMENT_BYTES = 8 * 1024 * 1024;
/** The upper bound of every scan, greater than any key that the benchmark uses. */
const END = "\xff" as ByteString;

/** The storage engine of quartet. */
export const QUARTET: BenchEngine = { name: "quartet", open };

async function open(directory: string): Promise<BenchStore> {
  const disk = await DenoDisk.open(directory);
  await disk.lock("LOCK");
  const engine = await Engine.open({
    disk,
    merge: (_key, _held, incoming) => incoming,
    segmentBytes: SEGMENT_BYTES,
    memoryBytes: MEMORY_BYTES,
    bitsPerKey: BITS_PER_KEY,
    log: { write: () => {} },
    entropy: new DenoEntropy(),
    halt: (cause) => {
      throw cause;
    },
  });
  const timer = setInterval(() => engine.tick(), TICK_MS);
  return {
    write(entries): Promise<void> {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      let waiting = entries.length;
      const done = ({ kind }: StoreResult): void => {
        if (kind !== "applied") reject(new Error(`a write was answered with ${kind}`));
        else if (--waiting === 0) resolve();
      };
      for (const entry of entries) engine.apply([entry], done);
      engine.flush();
      return promise;
    },
    get: (key) => engine.reader.get(key),
    scan: (begin, countMax) =>
      engine.reader.scan({ begin, end: END, countMax, bytesMax: Infinity }).entries.length,
    tables(): string | undefined {
      const { levels, debtBytes } = engine.size;
      return debtBytes > 0 ? undefined : JSON.stringify(levels);
    },
    async close(): Promise<void> {
      clearInterval(timer);
      await engine.close();
      disk.close();
    },
  };
}
