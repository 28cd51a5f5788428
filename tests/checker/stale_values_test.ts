/** Stale gets in histories without versions, and their headlines. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { headlineOf } from "../../src/checker/headline.ts";
import type { Operation } from "../../src/checker/history/history.ts";
import { judgeHistory } from "../../src/checker/judge.ts";
import { renderTimeline } from "../../src/checker/timeline/timeline.ts";
import type { Verdict } from "../../src/checker/verdict.ts";

const [OLD, NEW] = ["c5ecbc2a.105".padEnd(30, "\u0001"), "c5ecbc2a.107..."];

/** Two puts, and a get of the first value, each with its changes. */
function verdictOf(changes: readonly Partial<Operation>[], clockSpreadMs = Infinity): Verdict {
  const operations = [OLD, NEW, OLD].map((value, at): Operation => ({
    client: at,
    op: at < 2 ? "put" : "get",
    key: "c5ecbc2a-3",
    value,
    required: 2,
    coordinator: "n1",
    invokedMs: 20 * at,
    endedMs: 20 * at + 10,
    outcome: "ok",
    acked: [],
    ...changes[at],
  }));
  return judgeHistory({ operations, copies: 3, diskLosses: [], clockSpreadMs }, "quorum");
}

Deno.test("Without versions, a get is stale only if its value was certainly replaced", () => {
  assertEquals(verdictOf([{}, {}, { value: undefined }]).outcome, "violated");
  assertEquals(verdictOf([{ coordinator: "n2" }], 5).outcome, "violated");
  const excused: Partial<Operation>[][] = [
    [{ coordinator: "n2" }],
    [{ endedMs: 20 }],
    [{ outcome: "info", endedMs: Infinity }],
    [{}, { outcome: "fail" }],
    [{}, { endedMs: 40 }],
    [{}, {}, { required: 1 }],
    [{}, {}, { value: NEW }],
    [{}, { op: "delete", value: undefined }, { value: undefined }],
  ];
  for (const changes of excused) assertEquals(verdictOf(changes).outcome, "unknown", JSON.stringify(changes));
});

Deno.test("The headline and the bars of a stale get omit the id of the run and the padding", () => {
  const verdict = verdictOf([]);
  assert(verdict.outcome === "violated");
  assertEquals(
    headlineOf(verdict.violations[0]),
    "A client of n1 got 105 for key 3, after a client of n1 had already put 107.",
  );
  const { operations } = verdict.violations[0];
  const page = renderTimeline({ operations, copies: 3, diskLosses: [], clockSpreadMs: 0 }, verdict);
  assertStringIncludes(page, ">get 3 → 105<");
});
