/** Tests of `src/replica/watch/history.ts` and `waiting.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { WATCH_CHANGES_MAX } from "../../../src/protocol/limits.ts";
import { HistoryMemory, WatchHistory } from "../../../src/replica/watch/history.ts";
import { Waiting } from "../../../src/replica/watch/waiting.ts";
import { heapBytes, ownText } from "../../harness/heap.ts";

const key = (text: string): ByteString => text as ByteString;

function revisionsAfter(history: WatchHistory, revision: number): number[] {
  return [...history.after(revision)].map((change) => change.revision);
}

Deno.test("A history returns the changes after a revision, also if revisions are missing or repeated", () => {
  const history = new WatchHistory(new HistoryMemory(1_000_000));
  history.reset(10);
  for (const revision of [12, 12, 15]) {
    history.begin(revision);
    history.add(key(`k${revision}`), {});
  }
  history.begin(17);
  assertEquals([history.since, history.revision], [10, 17]);
  assertEquals([10, 11, 12, 14, 15, 17].map((revision) => revisionsAfter(history, revision)), [
    [12, 12, 15],
    [12, 12, 15],
    [15],
    [15],
    [],
    [],
  ]);
});

Deno.test("A history drops its oldest changes beyond its limits, and says since when it is complete", () => {
  const history = new WatchHistory(new HistoryMemory(100_000_000));
  const count = 3 * WATCH_CHANGES_MAX + 7;
  for (let revision = 1; revision <= count; revision++) {
    history.begin(revision);
    history.add(key("k"), undefined);
  }
  assertEquals(history.since, count - WATCH_CHANGES_MAX);
  assertEquals(revisionsAfter(history, 0).length, WATCH_CHANGES_MAX);
  assertEquals(revisionsAfter(history, history.since)[0], history.since + 1);
  const small = new WatchHistory(new HistoryMemory(1000));
  for (let revision = 1; revision <= 3; revision++) {
    small.begin(revision);
    small.add(key("k"), { value: "x".repeat(revision * 400) });
  }
  assertEquals([small.since, revisionsAfter(small, 0)], [2, [3]], "the last change stays, however large");
});

Deno.test("Histories share their memory, and the largest one makes room", () => {
  const memory = new HistoryMemory(100_000);
  const [busy, quiet] = [new WatchHistory(memory), new WatchHistory(memory)];
  const countsAfter = (history: WatchHistory, count: number): number[] => {
    for (let i = 0; i < count; i++) {
      history.begin(history.revision + 1);
      history.add(key("k"), { value: "x".repeat(9700) });
    }
    return [busy, quiet].map((each) => each.revision - each.since);
  };
  assertEquals(countsAfter(busy, 20), [10, 0]);
  assertEquals(countsAfter(quiet, 3), [7, 3]);
  assertEquals(countsAfter(busy, 20), [7, 3]);
  busy.release();
  assertEquals(countsAfter(quiet, 20), [0, 10]);
});

Deno.test("The changes that a history has dropped use no memory", () => {
  const history = new WatchHistory(new HistoryMemory(1000));
  const before = heapBytes();
  for (let revision = 1; revision <= 50; revision++) {
    history.begin(revision);
    history.add(key("k"), { value: ownText(1_000_000) });
  }
  assert(heapBytes() - before < 10_000_000);
  assertEquals(revisionsAfter(history, 0), [50]);
});

Deno.test("Waiting watches are found by their key or prefix", () => {
  const waiting = new Waiting<{ name: string; storeKey: ByteString; isPrefix: boolean }>();
  const watches = [
    { name: "all", storeKey: key(""), isPrefix: true },
    { name: "a", storeKey: key("a"), isPrefix: true },
    { name: "also a", storeKey: key("a"), isPrefix: true },
    { name: "ab", storeKey: key("ab"), isPrefix: true },
    { name: "exactly a", storeKey: key("a"), isPrefix: false },
  ];
  const wanting = (text: string): string[] => [...waiting.wanting(key(text))].map(({ name }) => name).sort();
  for (const watch of watches) waiting.add(watch);
  assertEquals(wanting("a"), ["a", "all", "also a", "exactly a"]);
  assertEquals(wanting("abc"), ["a", "ab", "all", "also a"]);
  assertEquals(wanting("b"), ["all"]);
  for (const watch of watches.slice(0, 3)) waiting.delete(watch);
  assertEquals(wanting("abc"), ["ab"]);
  for (const watch of watches) waiting.delete(watch);
  assert(waiting.isEmpty);
});

Deno.test("Histories shrink without a further change when memory is short, and grow again when it is not", () => {
  const memory = new HistoryMemory(100_000);
  const history = new WatchHistory(memory);
  const fill = (): void => {
    for (let i = 0; i < 200; i++) {
      history.begin(history.revision + 1);
      history.add("k".repeat(800) as ByteString, undefined);
    }
  };
  const bytesWith = (freeBytes: number): number => {
    memory.fitInto(freeBytes);
    return memory.bytesInUse;
  };
  fill();
  assertEquals([bytesWith(100_000), bytesWith(50_000), bytesWith(0)], [100_000, 50_000, 12_000]);
  memory.fitInto(Infinity);
  fill();
  assertEquals(memory.bytesInUse, 100_000);
});
