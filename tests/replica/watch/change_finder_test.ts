/** The index that resuming watches share. @module */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { Random } from "../../../src/base/random.ts";
import { ChangeFinder } from "../../../src/replica/watch/change_finder.ts";
import { HistoryMemory, WatchHistory } from "../../../src/replica/watch/history.ts";
import type { KeptChange } from "../../../src/replica/watch/kept_change.ts";
import { wantsChange } from "../../../src/replica/watch/waiting.ts";

/** A store in which no range fits into a page. */
const ENDLESS = {
  snapshotKeys: () => ({
    bytes: 0,
    end: () => {},
    scan: () => ({ entries: [], more: true, next: "\0" as ByteString }),
  }),
};

Deno.test("With an index a watch finds the same changes as without, while the history grows and shrinks", () => {
  const random = new Random(1);
  const history = new WatchHistory(new HistoryMemory(20_000));
  const finder = new ChangeFinder(history, 50);
  const drawKey = (): ByteString =>
    Array.from({ length: random.below(4) }, () => random.pick([..."ab"])).join("") as ByteString;
  for (let revision = 1; revision < 1000; revision++) {
    history.begin(revision);
    if (random.chance(200)) history.addRemoved({ begin: drawKey(), end: drawKey() }, 1, undefined, ENDLESS);
    else for (let count = random.below(3); count > 0; count--) history.add(drawKey(), {});
    const wanted = { storeKey: drawKey(), isPrefix: random.chance(500) };
    const after = random.between(history.since, revision + 1);
    const plain = [...history.after(after)].filter((change) => wantsChange(wanted, change));
    assertEquals([...finder.after(after, wanted)], plain, `at revision ${revision}`);
  }
});

Deno.test("Watches that resume together do not each read the whole history", () => {
  let readCount = 0;
  const history = new class extends WatchHistory {
    override *after(revision: number): Iterable<KeptChange> {
      for (const change of super.after(revision)) yield (readCount++, change);
    }
  }(new HistoryMemory());
  const keys = Array.from({ length: 2000 }, (_, number) => `k${number}` as ByteString);
  for (const key of keys) {
    history.begin(history.revision + 1);
    history.add(key, {});
  }
  const finder = new ChangeFinder(history);
  for (const storeKey of keys) assertEquals([...finder.after(0, { storeKey, isPrefix: false })].length, 1);
  assert(readCount < 100 * keys.length, `${readCount} changes were read`);
});
