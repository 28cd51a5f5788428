/** Tests of `src/view/clocks.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { clockTables } from "../../src/view/clocks.ts";
import { configOf } from "../harness/replica_stage.ts";

Deno.test("clocks: a full clock is named, and a version whose entry was dropped is a sibling again", () => {
  const { keyspaces, settings } = configOf({
    memberCount: 1,
    main: { siblings: true },
    settings: { clock_entries_max: 2 },
  });
  const at = (stamp: number) => ({ stamp, origin: `r1.e${stamp}`, wall_ms: 0, value: "x" });
  const copies = [
    { id: "r1", versions: [{ ...at(4), seen: { "r1.e2": 2, "r1.e3": 3 } }] },
    { id: "r2", versions: [at(1), at(2)] },
  ];
  const { rows, notes = [] } = clockTables(copies, keyspaces.get("main")!, settings)[0]!;
  assertMatch(rows.at(-1)!.at(-1)!, /^r1\.e2 .*, r1\.e3 /);
  assertEquals(notes.slice(1).map((note) => note.split(/[:.]/)[0]), [
    "v2 is concurrent with v1",
    "v3 is concurrent with v1",
    "v3 descends from v2",
    "The clock of v3 is full (clock_entries_max = 2)",
  ]);
});

Deno.test("clocks: without siblings, the deps of the winner tell whether it follows another version", () => {
  const { keyspaces, settings } = configOf({ memberCount: 1 });
  const cases: [deps: Record<string, number> | undefined, verdict: RegExp][] = [
    [{ "r1.a": 50 }, /because it follows it: its session had seen v1/],
    [{ [`r1.a@${(49).toString(36)}`]: 55 }, /had seen a later write through the replica of v1/],
    [{ [`r1.a@${(50).toString(36)}`]: 55 }, /by its later time: its deps lack v1/],
    [{ "r1.a": 49, "r3.a": 55 }, /by its later time: its deps lack v1/],
    [{}, /by its later time: it has declared no deps/],
    [undefined, /0\.16\.0 cannot tell/],
  ];
  for (const [deps, verdict] of cases) {
    const winner = { stamp: 60, origin: "r2.a", wall_ms: 0, value: "y" };
    const copies = [
      { id: "r1", versions: [{ stamp: 50, origin: "r1.a", wall_ms: 0, value: "x", deps: {} }] },
      { id: "r2", versions: [winner] },
      { id: "r3", versions: [{ ...winner, deps }] },
    ];
    assertMatch(clockTables(copies, keyspaces.get("main")!, settings)[0]!.notes![0]!, verdict);
  }
});
