/** Tests of the storage hazards in `src/README.md`. @module */
import { assert, assertEquals } from "@std/assert";
import { DiskFullError, type Merge } from "../../src/ports.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { readManifest, writeManifest } from "../../src/storage/manifest.ts";
import { appendMerge, SEGMENT_BYTES, StoreUnderTest, write } from "./tested_store.ts";

/** The greater text wins, as later stamps do. */
const greatestMerge: Merge = (_key, held, incoming) =>
  held && new TextDecoder().decode(held) >= new TextDecoder().decode(incoming) ? held : incoming;

Deno.test("H1: two concurrent merges of one key lose no write", async () => {
  const store = await StoreUnderTest.opened({ merge: greatestMerge });
  const first = store.submit(write("k", "20"));
  const second = store.submit(write("k", "10"));
  await store.time.run();
  assertEquals([first.result?.kind, second.result?.kind], ["applied", "applied"]);
  assertEquals(store.get("k"), "20");
});

Deno.test("H1: replay merges in the order of the log", async () => {
  const store = await StoreUnderTest.opened({ merge: appendMerge });
  for (const letter of "abcdef") store.submit(write("k", letter));
  await store.time.run();
  await store.powerCut();
  assertEquals(store.get("k"), "abcdef");
});

Deno.test("H2: a read shows only durable data", async () => {
  const store = await StoreUnderTest.opened({});
  await store.put("k", "old");
  store.submit(write("k", "new"));
  assertEquals(store.get("k"), "old");
  await store.time.run();
  assertEquals(store.get("k"), "new");
});

Deno.test("H2: an acknowledgement comes after the sync", async () => {
  const store = await StoreUnderTest.opened({});
  assertEquals(store.submit(write("k", "new")).result, undefined);
});

/** A store with five acknowledged commits, whose log is not sealed by another frame. */
async function withUnsealedLog(): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened();
  for (let i = 1; i <= 5; i++) await store.put(`k${i}`, `value ${i}`);
  return store;
}

/** The offsets of the last frame of the log. */
function lastFrame(store: StoreUnderTest): { readonly begin: number; readonly end: number } {
  const bytes = store.disk.peek(store.lastLog());
  const view = new DataView(bytes.buffer);
  let begin = 0;
  let end = 8;
  while (end + 32 <= bytes.length && view.getUint32(end + 4) > 0) {
    begin = end;
    end += view.getUint32(begin + 4);
  }
  return { begin, end };
}

Deno.test("H3: a log truncated anywhere in its last frame loses only that frame", async () => {
  const { begin, end } = lastFrame(await withUnsealedLog());
  for (let cut = begin; cut < end; cut++) {
    const store = await withUnsealedLog();
    store.disk.kill();
    // If the rest was zeros anyway, the frame is complete.
    if (store.disk.peek(store.lastLog()).subarray(cut, end).every((byte) => byte === 0)) break;
    store.disk.blank(store.lastLog(), cut);
    await store.open();
    assertEquals(store.all().length, 4, `cut at ${cut}`);
    assertEquals(store.get("k4"), "value 4");
    if (cut >= begin + 24) {
      assert(store.said[0]?.includes(`offset=${begin}`), `cut at ${cut}: ${store.said[0]}`);
    }
    await store.put("k6", "six");
    await store.powerCut();
    assertEquals(store.get("k6"), "six");
  }
});

Deno.test("H3: an unsealed last frame with a flipped bit is dropped and reported", async () => {
  const { begin, end } = lastFrame(await withUnsealedLog());
  for (let offset = begin; offset < end; offset++) {
    const store = await withUnsealedLog();
    store.disk.kill();
    const log = store.lastLog();
    store.disk.flipBit(log, offset, offset % 8);
    await store.open();
    assertEquals(store.get("k5"), undefined);
    assertEquals(store.all().length, 4);
    assertEquals(store.said.length, 1, `flip at ${offset}`);
    assert(store.said[0]!.startsWith("warn:") && store.said[0]!.includes(`file=${log} offset=${begin}`));
  }
});

Deno.test("H3: a dropped frame is also reported if it is the first of its segment", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 1024 * 1024 });
  for (const name of ["a", "b"]) await store.put(name, "x".repeat(3000));
  store.disk.kill();
  store.disk.flipBit("log-2", 100, 1);
  await store.open();
  assertEquals(store.all().map(([name]) => name), ["a"]);
  assert(store.said[0]?.includes("file=log-2 offset=8"), String(store.said));
});

