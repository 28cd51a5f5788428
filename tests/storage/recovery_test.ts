/** Tests of `src/storage/recovery/recovery.ts`, with logs that are written by hand. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { DiskFullError } from "../../src/ports.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { fileHeader } from "../../src/storage/file_header.ts";
import { FrameEncoder } from "../../src/storage/log/frame.ts";
import { logName } from "../../src/storage/log/wal.ts";
import { type Manifest, writeManifest } from "../../src/storage/manifest.ts";
import { appendMerge, deriveOneEntry, SEGMENT_BYTES, StoreUnderTest, write } from "./tested_store.ts";

/** In `log`, a bar separates segments, and each digit is a frame that appends its sequence number to `k`. */
async function withLog(log: string, fields: Partial<Manifest> = {}): Promise<StoreUnderTest> {
  const store = new StoreUnderTest({ merge: appendMerge });
  const segments = log.split("|");
  for (const [index, digits] of segments.entries()) {
    const file = await store.disk.open(logName(index + 1));
    file.write(new Uint8Array(SEGMENT_BYTES), 0);
    let end = file.write(fileHeader("QLOG"), 0);
    for (const digit of digits) {
      const encoder = new FrameEncoder();
      const { key, value } = write("k", digit);
      const sequence = Number(digit);
      encoder.add(key, value);
      end += file.write(encoder.finish({ segment: index + 1, sequence, syncedUntil: sequence - 1 }), end);
    }
  }
  const manifest = { tables: [], segment: 1, sequence: 1, applied: 0, started: true, size: SEGMENT_BYTES };
  await store.time.finish(writeManifest(store.disk, { ...manifest, last: segments.length, ...fields }));
  return store;
}

/** The frames that a start applies, or `corrupt`. */
async function replayed(store: StoreUnderTest): Promise<string> {
  const error = await store.open().catch((cause: unknown) => cause);
  if (error === undefined) return store.get("k") ?? "";
  assert(error instanceof CorruptionError, String(error));
  return "corrupt";
}

Deno.test("H3: a start applies the frames that the tables lack, and refuses a log that lacks a synced frame", async () => {
  const cases: [string, Partial<Manifest>, string][] = [
    ["12|3|45|", {}, "12345"],
    ["|12", {}, "12"],
    ["12|34", { applied: 3 }, "4"],
    ["12|34", { segment: 2, sequence: 3, applied: 2 }, "34"],
    ["12", { started: false }, ""],
    ["12", { end: 3 }, "12"],
    ["12", { end: 4 }, "corrupt"],
    ["12", { applied: 3 }, "corrupt"],
    ["12", { last: 2 }, "corrupt"],
    ["13", {}, "corrupt"],
    ["13|", {}, "corrupt"],
    ["1|3", {}, "corrupt"],
    ["1||3", {}, "corrupt"],
    ["1|||3", {}, "corrupt"],
  ];
  for (const [log, fields, expected] of cases) {
    assertEquals(await replayed(await withLog(log, fields)), expected, `${log} ${JSON.stringify(fields)}`);
  }
});

Deno.test("H29: a truncated last segment is refused unless the manifest says that it is unused", async () => {
  const old = { last: undefined, size: undefined };
  for (const [fields, expected] of [[{}, "corrupt"], [old, "corrupt"], [{ last: 1 }, "1"]] as const) {
    const store = await withLog("1|", fields);
    store.disk.truncate(logName(2), 8);
    assertEquals(await replayed(store), expected, JSON.stringify(fields));
  }
});

Deno.test("H29: a start on a full disk keeps an empty segment that the manifest names", async () => {
  for (const [log, fields, expected] of [["1|", {}, "1"], ["", { last: undefined }, ""]] as const) {
    const store = await withLog(log, fields);
    const open = store.disk.open.bind(store.disk);
    store.disk.open = (name) =>
      name === "manifest.tmp" ? Promise.reject(new DiskFullError("no room")) : open(name);
    await assertRejects(() => store.open(), DiskFullError);
    store.disk.open = open;
    assertEquals(await replayed(store), expected);
  }
});

Deno.test("Derived data is told of each start, and what it rebuilds is stored", async () => {
  const starts: boolean[] = [];
  const { key, value } = write("rebuilt", "yes");
  const store = await StoreUnderTest.opened({
    derive: () => ({
      ...deriveOneEntry(),
      onOpened: (_, { isWhole }) => void starts.push(isWhole),
      rebuild: () => [[key, value]],
    }),
  });
  await store.powerCut();
  assertEquals([starts, store.get("rebuilt")], [[true, true], "yes"]);
});
