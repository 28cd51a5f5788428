/** Tests of the changes that `watch-leader` reports. @module */
import { assertEquals } from "@std/assert";
import { type GroupView, LeaderWatch } from "../../../src/cli/view/leader_watch.ts";
import type { GroupStatus } from "../../../src/protocol/status.ts";

function viewAt(ms: number, id: string, role: GroupStatus["role"], term: number, electedMs = 0): GroupView {
  return {
    id,
    askedMs: ms,
    answeredMs: ms,
    group: {
      keyspace: "ledger",
      role,
      voter: true,
      term,
      commit: 0,
      applied: 0,
      last: 0,
      log: 0,
      members: [],
      elected: { leader: id, term, ms_ago: ms - electedMs },
    },
  };
}

Deno.test("A change of leader is reported once, with the time without a leader", () => {
  const watch = new LeaderWatch();
  assertEquals(watch.look(100, [viewAt(100, "r1", "leader", 1, 20), viewAt(100, "r2", "follower", 1)]), {
    atMs: 20,
    term: 1,
    leader: "r1",
  });
  assertEquals(watch.look(200, [viewAt(200, "r1", "leader", 1, 20)]), undefined);
  assertEquals(watch.look(300, [viewAt(300, "r2", "candidate", 2)]), undefined);
  assertEquals(watch.look(900, [viewAt(900, "r2", "leader", 2, 850)]), {
    atMs: 850,
    term: 2,
    leader: "r2",
    withoutMs: 650,
  });
});

Deno.test("A leader of an earlier term is never reported", () => {
  const watch = new LeaderWatch();
  watch.look(100, [viewAt(100, "r2", "leader", 2, 50)]);
  assertEquals(
    watch.look(200, [viewAt(200, "r1", "leader", 1), viewAt(200, "r2", "leader", 2, 50)]),
    undefined,
  );
  assertEquals(watch.look(300, [viewAt(300, "r1", "leader", 1)]), undefined);
});

Deno.test("A missing leader is reported once, after a second", () => {
  const watch = new LeaderWatch();
  watch.look(100, [viewAt(100, "r1", "leader", 1)]);
  assertEquals(watch.look(1000, [viewAt(1000, "r2", "candidate", 3)]), undefined);
  assertEquals(watch.look(1100, [viewAt(1100, "r2", "candidate", 4)]), { atMs: 100, term: 4 });
  assertEquals(watch.look(2500, []), undefined);
  assertEquals(watch.look(3000, [viewAt(3000, "r2", "leader", 5, 2900)]), {
    atMs: 2900,
    term: 5,
    leader: "r2",
    withoutMs: 2800,
  });
});