Deno.test("H3: after the log was sealed, the same flipped bit is corruption", async () => {
  const { begin, end } = lastFrame(await withUnsealedLog());
  for (const sealing of ["idle", "close"] as const) {
    for (let offset = begin; offset < end; offset += 7) {
      const store = await withUnsealedLog();
      const log = store.lastLog();
      if (sealing === "idle") {
        await store.idle();
        store.disk.kill();
      } else await store.close();
      store.disk.flipBit(log, offset, offset % 8);
      const error = await store.time.finish(store.beginOpen()).catch((cause) => cause);
      assert(error instanceof CorruptionError, `flip at ${offset} after ${sealing}: ${error}`);
      assertEquals([error.file, error.offset], [log, begin]);
    }
  }
});

Deno.test("H3: corruption at the start of a later segment is reported there", async () => {
  const store = await StoreUnderTest.opened();
  // The disk is too full for a table, so all segments are kept.
  store.disk.bytesMax = 6 * SEGMENT_BYTES;
  const filler = "x".repeat(900);
  for (let i = 0; i < 6; i++) await store.put(`k${i}`, filler);
  store.disk.powerCut();
  const logs = store.logs().filter((number) => store.disk.peek(`log-${number}`)[12 + 7] !== 0);
  assert(logs.length >= 2, `frames in ${logs}`);
  store.disk.flipBit(`log-${logs.at(-1)}`, 8 + 50, 3);
  const error = await store.time.finish(store.beginOpen()).catch((cause) => cause);
  assert(error instanceof CorruptionError, String(error));
  assertEquals([error.file, error.offset], [`log-${logs.at(-1)}`, 8]);
});

Deno.test("H3: a damaged frame is corruption even if the tables contain its writes", async () => {
  const store = await withUnsealedLog();
  store.disk.kill();
  const { begin } = lastFrame(store);
  const { tag } = (await store.time.finish(readManifest(store.disk, store.disk.names())))!;
  const manifest = { tables: [], segment: 1, sequence: 1, applied: 5, started: true, tag };
  await store.time.finish(writeManifest(store.disk, manifest));
  store.disk.flipBit("log-1", begin + 40, 1);
  const error = await store.time.finish(store.beginOpen()).catch((cause) => cause);
  assert(error instanceof CorruptionError, String(error));
  assertEquals([error.file, error.offset], ["log-1", begin]);
});

Deno.test("H3: a full segment always has room for the sealing frame", async () => {
  for (let bytes = 300; bytes < 520; bytes += 8) {
    const store = await StoreUnderTest.opened({ segmentBytes: 1024 });
    await store.put("a", "x".repeat(512 - 39));
    await store.put("b", "x".repeat(bytes));
    const { frames } = store.engine.counters;
    await store.idle();
    assertEquals([store.engine.counters.frames, store.halts], [frames + 1, []], `${bytes} bytes`);
  }
});

Deno.test("H3: after a flipped bit anywhere the store never serves a wrong value, and an error names file and offset", async () => {
  let refusals = 0;
  for (let seed = 0; seed < 500; seed++) {
    const store = await StoreUnderTest.opened({ seed, merge: appendMerge });
    const { random } = store;
    const expected = new Map<string, string>();
    let last = "";
    for (let i = 0; i < 12; i++) {
      last = `k${i % 5}`;
      expected.set(last, (expected.get(last) ?? "") + i);
      await store.put(last, String(i));
    }
    const beforeLast = new Map(expected);
    beforeLast.set(last, expected.get(last)!.slice(0, -2));
    if (random.chance(500)) await store.close();
    else store.disk.kill();
    const names = store.disk.names().filter((name) => store.disk.peek(name).length > 0);
    const name = random.pick(names);
    const { length } = store.disk.peek(name);
    // Half of the flips hit the start of the file, where the data is.
    const offset = random.below(random.chance(500) ? Math.min(length, 600) : length);
    store.disk.flipBit(name, offset, random.below(8));
    let held = "";
    try {
      await store.open();
      held = JSON.stringify(store.all());
      if (store.halts.length > 0) throw store.halts[0];
    } catch (error) {
      assert(error instanceof CorruptionError, `seed ${seed}: ${error}`);
      assertEquals(error.file, name, `seed ${seed}`);
      assert(error.offset <= offset, `seed ${seed}: ${error.message}`);
      assert(error.message.includes(`${error.file} is damaged at byte ${error.offset}`));
      refusals++;
      continue;
    }
    const all = JSON.stringify([...expected].sort());
    const cut = JSON.stringify([...beforeLast].sort());
    assert(held === all || (held === cut && store.said.length === 1), `seed ${seed}: ${held} ${store.said}`);
  }
  assert(refusals > 50, `${refusals} refusals`);
});

