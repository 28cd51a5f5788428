/** Tests of `src/cli/view/change_plan.ts`. @module */
import { assertEquals } from "@std/assert";
import { type ChangePlan, moveLines, plannedCopyLines, planOf } from "../../../src/cli/view/change_plan.ts";
import { configOf, type StageOptions } from "../../harness/replica_stage.ts";

/** The plan for the change from one configuration to another. */
function planFrom(before: StageOptions, after: StageOptions, gone?: string[]): ChangePlan {
  return planOf(configOf(before), configOf(after), { gone });
}

Deno.test("A plan names members, keyspaces, settings and the keys that replicas copy", () => {
  assertEquals(planFrom({}, { settings: { hints_per_second: 7 } }).changes, ["hints_per_second: 5000 → 7"]);
  const copies = planFrom(
    { memberCount: 3, main: { replication: 2 } },
    { memberCount: 4, main: { replication: 3 } },
  );
  assertEquals(
    [copies.changes, copies.leaderless[0]],
    [[
      "r4 joins",
      "keyspace main: keys=byte partitioner=all replication=2 → keys=byte partitioner=all replication=3",
      "copies of the keys of main: r3 100 %",
    ], undefined],
  );
  const added = planFrom({ memberCount: 3 }, { memberCount: 3, others: { carts: {} } });
  assertEquals(added.changes, ["keyspace carts is new: keys=byte partitioner=all replication=3"]);
  const hidden = planFrom({ memberCount: 3, others: { carts: {} } }, { memberCount: 3 });
  assertEquals(hidden.changes, ["keyspace carts is removed; its data stays on disk"]);
  assertEquals(planFrom({}, { main: { read_repair: "off" } }).changes, [
    "keyspace main: read_repair background → off",
  ]);
  const strong = { mode: "strong" } as const;
  assertEquals(planFrom({ main: strong }, { main: { ...strong, leader_lease: true } }).changes, [
    "keyspace main: leader_lease false → true",
  ]);
  assertEquals(planFrom({}, {}, ["r9"]).changes, ["r9 is forgotten"]);
});

Deno.test("A plan says how much replicas copy, and a running move how far they are", () => {
  const [keys, bytes] = [57_012, 59_292_480];
  const rate = { keys_per_second: 1456, bytes_per_second: 1_514_700 };
  assertEquals(plannedCopyLines([{ replica: "r5", keys, bytes, ...rate, takes_ms: 39_148 }]), [
    "r5 copies about 57012 keys (59.3 MB), in about 39 s at 1456 keys/s (1.5 MB/s)",
  ]);
  const none = { replica: "r5", keys, bytes, copied_keys: 0, copied_bytes: 0 };
  const half = { ...none, replica: "r6", copied_keys: 28_506, copied_bytes: 29_646_240 };
  const copies = [none, { ...half, keys_per_second: 1900, bytes_per_second: 1_976_416, left_ms: 15_000 }];
  assertEquals(moveLines({ step: "copy", waits_for: "r5 copies its keys", copies }), [
    "keys move (copy): r5 copies its keys",
    "r5 has copied 0 of about 57012 keys (0 B of 59.3 MB)",
    "r6 has copied 28506 of about 57012 keys (29.6 MB of 59.3 MB), at 2.0 MB/s; about 15 s left",
  ]);
  assertEquals(moveLines({ step: "hand over", copies: [] }), ["keys move (hand over): begins"]);
});

Deno.test("The loss of the majority of a strong keyspace is refused", () => {
  const leaderless = (before: StageOptions, after: StageOptions, gone?: string[]): string | undefined =>
    planFrom(before, after, gone).leaderless[0];
  const strong = { keys: "text", mode: "strong" } as const;
  assertEquals(
    leaderless({ memberCount: 4, main: strong }, { memberCount: 3, main: strong }, ["r4"]),
    undefined,
  );
  assertEquals(
    leaderless({ memberCount: 4, main: strong }, { memberCount: 2, main: strong }, ["r3", "r4"]),
    "main",
  );
});

Deno.test("A replica that a move adds can be removed with --gone before it counts", () => {
  const main = { keys: "text", mode: "strong" } as const;
  const [one, two] = [1, 2].map((memberCount) => configOf({ memberCount, main })) as [
    ReturnType<typeof configOf>,
    ReturnType<typeof configOf>,
  ];
  assertEquals(planOf(two, one, { gone: ["r2"], counting: one }).leaderless[0], undefined);
  assertEquals(
    planOf(two, one, { gone: ["r2"] }).leaderless[0],
    "main",
  );
});
