/** A violation of linearizability in which each get is legal by itself names two gets. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { History } from "../../src/checker/history/history.ts";
import { judgeHistory } from "../../src/checker/judge.ts";
import { renderTimeline } from "../../src/checker/timeline/timeline.ts";
import { verdictObject } from "../../src/cli/judge/check.ts";
import { history } from "./history_notation.ts";

/** Client N uses server sN. */
function historyOf(lines: readonly string[]): History {
  const plain = history(lines);
  return {
    ...plain,
    operations: plain.operations.map((each) => ({ ...each, coordinator: `s${each.client}` })),
  };
}

const NEW_THEN_OLD = "A client of s3 got the new value b for x, and then a client of s4 got the old value a.";

/** The put of b is slow, and takes effect after that of a. */
const OVERTAKEN = ["c2 put x=b 1-30", "c1 put x=a 2-3", "c3 get x=b 4-5", "c4 get x=a 6-7"];

const CASES: readonly (readonly [readonly string[], string])[] = [
  [OVERTAKEN, NEW_THEN_OLD],
  [["c1 put x=a 1-2", "c2 put x=b 5-30", "c3 get x=b 4-6", "c4 get x=a 7-8"], NEW_THEN_OLD],
  [["c1 put x=a 1-2", "c2 put x=b 3-4 info", "c3 get x=b 5-6", "c4 get x=a 7-8"], NEW_THEN_OLD],
  [["c1 put x=a 1-3", "c2 put x=b 2-6", "c3 get x=b 4-5", "c4 get x=a 7-8"], NEW_THEN_OLD],
  [
    ["c1 put x=a 1-30", "c2 put x=b 1-30", "c5 get x=a 2-3", "c3 get x=b 4-5", "c4 get x=a 6-7"],
    NEW_THEN_OLD,
  ],
  [
    ["c1 put x=a 1-30", "c2 put x=b 2-30", "c3 get x=b 3-4", "c4 get x=a 5-6", "c5 get x=b 7-8"],
    NEW_THEN_OLD,
  ],
  [
    ["c1 put x=a 1-6", "c2 put x=b 1-30", "c3 get x=b 4-5", "c5 get x=b 7-9", "c4 get x=a 8-10"],
    NEW_THEN_OLD,
  ],
  [
    ["c2 put x=b 1-30", "c3 get x=b 4-5", "c4 get x 6-7"],
    "A client of s3 got the new value b for x, and then a client of s4 got nothing.",
  ],
  [
    ["c1 put x=a 1-2", "c2 delete x 3-30", "c3 get x 4-5", "c4 get x=a 6-7"],
    "A client of s3 found x deleted, and then a client of s4 got the old value a.",
  ],
  [
    ["c1 put x=a 1-3", "c2 put x=b 2-4", "c3 get x=a 5-8", "c4 get x=b 6-7"],
    "A client of s3 got a for x, but a client of s4 got b, so they disagree on which write came last.",
  ],
  [
    ["c1 put x=a 1-30", "c3 get x=a 2-3", "c2 put x=b 4-5", "c4 get x=a 6-7"],
    "Clients got a for x both before and after a client of s2 put b.",
  ],
];

Deno.test("The headline names the two gets that contradict each other", () => {
  for (const [lines, headline] of CASES) {
    const verdict = judgeHistory(historyOf(lines), "linearizable");
    assert(verdict.outcome === "violated", lines.join());
    assertEquals(verdict.violations[0].headline, headline, lines.join());
  }
});

Deno.test("--json and the timeline name the two gets too", () => {
  const overtaken = historyOf(OVERTAKEN);
  const verdict = judgeHistory(overtaken, "linearizable");
  const { sentence, violations } = verdictObject(verdict, { model: "linearizable", timeline: undefined });
  assertMatch(String(sentence), /^client 3 got x = b [^,]*, and client 4 got x = a [^,]*, so the later get/);
  assertEquals((violations as { headline: string }[])[0]!.headline, NEW_THEN_OLD);
  assertStringIncludes(renderTimeline(overtaken, verdict), `<h1>${NEW_THEN_OLD}</h1>`);
});
