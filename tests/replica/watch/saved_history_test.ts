/** What a clean stop saves of the recent changes, and what the next start takes back. @module */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { Random } from "../../../src/base/random.ts";
import type { Disk, Log } from "../../../src/ports.ts";
import { WATCH_SAVED_BYTES_MAX } from "../../../src/protocol/limits.ts";
import { readHistories, removeHistories, saveHistories } from "../../../src/replica/history_file.ts";
import { HistoryMemory, type SavedHistory, WatchHistory } from "../../../src/replica/watch/history.ts";
import { newestOf } from "../../../src/replica/watch/saved_history.ts";
import { SimDisk } from "../../../src/sim/world/sim_disk.ts";
import { HISTORY_FILE } from "../../../src/storage/identity.ts";

const LOG: Log = { write(): void {} };

/** A history whose revisions from 1 on have `keyCount` changes each. */
function historyOf(name: string, { revisions = 10, keyCount = 1, value = "v" } = {}): WatchHistory {
  const history = new WatchHistory(new HistoryMemory());
  history.name = name;
  for (let revision = 1; revision <= revisions; revision++) {
    history.begin(revision);
    for (let key = 0; key < keyCount; key++) history.add(`k\xff${key}` as ByteString, { value });
  }
  return history;
}

function newDisk(): SimDisk {
  return new SimDisk({ random: new Random(1), after: (_delayMs, run) => queueMicrotask(run) });
}

Deno.test("The saved changes stay within their limit, whatever their characters, and come back equal", async () => {
  const disk = newDisk();
  const large = ["x", "中", "\x01"].map((text) =>
    historyOf(text, { revisions: 200, value: text.repeat(10_000) })
  );
  const saved = newestOf([...large, historyOf("small")]);
  await saveHistories(disk, saved, LOG);
  const { length } = disk.peek(HISTORY_FILE);
  assert(length <= WATCH_SAVED_BYTES_MAX && length > 0.9 * WATCH_SAVED_BYTES_MAX, `${length} bytes`);
  const found = await readHistories(disk, LOG);
  assertEquals([...found.values()], saved);
  assertEquals(found.get("small")!.since, 0);
  for (const { name } of large) assertEquals(found.get(name)!.changes.at(-1)!.revision, 200);
});

Deno.test("A revision is saved with all its changes, or not at all", () => {
  const [{ since, changes }] = newestOf([historyOf("h", { keyCount: 3 })], 1100) as [SavedHistory];
  assertEquals([since, changes.map(({ revision }) => revision)], [9, [10, 10, 10]]);
});

Deno.test("The keys of a deleted range are saved only in the bytes that the changes leave", () => {
  const history = historyOf("h");
  const keys = Array.from({ length: 20 }, (_, at) => `r\xff${at}`.padEnd(100) as ByteString);
  history.withKeys = (change) =>
    change.revision === 10 ? { ...change, range: { end: "s" as ByteString, keys } } : change;
  const saved = [4000, 8000].map((bytesMax) => newestOf([history], bytesMax)[0]!);
  assertEquals(saved.map(({ since, changes }) => [since, changes.at(-1)!.range?.keys]), [
    [0, undefined],
    [0, keys],
  ]);
});

Deno.test("A start takes the saved changes up to its stored index, if they reach it and have its name", () => {
  const [whole] = newestOf([historyOf("h")]) as [SavedHistory];
  const saved = new Map([["h", { ...whole, since: 4, changes: whole.changes.slice(4) }]]);
  const cases: [name: string, stored: number, since: number, revisions: number[]][] = [
    ["h", 7, 4, [5, 6, 7]],
    ["h", 10, 4, [5, 6, 7, 8, 9, 10]],
    ["h", 3, 3, []],
    ["h", 11, 11, []],
    ["of another generation", 7, 7, []],
  ];
  for (const [name, stored, since, revisions] of cases) {
    const history = historyOf(name, { revisions: 0 });
    history.reset(stored);
    history.restore(saved);
    const found = [history.since, history.revision, [...history.after(0)].map(({ revision }) => revision)];
    assertEquals(found, [since, stored, revisions], `${name} at ${stored}`);
  }
});

Deno.test("A file of changes that is cut short or has a wrong bit is removed unread", async () => {
  const damages = [
    (disk: SimDisk) => disk.truncate(HISTORY_FILE, 0),
    (disk: SimDisk) => disk.truncate(HISTORY_FILE, disk.peek(HISTORY_FILE).length - 1),
    (disk: SimDisk) => disk.flipBit(HISTORY_FILE, 100, 0),
  ];
  for (const damage of damages) {
    const disk = newDisk();
    await saveHistories(disk, newestOf([historyOf("h")]), LOG);
    damage(disk);
    const reasons: unknown[] = [];
    const found = await readHistories(disk, {
      write: (_level, _text, fields) => void reasons.push(fields?.reason),
    });
    assertEquals([found.size, disk.names()], [0, []]);
    assertEquals(reasons, ["changes.tmp is incomplete or damaged"], "a cache calls for no --rebuild");
  }
});

Deno.test("The file of changes takes no space that the store may need", async () => {
  const [disk, saved] = [newDisk(), newestOf([historyOf("h")])];
  disk.bytesMax = 1000;
  await saveHistories(disk, saved, LOG);
  assertEquals(disk.names(), []);
  disk.bytesMax = 100_000;
  await saveHistories(disk, saved, LOG);
  assertEquals([(await readHistories(disk, LOG)).size, disk.names()], [1, []]);
});

Deno.test("No error of the disk escapes from saving, reading or removing the changes", async () => {
  const saved = newestOf([historyOf("h")]);
  for (const call of ["list", "open", "remove"]) {
    const disk = newDisk();
    await saveHistories(disk, saved, LOG);
    const failing: Disk = { ...disk.mount(), [call]: () => Promise.reject(new Error("EIO")) };
    assertEquals((await readHistories(failing, LOG)).size, call === "remove" ? 1 : 0);
    await removeHistories(failing, LOG);
    await saveHistories(failing, saved, LOG);
  }
});
