/** Histories with exactly one violation, each with a corrected twin. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { judgeHistory, type Model } from "../../src/checker/judge.ts";
import { history } from "./history_notation.ts";
import type { WrongCase } from "./wrong_case.ts";
import { WRONG_CAUSALITY } from "./wrong_causality.ts";
import { WRONG_QUORUMS } from "./wrong_quorums.ts";
import { WRONG_REGISTERS } from "./wrong_registers.ts";
import { WRONG_SESSIONS } from "./wrong_sessions.ts";
import { WRONG_SIBLINGS } from "./wrong_siblings.ts";
import { judge } from "../harness/judge_text.ts";
import { encodeHistory } from "../../scripts/sim/encode_history.ts";

const CASES: readonly WrongCase[] = [
  ...WRONG_REGISTERS,
  ...WRONG_QUORUMS,
  ...WRONG_SESSIONS,
  ...WRONG_CAUSALITY,
  ...WRONG_SIBLINGS,
];

for (const { what, model, judge: name, lines, rest, right, sentence, guilty } of CASES) {
  Deno.test(`${model}: reports that ${what}, and nothing else`, () => {
    const wrong = history(lines, rest);
    const verdict = judgeHistory(wrong, model);
    assert(verdict.outcome === "violated", `${verdict.outcome}: ${verdict.sentence}`);
    const [violation] = verdict.violations;
    assertMatch(verdict.sentence, sentence);
    assertEquals(violation.judge, name);
    const numbers = violation.operations.map((each) => wrong.operations.indexOf(each)).sort((a, b) => a - b);
    assertEquals(numbers, [...guilty], verdict.sentence);

    // No other judge reports a violation.
    assertEquals(new Set(verdict.violations.map((each) => each.judge)), new Set([name]));
    // The operations of the violation alone show the same, and so does the encoded history.
    if (guilty.length > 0) {
      const again = judgeHistory({ ...wrong, operations: violation.operations }, model);
      assert(again.outcome === "violated");
      assertEquals(again.violations.find((each) => each.judge === name), violation);
    }
    assertEquals(judge(encodeHistory(wrong), model).sentence, verdict.sentence);

    const twin = "rest" in right
      ? history(lines, right.rest as NonNullable<WrongCase["rest"]>)
      : history(lines.map((line, index) => (right as Record<number, string>)[index] ?? line), rest);
    const twinVerdict = judgeHistory(twin, model);
    assertEquals(twinVerdict.outcome, "ok", twinVerdict.sentence);
  });
}

Deno.test("Every violation has the headline in testdata/headlines.txt (UPDATE=1 renews it)", () => {
  const text = CASES.map(({ what, model, lines, rest }) => {
    const verdict = judgeHistory(history(lines, rest), model);
    assert(verdict.outcome === "violated");
    assertMatch(verdict.violations[0].headline ?? "", /^[A-Z][^@]{1,140}\.$/);
    return `${what}\n  ${verdict.violations[0].headline}\n`;
  }).join("");
  const file = new URL("testdata/headlines.txt", import.meta.url);
  if (Deno.env.get("UPDATE")) Deno.writeTextFileSync(file, text);
  assertEquals(text, Deno.readTextFileSync(file));
});

Deno.test("Every judge has a test here, and violations of causality alone pass the model sessions", () => {
  assertEquals(new Set(CASES.map((each) => each.judge)).size, 7);
  for (const { judge: name, lines, rest } of CASES) {
    const wrong = history(lines, rest);
    if (name === "causality") assertEquals(judgeHistory(wrong, "sessions").outcome, "ok");
    if (name !== "sessions") continue;
    const verdict = judgeHistory(wrong, "causal");
    assert(verdict.outcome === "violated");
    assertEquals(verdict.violations.filter((each) => each.judge !== "sessions"), [], "reported once");
  }
});

Deno.test("A history that cannot be judged, or proves nothing (H24), is unknown with a reason", () => {
  const cases: readonly [Model, readonly string[], WrongCase["rest"], RegExp][] = [
    ["linearizable", [], {}, /^the history has no operations, which proves nothing$/],
    [
      "linearizable",
      ["c1 put x=a 1-2 info", "c1 get x 3-4", "c1 put x=b 5-6 fail:unavailable"],
      {},
      /^only 1 of 3 /,
    ],
    [
      "linearizable",
      ["c1 put x=a 1-2 r1.a@1", "c2 put x=b 1-2 r1.a@2", "c3 get x=a|b 3-4 r1.a@1|r1.a@2"],
      {},
      /^client 3 got x = b \| a .*, but linearizability needs a single value$/,
    ],
    ["quorum", ["c1 put x=a 1-2 r1.a@1"], {}, /^fewer than two replicas have a final state/],
    [
      "quorum",
      ["c1 put x=a 1-2"],
      { finals: ["r1 9 x r1.a@1", "r2 9 x r1.a@1"] },
      /^client 1 put x = a .* but the history has no version for it/,
    ],
    ["quorum", ["c1 put x=a 1-2 r1.a@1"], {
      finals: ["r1 9 x r1.a@1", "r2 9 x r1.a@3"],
      convergenceBoundMs: 10,
    }, /^replicas differ, but a final state was recorded within the 10 ms/],
    [
      "sessions",
      ["c1 put x=a 1-2", "c1 put x=a 3-4", "c1 get x=a 5-6"],
      {},
      /^key x: value a was written more than once/,
    ],
  ];
  for (const [model, lines, rest, expected] of cases) {
    const verdict = judgeHistory(history(lines, rest), model);
    assertEquals(verdict.outcome, "unknown", verdict.sentence);
    assertMatch(verdict.sentence, expected);
  }
  assertMatch(judge("junk", "quorum").sentence, /^the history is malformed: line 1: not JSON/);
});

Deno.test("Compare-and-sets that failed with a conflict count as successful operations", () => {
  const lines = ["c1 put x=a 1-2", "c2 cas x=b>c 3-4 fail:conflict", "c3 cas x=b>c 3-4 fail:conflict"];
  assertEquals(judgeHistory(history(lines), "linearizable").outcome, "ok");
});

Deno.test("An ok verdict says what was checked, and how soon the replicas converged", () => {
  const right = history(["c1 put x=a 1-2 r1.a@1", "c2 get x=a 3-4 r1.a@1"], {
    finals: ["r1 10 x r1.a@1", "r2 10", "r2 32 x r1.a@1"],
  });
  assertEquals(
    judgeHistory(right, "quorum").sentence,
    "2 operations on 1 key by 2 clients; 1 acknowledged write checked; " +
      "2 replicas converged within 30.0 ms of the last fault and write",
  );
  assertEquals(
    judgeHistory(right, "causal").sentence,
    "2 operations on 1 key by 2 clients; 2 sessions with all guarantees; all reads respect causality",
  );
});

Deno.test("An ok verdict says what its model exempts", () => {
  const put = "c1 put x=a 1-2 r1.a@1 need:1 on:r1";
  const exempt = (lines: string[], model: Model, rest = {}): string | undefined => {
    const verdict = judgeHistory({
      ...history(lines, { finals: ["r1 10 x r1.a@1", "r2 10 x r1.a@1"] }),
      copies: 3,
      ...rest,
    }, model);
    assertEquals(verdict.outcome, "ok", verdict.sentence);
    return verdict.sentence.split("; this model exempts ")[1];
  };
  assertEquals(
    exempt([put, "c2 get x 3-4 need:1", "c2 get x=a 5-6 r1.a@1 need:1"], "quorum"),
    "1 stale get whose level does not overlap that of the missed write",
  );
  assertEquals(exempt([put, "c2 get x=a 5-6 r1.a@1 need:1"], "quorum"), undefined);
  assertEquals(
    exempt([put], "quorum", { diskLosses: [{ replica: "r1", atMs: 5 }] }),
    "1 write that only lost disks had acknowledged",
  );
  assertEquals(exempt([put, "c1 get x 3-4 stale"], "sessions"), "1 get marked maybe_stale");
});
