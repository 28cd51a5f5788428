/** Runs LevelDB through the package classic-level, a native addon. @module */
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { type BenchEngine, type BenchStore, CACHE_BYTES, TICK_MS, WRITE_BUFFER_BYTES } from "./store.ts";

/**
 * The part of classic-level that is used here. The types of the package are not imported. Why: the type check
 * of the repository uses a `deno.json` that does not list the package.
 */
interface ClassicLevel {
  open(): Promise<void>;
  close(): Promise<void>;
  getSync(key: string): Uint8Array | undefined;
  batch(): {
    put(key: string, value: Uint8Array): void;
    write(options: { readonly sync: boolean }): Promise<void>;
  };
  iterator(range: { readonly gte: string }): {
    nextv(countMax: number): Promise<readonly unknown[]>;
    close(): Promise<void>;
  };
  getProperty(name: string): string;
}

/** LevelDB starts a compaction when level 0 has this many SSTables. */
const NEWEST_TABLES_MAX = 4;

/** Loads LevelDB. Throws `UsageError` if the addon cannot be loaded. */
export async function loadLevelDb(packageName = "classic-level"): Promise<BenchEngine> {
  let addon: { readonly ClassicLevel: new (directory: string, options: object) => ClassicLevel };
  try {
    addon = await import(packageName);
  } catch (error) {
    throw new UsageError(
      `--engine needs LevelDB, but its native addon ${packageName} cannot be loaded: ${
        (error as Error).message
      }`,
    );
  }
  return {
    name: "LevelDB",
    async open(directory): Promise<BenchStore> {
      const db = new addon.ClassicLevel(directory, {
        keyEncoding: "utf8",
        valueEncoding: "view",
        // Why: random values cannot be compressed, and quartet does not compress either.
        compression: false,
        writeBufferSize: WRITE_BUFFER_BYTES,
        cacheSize: CACHE_BYTES,
      });
      await db.open();
      return storeOf(db);
    },
  };
}

function storeOf(db: ClassicLevel): BenchStore {
  // Why: without other events, Deno may never notice that an addon has completed a call.
  const timer = setInterval(() => {}, TICK_MS);
  return {
    write(entries, { isDurable }): Promise<void> {
      const batch = db.batch();
      for (const { key, value } of entries) batch.put(key, value);
      return batch.write({ sync: isDurable });
    },
    get: (key) => db.getSync(key),
    async scan(begin, countMax): Promise<number> {
      const iterator = db.iterator({ gte: begin });
      const entries = await iterator.nextv(countMax);
      await iterator.close();
      return entries.length;
    },
    tables(): string | undefined {
      const isDue = Number(db.getProperty("leveldb.num-files-at-level0")) >= NEWEST_TABLES_MAX;
      return isDue ? undefined : db.getProperty("leveldb.stats");
    },
    async close(): Promise<void> {
      await db.close();
      clearInterval(timer);
    },
  };
}