Deno.test("H4: leftovers of a recycled segment are never replayed", async () => {
  const store = await StoreUnderTest.opened({ merge: appendMerge });
  // All frames have equal sizes, so that old frames start exactly where new ones end.
  for (let i = 0; i < 300; i++) {
    const name = `k${i % 3}`;
    if (i % 3 === i % 2) await store.apply(write(name, ""));
    await store.put(name, String.fromCharCode(97 + i % 26).repeat(80));
    if (i % 20 !== 0) continue;
    const held = store.all();
    await store.powerCut();
    assertEquals(store.all(), held, `after ${i}`);
  }
  assert(Math.max(...store.logs()) > 20);
  await store.powerCut();
  const content = store.disk.peek(store.lastLog()).subarray(8);
  assert(content.some((byte) => byte !== 0), "the new segment is a recycled one");
});

Deno.test("H4: a zeroed header is corruption, not an empty frame", async () => {
  const store = await withUnsealedLog();
  await store.idle();
  store.disk.kill();
  const log = store.lastLog();
  const { begin } = lastFrame(store);
  const file = await store.disk.open(log);
  file.write(new Uint8Array(32), begin - (begin - 8) / 5);
  const error = await store.time.finish(store.beginOpen()).catch((cause) => cause);
  assert(error instanceof CorruptionError, String(error));
  assertEquals(error.file, log);
});

Deno.test("H5: a failed sync halts the engine, which answers no command after it", async () => {
  const store = await StoreUnderTest.opened();
  await store.put("a", "1");
  store.disk.failingSyncs = 1;
  const first = store.submit(write("a", "2"));
  const second = store.submit(write("b", "2"));
  await store.time.run();
  assertEquals(store.halts.length, 1);
  const third = store.submit(write("c", "3"));
  store.engine.tick();
  await store.time.run();
  assertEquals([first.result, second.result, third.result], [undefined, undefined, undefined]);
  await store.time.finish(store.engine.close());
  assertEquals(store.halts.length, 1);
});

Deno.test("H5: when the sync of a table fails, a running commit is not answered either", async () => {
  let unanswered = 0;
  for (let moment = 0; moment < 60; moment++) {
    const store = await StoreUnderTest.opened({ segmentBytes: 1024, seed: moment });
    let answersAfterHalt = 0;
    for (let i = 0; i < 60; i++) {
      store.engine.apply([write(`k${i}`, "x".repeat(300))], () => {
        if (store.halts.length > 0) answersAfterHalt++;
      });
    }
    store.engine.flush();
    await store.time.run(moment);
    store.disk.failingSyncs = 1;
    await store.time.run();
    if (store.halts.length > 0) unanswered++;
    assertEquals(answersAfterHalt, 0, `moment ${moment}`);
  }
  assert(unanswered > 20);
});

Deno.test("H5: data served after a failed sync and a restart survives a power cut", async () => {
  for (let seed = 0; seed < 40; seed++) {
    const store = await StoreUnderTest.opened({ seed });
    await store.put("a", "1");
    store.disk.failingSyncs = 1;
    store.submit(write("a", "2"));
    await store.time.run();
    store.disk.kill();
    await store.open();
    const served = store.all();
    await store.powerCut();
    assertEquals(store.all(), served, `seed ${seed}`);
  }
});

Deno.test("H5: data served after a kill -9 before its sync and a restart survives a power cut", async () => {
  let servedNew = 0;
  for (let seed = 0; seed < 40; seed++) {
    const store = await StoreUnderTest.opened({ seed });
    await store.put("a", "1");
    const outcome = store.submit(write("a", "2"));
    store.disk.kill();
    assertEquals(outcome.result, undefined);
    await store.open();
    if (store.get("a") === "2") servedNew++;
    const served = store.all();
    await store.powerCut();
    assertEquals(store.all(), served, `seed ${seed}`);
  }
  assertEquals(servedNew, 40, "the page cache survives a kill");
});

Deno.test("H5: a start with a failed sync serves nothing", async () => {
  for (let failing = 0; failing < 8; failing++) {
    const store = await StoreUnderTest.opened();
    await store.put("a", "1");
    store.disk.kill();
    const opening = store.beginOpen();
    await store.time.run(failing);
    store.disk.failingSyncs = 1;
    const outcome = await store.time.finish(opening.then(() => "open", (error) => String(error)));
    if (outcome === "open") {
      assert(failing > 4, `${failing}`);
      continue;
    }
    assert(outcome.includes("EIO"), outcome);
    store.disk.failingSyncs = 0;
    await store.powerCut();
    assertEquals(store.all(), [["a", "1"]], `sync ${failing} failed`);
  }
});

