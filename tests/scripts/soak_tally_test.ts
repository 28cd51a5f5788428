/** Tests of `scripts/soak/`: summaries of single runs and of all runs. @module */
import { assert, assertEquals } from "@std/assert";
import { describeMarks, listMarks } from "../../scripts/soak/mark_list.ts";
import { describeSoak, runsToShrink, SoakTally } from "../../scripts/soak/soak_tally.ts";
import { type RunSummary, summariseRun } from "../../scripts/soak/run_summary.ts";
import type { MarkCounts } from "../../src/base/mark.ts";
import { simulate } from "../../src/sim/simulation.ts";

const RUN: RunSummary = {
  seed: 4,
  trace: "aa",
  operationCount: 300,
  okCount: 200,
  simulatedMs: 60_000,
  overBudgetCount: 1,
  operations: { put: { ok: 200, fail: 99, info: 1 } },
  faults: { kill: 2 },
  judges: { read_values: { historyCount: 2, objectionCount: 1 } },
  marks: ["log: cut"],
};

const NAMES = ["log: cut", "log: damaged"];

Deno.test("The summary of a soak does not depend on the order of its runs", () => {
  const runs: RunSummary[] = [
    RUN,
    { ...RUN, seed: 3, trace: "bb", wrong: "two values" },
    { ...RUN, seed: 9 },
  ];
  const [summary, other] = [runs, runs.toReversed()].map((each) => {
    const tally = new SoakTally(NAMES);
    for (const run of each) tally.add(run);
    return tally.summary(2);
  });
  assertEquals(summary, other);
  assertEquals(
    describeSoak(summary!),
    "3 seeds in 2.0 s (1.5/s), 0.1 simulated hours, 6 faults, 600 of 900 requests succeeded, searches over budget: 3",
  );
  assertEquals(summary!.failed, [{ seed: 3, wrong: "two values" }]);
  assertEquals(summary!.traces.map(({ seed }) => seed), [3, 4, 9]);
  assertEquals(summary!.operations.put, { ok: 600, fail: 297, info: 3 });
  assertEquals(summary!.operations.get, { ok: 0, fail: 0, info: 0 });
  assertEquals(summary!.faults["kill"], 6);
  assertEquals(summary!.faults["wipe"], 0);
  assertEquals(summary!.judges, { read_values: { historyCount: 6, objectionCount: 3 } });
  assertEquals(summary!.marks, { "log: cut": 3, "log: damaged": 0 });
  assertEquals(describeMarks(summary!.marks), ["marks: 1 of 2 reached", "  never: log: damaged"]);
});

Deno.test("A summary contains the traces of the smallest seeds only", () => {
  const tally = new SoakTally(NAMES);
  for (const seed of [30, 31, 8, ...Array.from({ length: 9 }, (_, index) => 20 - index), 7]) {
    tally.add({ ...RUN, seed, trace: `t${seed}` });
  }
  const { runCount, traces } = tally.summary(1);
  assertEquals(runCount, 13);
  assertEquals(
    traces,
    [7, 8, 12, 13, 14, 15, 16, 17, 18, 19].map((seed) => ({ seed, trace: `t${seed}` })),
  );
});

Deno.test("Runs that ended with an error do not count towards the failures to shrink", () => {
  const failed = [1, 2, 3, 4, 5].map((seed) => ({
    seed,
    wrong: "x",
    ...(seed < 3 && { isBroken: true as const }),
  }));
  assertEquals(runsToShrink(failed, 2).map(({ seed }) => seed), [3, 4]);
});

Deno.test("All marks in the sources are listed, and a run reaches no others", async () => {
  const names = await listMarks();
  assert(names.includes("writes: refused for a full disk"));
  const marks: MarkCounts = new Map();
  await simulate(7, { marks });
  assert(marks.size > 0);
  assertEquals([...marks.keys()].filter((name) => !names.includes(name)), []);
});

Deno.test("The summary of a run counts its operations, faults and judges", async () => {
  const marks: MarkCounts = new Map();
  const result = await simulate(7, { marks, readRepair: "background" });
  const summary = summariseRun(result, marks);
  assertEquals(summary.marks, [...marks.keys()]);
  assertEquals([summary.seed, summary.trace, summary.wrong], [7, result.trace, undefined]);
  const ended = Object.values(summary.operations).flatMap((outcomes) => Object.values(outcomes));
  // They include the final read of each key.
  assert(ended.reduce((sum, count) => sum + count, 0) > summary.operationCount);
  assert(Object.values(summary.faults).some((count) => count > 0));
  assertEquals(summary.judges["read_values"], { historyCount: result.histories.size, objectionCount: 0 });
  assertEquals(JSON.parse(JSON.stringify(summary)), summary);
});
