/** Tests of the first start with a data directory of format 1. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import type { StoreWrite } from "../../src/ports.ts";
import { FrameEncoder } from "../../src/storage/log/frame.ts";
import { MANIFEST, readManifest } from "../../src/storage/manifest.ts";
import { writeSealed } from "../../src/storage/sealed_file.ts";
import { writeDirectory } from "./format_1.ts";
import { appendMerge, deriveOneEntry, SEGMENT_BYTES, StoreUnderTest, write } from "./tested_store.ts";

const ENTRIES: readonly StoreWrite[] = [
  // Derived data of format 1, which is not read.
  write("derived", "in another form"),
  ...Array.from({ length: 150 }, (_, i) => write(`k${String(i).padStart(3, "0")}`, `${i}.`.repeat(i % 40))),
];
const COMMITS = Array.from(
  { length: 20 },
  (_, i) => [write(`k${String(7 * i).padStart(3, "0")}`, "+"), write(`n${i}`, "new")],
);

/** A disk with a directory of format 1, all of it synced. */
async function written(seed: number, memoryBytes: number): Promise<StoreUnderTest> {
  const store = new StoreUnderTest({ seed, memoryBytes, merge: appendMerge, derive: deriveOneEntry });
  const content = { entries: ENTRIES, commits: COMMITS, segmentBytes: SEGMENT_BYTES };
  await store.time.finish(writeDirectory(store.disk, content));
  return store;
}

function expected(): [string, string][] {
  const held = new Map<string, string>();
  for (const { key, value } of [...ENTRIES, ...COMMITS.flat()]) {
    if (key !== "derived") held.set(key, (held.get(key) ?? "") + new TextDecoder().decode(value));
  }
  held.set("derived", "of nothing");
  return [...held].sort(([a], [b]) => a < b ? -1 : 1);
}

for (const memoryBytes of [1024, 1024 * 1024]) {
  Deno.test(`a power cut at any moment of the first start with format 1 loses nothing, with ${memoryBytes} bytes`, async () => {
    let isOpen = false;
    let tableCount = 0;
    for (let moment = 0; !isOpen; moment++) {
      const store = await written(moment, memoryBytes);
      const opening = store.beginOpen().then(() => isOpen = true);
      await store.time.run(moment);
      await store.powerCut();
      assertEquals(store.all(), expected(), `moment ${moment}`);
      tableCount = store.engine.size.levels[0]!.tables;
      await store.put("k000", "!");
      await store.close();
      const left = store.disk.names().filter((name) => !/^(table-\d+|log-\d+|manifest)$/.test(name));
      assertEquals(left, [], `moment ${moment}`);
      await store.open();
      assertEquals(store.get("k000"), "+!");
      void opening;
    }
    assert(memoryBytes > 1024 || tableCount > 10, `${tableCount} tables`);
  });
}

for (const [format, end] of [[2, "close"], [3, "close"], [3, "kill"]] as const) {
  Deno.test(`after a ${end}, a directory of format ${format} opens whole, and a power cut at any moment of the start loses nothing`, async () => {
    let isOpen = false;
    for (let moment = 0; !isOpen; moment++) {
      const random = new Random(moment);
      // Frames with the tag 0 are like those of earlier formats, which have no tag.
      let isOld = true;
      const entropy = { uint32: () => isOld ? 0 : random.uint32() };
      const store = await StoreUnderTest.opened({ seed: moment, merge: appendMerge, entropy });
      await store.put("a", "old");
      if (end === "close") await store.close();
      else store.disk.kill();
      isOld = false;
      await store.time.finish((async () => {
        const disk = store.disk.mount();
        const { tag, ...manifest } = (await readManifest(disk, [MANIFEST]))!;
        assertEquals(tag, 0);
        await writeSealed(disk, MANIFEST, "manifest", manifest, format);
      })());
      const opening = store.beginOpen().then(() => isOpen = true);
      await store.time.run(moment);
      await store.powerCut();
      assertEquals(store.get("a"), "old", `moment ${moment}`);
      await store.put("a", " new");
      await store.close();
      await store.open();
      assertEquals(store.get("a"), "old new", `moment ${moment}`);
      void opening;
    }
  });
}

Deno.test("after a start that wrote many tables the first writes do not wait for their compaction", async () => {
  const store = new StoreUnderTest({ memoryBytes: 96 * 1024 });
  const entries = Array.from(
    { length: 130 },
    (_, i) => write(`k${String(i).padStart(3, "0")}`, "x".repeat(70_000)),
  );
  const content = { entries, commits: [], segmentBytes: SEGMENT_BYTES };
  await store.time.finish(writeDirectory(store.disk, content));
  await store.open();
  assert(store.engine.size.levels[0]!.tables > 100, JSON.stringify(store.engine.size.levels));
  const beginMs = store.time.nowMs;
  const outcome = store.submit(write("k", "v"));
  while (outcome.result === undefined) await store.time.run(1);
  assert(store.time.nowMs - beginMs < 100, `${store.time.nowMs - beginMs} ms`);
});

Deno.test("after a clean stop, a log without a tag opens even if an old value in it looks like a frame", async () => {
  const store = await StoreUnderTest.opened({ entropy: { uint32: () => 0 } });
  await store.put("a", "kept");
  await store.close();
  const leftover = new FrameEncoder().finish({ segment: 1, sequence: 100, syncedUntil: 99 });
  (await store.disk.open("log-1")).write(leftover, SEGMENT_BYTES / 2);
  await store.open();
  assertEquals(store.all(), [["a", "kept"]]);
});
