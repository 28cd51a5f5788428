/** Tests of `src/storage/sync_pace.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { SyncPace } from "../../src/storage/sync_pace.ts";

/** Makes syncs of this duration, and returns the number of them that blocked the replica. */
function blockedOf(pace: SyncPace, count: number, durationMs: number): number {
  let blocked = 0;
  for (let i = 0; i < count; i++) {
    if (!pace.mayBlock(1000)) continue;
    blocked++;
    pace.onBlocked(durationMs);
  }
  return blocked;
}

Deno.test("Short syncs of a fast disk block the replica, and those of a slow disk hardly ever do", () => {
  assertEquals(blockedOf(new SyncPace(() => 0), 1000, 0.2), 1000);
  const slow = blockedOf(new SyncPace(() => 0), 10_000, 5);
  assert(slow < 60, `${slow} of 10000`);
  assert(!new SyncPace(() => 0).mayBlock(1024 * 1024), "a large sync never does");
});

Deno.test("One stall is enough to call the disk slow, and one fast sync ends that", () => {
  const pace = new SyncPace(() => 0);
  pace.onBlocked(100);
  assertEquals(blockedOf(pace, 200, 0.2), 0);
  assertEquals(blockedOf(pace, 50, 0.2), 50);
  // On a busy machine some syncs take long.
  for (let i = 0; i < 20; i++) assertEquals([blockedOf(pace, 7, 3), blockedOf(pace, 1, 0.2)], [7, 1]);
});
