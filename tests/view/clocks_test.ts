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
