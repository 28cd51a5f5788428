/** Tests of `src/storage/levels/scrub.ts` across restarts. @module */
import { assert, assertEquals } from "@std/assert";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { readManifest, writeManifest } from "../../src/storage/manifest.ts";
import { StoreUnderTest, write } from "./tested_store.ts";

const PERIOD_TICKS = 400;
const MINUTE_TICKS = 3000;
const HOUR_TICKS = 60 * MINUTE_TICKS;

/** A running store with `tableCount` tables of about 60 blocks in all. */
async function filled({ scrubTicks = PERIOD_TICKS, tableCount = 3, seed = 1 } = {}): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened({
    seed,
    scrubTicks,
    segmentBytes: 2 ** 19,
    memoryBytes: 2 ** 22,
  });
  for (let table = 0; table < tableCount; table++) {
    const names = Array.from({ length: 240 / tableCount }, (_, i) => `k${table}-${1000 + i}`);
    await store.apply(...names.map((name) => write(name, "v".repeat(1000))));
    await store.close();
    await store.open();
  }
  return store;
}

/** Passes `count` ticks, or fewer if the engine halts. The disk catches up after every `stride` ticks. */
async function run(store: StoreUnderTest, count: number, stride = 10): Promise<void> {
  for (let tick = 1; tick <= count && store.halts.length === 0; tick++) {
    store.engine.tick();
    if (tick % stride === 0) await store.time.run();
  }
}

/** Damages a data block, at `share` of the size of the file. */
function damage({ disk }: StoreUnderTest, file: string, share: number): void {
  disk.flipBit(file, Math.floor(share * disk.peek(file).length), 1);
}

function assertFound({ halts: [cause] }: StoreUnderTest, file: string): void {
  assert(cause instanceof CorruptionError && cause.file === file, `damage in ${file} not found: ${cause}`);
}

/** Counts the replacements of the manifest from now on. */
function countSaves({ disk }: StoreUnderTest): { count: number } {
  const saves = { count: 0 };
  const rename = disk.rename.bind(disk);
  disk.rename = (from, to) => {
    if (to === "manifest") saves.count++;
    return rename(from, to);
  };
  return saves;
}

const STOPS = {
  "clean stops": (store: StoreUnderTest) => store.close(),
  "kills": (store: StoreUnderTest) => store.disk.kill(),
  "power cuts": (store: StoreUnderTest) => store.disk.powerCut(),
};

for (const [name, stop] of Object.entries(STOPS)) {
  Deno.test(`a scrub continues after ${name}, also within a table`, async () => {
    for (const [tableCount, file] of [[1, "table-1"], [3, "table-2"], [3, "table-3"]] as const) {
      const store = await filled({ tableCount });
      damage(store, file, 0.9);
      for (let runs = 0; runs < 8 && store.halts.length === 0; runs++) {
        await stop(store);
        await store.open();
        await run(store, 60);
      }
      assertFound(store, file);
    }
  });
}

Deno.test("a scrub returns to the first table, although each short run adds tables and compacts", async () => {
  const store = await filled();
  let compactions = 0;
  // The fourth table moves the first three out of level 0, and later compactions do not overlap with them.
  const writeAndRestart = async (): Promise<void> => {
    await store.put("z", "v".repeat(40_000));
    await run(store, 60);
    compactions += store.engine.counters.compactions;
    if (store.halts.length === 0) await store.powerCut();
  };
  for (let runs = 0; runs < 3; runs++) await writeAndRestart();
  const { tables } = (await store.time.finish(readManifest(store.disk, ["manifest"])))!;
  const oldest = `table-${Math.min(...tables.flat())}`;
  damage(store, oldest, 0.5);
  compactions = 0;
  for (let runs = 0; runs < 16 && store.halts.length === 0; runs++) await writeAndRestart();
  assertFound(store, oldest);
  assert(compactions > 0);
});

Deno.test("a scrub continues although each run is shorter than the time for one block", async () => {
  const store = await filled({ scrubTicks: 168 * HOUR_TICKS, tableCount: 1 });
  damage(store, "table-1", 0.1);
  for (let runs = 0; runs < 10 && store.halts.length === 0; runs++) {
    await store.powerCut();
    await run(store, MINUTE_TICKS + 100, 100);
  }
  assertFound(store, "table-1");
});

Deno.test("an idle store saves its scrub position about once an hour, and only if it has moved", async () => {
  for (const [periodHours, savesMax] of [[1, 8], [168, 2]] as const) {
    const store = await filled({ scrubTicks: periodHours * HOUR_TICKS });
    const saves = countSaves(store);
    await run(store, 3 * HOUR_TICKS, MINUTE_TICKS);
    assert(saves.count > 0 && saves.count <= savesMax, `${saves.count} saves`);
  }
});

Deno.test("a scrub goes on while a full disk refuses its position", async () => {
  const store = await filled();
  store.disk.bytesMax = store.disk.usedBytes();
  await run(store, PERIOD_TICKS / 2);
  assertEquals(store.halts, []);
  assertEquals(store.said.filter((line) => line.includes("too full")), []);
  damage(store, "table-3", 0.9);
  await run(store, PERIOD_TICKS / 2);
  assertFound(store, "table-3");
});

Deno.test("a stop at any moment of saving the scrub position loses no write", async () => {
  for (const stop of Object.values(STOPS)) {
    for (let moment = 0; moment < 8; moment++) {
      const store = await filled({ seed: moment, tableCount: 1 });
      await store.put("last", "acknowledged");
      const entries = store.all();
      await run(store, PERIOD_TICKS / 8, Infinity);
      await store.time.run(moment);
      await stop(store);
      await store.open();
      assertEquals([store.all(), store.halts], [entries, []]);
    }
  }
});

Deno.test("a scrub position that makes no sense does not keep a store from opening or from its scrub", async () => {
  const beyond = { table: 99, offset: 2 ** 40, last: 99, bytes: 1 };
  for (const scrub of [null, "text", { table: -1 }, beyond, { table: 1, offset: 0, last: 3, bytes: 0 }]) {
    const store = await filled();
    await store.close();
    const manifest = await store.time.finish(readManifest(store.disk, ["manifest"]));
    await store.time.finish(writeManifest(store.disk, Object.assign({}, manifest, { scrub })));
    damage(store, "table-2", 0.5);
    await store.open();
    await run(store, PERIOD_TICKS);
    assertFound(store, "table-2");
  }
});
