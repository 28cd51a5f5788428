/** The snapshots from which watches get the keys of deleted ranges. @module */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import type { KeySnapshot } from "../../../src/ports.ts";
import { WATCH_BEHIND_MS, WATCH_CHANGES_MAX } from "../../../src/protocol/limits.ts";
import { HistoryMemory, WatchHistory } from "../../../src/replica/watch/history.ts";

const MIB = 1024 * 1024;
const HAS_SPACE = { needsPinnedSpace: false };

/** A history, and a store in which each range has more keys than a history keeps. */
class Stage {
  readonly memory = new HistoryMemory(10 * MIB);
  readonly history = new WatchHistory(this.memory);
  readonly removed = this.memory.removed;
  /** The prefixes whose snapshots have not ended. */
  readonly open = new Set<string>();

  remove(prefix: string, bytes = 0): void {
    const begin = prefix as ByteString;
    const snapshot: KeySnapshot = {
      bytes,
      scan: () => ({ entries: [{ key: begin, value: new Uint8Array() }], more: true }),
      end: () => assert(this.open.delete(prefix), "a snapshot ends once"),
    };
    this.open.add(prefix);
    this.history.begin(this.history.revision + 1);
    this.history.addRemoved({ begin, end: `${prefix}~` as ByteString }, WATCH_CHANGES_MAX + 1, undefined, {
      snapshotKeys: () => snapshot,
    });
  }

  keepFor(prefix: string, nowMs: number): void {
    this.removed.keepFor({ storeKey: prefix as ByteString, isPrefix: true }, 0, nowMs);
  }
}

Deno.test("The snapshots of deleted ranges are limited, and the one that a watch reads stays", () => {
  for (const [bytes, countMax] of [[0, 640], [MIB, 10], [20 * MIB, 1]] as const) {
    const stage = new Stage();
    stage.remove("read", bytes);
    stage.keepFor("read", 0);
    for (let count = 0; count < 700; count++) stage.remove(`other${count}`, bytes);
    assert(stage.open.size <= countMax, `${stage.open.size} snapshots of ${bytes} bytes`);
    assert(stage.open.has("read"));
    assertEquals(stage.history.since, 0, "other watches lose nothing");
  }
});

Deno.test("A snapshot ends after its time, on a full disk, at a compact, and with its change", () => {
  const cases: [name: string, act: (stage: Stage) => void, left: string[]][] = [
    ["before its time", ({ removed }) => removed.tick(WATCH_BEHIND_MS - 1, HAS_SPACE), ["idle", "read"]],
    ["its time", ({ removed }) => removed.tick(WATCH_BEHIND_MS, HAS_SPACE), ["read"]],
    ["the reader's time", ({ removed }) => removed.tick(1000 + WATCH_BEHIND_MS, HAS_SPACE), []],
    ["a full disk", ({ removed }) => removed.tick(1000, { needsPinnedSpace: true }), []],
    ["a compact", ({ removed }) => removed.onCompact(2000), ["read"]],
    ["soon after a compact", ({ removed }) => {
      removed.onCompact(2000);
      removed.tick(6000, HAS_SPACE);
    }, []],
    ["a reset", ({ history }) => history.reset(9), []],
    ["later changes", ({ history }) => {
      for (let count = 1; count < WATCH_CHANGES_MAX; count++) history.add("k" as ByteString, {});
    }, ["read"]],
  ];
  for (const [name, act, left] of cases) {
    const stage = new Stage();
    stage.remove("idle");
    stage.remove("read");
    stage.removed.tick(0, HAS_SPACE);
    stage.keepFor("read", 1000);
    act(stage);
    assertEquals([...stage.open], left, name);
  }
});