/** A store with several segments that contain frames, and its key count. */
async function withLongLog(): Promise<{ store: StoreUnderTest; keyCount: number }> {
  const store = await StoreUnderTest.opened({ memoryBytes: 1024 * 1024 });
  for (let i = 0; i < 10; i++) await store.put(`old ${i}`, "x".repeat(3000));
  await store.close();
  await store.open();
  for (let i = 0; i < 12; i++) await store.put(`new ${i}`, "x".repeat(900));
  assert(store.logs().length >= 3, `segments ${store.logs()}`);
  return { store, keyCount: 22 };
}

/** Starts a stopped store: it has all keys, or its log is refused as corrupt. */
async function startOf(store: StoreUnderTest, keyCount: number): Promise<"whole" | "refused"> {
  try {
    await store.open();
  } catch (error) {
    assert(error instanceof CorruptionError, String(error));
    assert(error.file.startsWith("log-"), error.message);
    return "refused";
  }
  assertEquals(store.all().length, keyCount);
  return "whole";
}

/** The numbers of the segments that a start needs. */
async function neededLogs(store: StoreUnderTest): Promise<number[]> {
  const { disk, time } = store;
  const { segment } = (await time.finish(readManifest(disk.mount(), disk.names())))!;
  return store.logs().filter((number) => number >= segment);
}

Deno.test("H29: a truncated log file is refused after a clean stop and after a crash", async () => {
  for (const stop of ["close", "kill"] as const) {
    for (let bytes = 0; bytes < SEGMENT_BYTES; bytes += 512) {
      let count = 1;
      for (let index = 0; index < count; index++) {
        const { store: cut, keyCount } = await withLongLog();
        if (stop === "close") await cut.close();
        else cut.disk.kill();
        const needed = await neededLogs(cut);
        count = needed.length;
        const log = `log-${needed.sort((a, b) => a - b)[index]}`;
        // The last segment may have been prepared but not used.
        const isUsed = log !== cut.lastLog();
        cut.disk.truncate(log, bytes);
        const start = await startOf(cut, keyCount);
        if (isUsed) assertEquals(start, "refused", `${log} of ${bytes} bytes after ${stop}`);
      }
    }
  }
});

Deno.test("H29: a missing log file is refused, even the last one", async () => {
  const { store } = await withLongLog();
  for (const number of (await neededLogs(store)).slice(0, -1)) {
    const { store: copy, keyCount } = await withLongLog();
    copy.disk.kill();
    const mounted = copy.disk.mount();
    await copy.time.finish(mounted.remove(`log-${number}`));
    copy.disk.kill();
    assertEquals(await startOf(copy, keyCount), "refused", `without log-${number}`);
  }
});

Deno.test("H29: after a clean stop a log whose end was replaced by zeros is refused", async () => {
  const { begin } = lastFrame(await withUnsealedLog());
  for (const from of [8, begin]) {
    const store = await withUnsealedLog();
    await store.close();
    store.disk.blank(store.lastLog(), from);
    assertEquals(await startOf(store, 5), "refused", `zeros from ${from} on`);
  }
  const store = await withUnsealedLog();
  await store.close();
  assertEquals(await startOf(store, 5), "whole");
});

Deno.test("H29: with a manifest that lacks the size, a segment shorter than the others is refused", async () => {
  const { store, keyCount } = await withLongLog();
  await store.close();
  const sealed = new TextDecoder().decode(store.disk.peek("manifest")).split("\n")[1]!;
  const { tables, segment, sequence, applied, started, tag } = JSON.parse(sealed);
  await store.time.finish(
    writeManifest(store.disk.mount(), { tables, segment, sequence, applied, started, tag }),
  );
  store.disk.kill();
  store.disk.truncate(`log-${store.logs().at(-2)}`, 512);
  assertEquals(await startOf(store, keyCount), "refused");
});

Deno.test("H29: a start without room for its manifest keeps the segments that the old one needs", async () => {
  const { store, keyCount } = await withLongLog();
  store.disk.kill();
  const { disk, time } = store;
  // Without `last`, as in old directories, only their frames show which segments are needed.
  const manifest = (await time.finish(readManifest(disk, disk.names())))!;
  await time.finish(writeManifest(disk, { ...manifest, last: undefined, size: undefined }));
  const open = disk.open.bind(disk);
  disk.open = (name) => name === "manifest.tmp" ? Promise.reject(new DiskFullError("no room")) : open(name);
  const error = await store.open().catch((cause: unknown) => cause);
  assert(error instanceof DiskFullError, String(error));
  disk.open = open;
  disk.kill();
  assertEquals(await startOf(store, keyCount), "whole");
});
