/** The model `convergent`, on fixed histories. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { headlineOf } from "../../src/checker/headline.ts";
import type { History } from "../../src/checker/history/history.ts";
import { judgeHistory } from "../../src/checker/judge.ts";
import { history } from "./history_notation.ts";

const PUTS = ["c0 put 7=left 0-0", "c1 put 7=a 1-2", "c2 put 7=b 3-4"];

/** The outcome and the headline. Client 1 uses s1 and client 2 uses s2, and they have 10 ms to converge. */
function verdictOn(lines: readonly string[], rest: Partial<History> = {}): string {
  const plain = history(lines, { replicas: ["s1", "s2"], convergenceBoundMs: 10, ...rest });
  const operations = plain.operations.map((each) => ({ ...each, coordinator: `s${each.client}` }));
  const verdict = judgeHistory({ ...plain, operations }, "convergent");
  return `${verdict.outcome}: ${
    headlineOf(verdict.outcome === "violated" ? verdict.violations[0] : verdict)
  }`;
}

Deno.test("convergent: servers may differ for a while, and agree on any value of the run", () => {
  assertEquals(
    verdictOn([...PUTS, "c1 get 7=left 5-6", "c2 get 7 13-14", "c1 get 7=a 15-16", "c2 get 7=a 15-16"]),
    "ok: 7 operations on 1 key by 3 clients; 2 replicas agreed on 1 key 10 ms after the last write",
  );
  assertMatch(verdictOn([...PUTS, "c1 delete 7 5-6", "c1 get 7 17-18", "c2 get 7 17-18"]), /^ok/);
  assertMatch(verdictOn([...PUTS, "c1 put 7=c 5-6 info", "c1 get 7=c 17-18", "c2 get 7=c 17-18"]), /^ok/);
});

Deno.test("convergent: servers that agree too late, or on no value of the run, violate it", () => {
  const cases = [
    [
      ["c1 get 7=a 15-16", "c2 get 7=b 15-16"],
      /s1 got a for key 7, but a client of s2 got b, more than 10 ms/,
    ],
    [["c1 get 7=a 15-16", "c1 get 7=b 17-18", "c2 get 7=b 17-18"], /got a for key 7, but .* got b/],
    [["c1 get 7=b 15-16", "c2 get 7 15-16"], /got b for key 7, but a client of s2 got nothing/],
    [["c1 get 7 15-16", "c2 get 7 15-16"], /got nothing for key 7, after a client of s2 had already put b/],
    [["c1 get 7=left 15-16", "c2 get 7=left 15-16"], /got left for key 7, a value from before the run/],
    [["c1 get 7=z 15-16", "c2 get 7=z 15-16"], /no put had stored z/],
    [["c1 put 7=c 5-6 fail", "c1 get 7=c 15-16", "c2 get 7=c 15-16"], /the put of c had failed/],
  ] as const;
  for (const [gets, headline] of cases) {
    assertMatch(verdictOn([...PUTS, ...gets]), new RegExp(`^violated: .*${headline.source}`));
  }
});

Deno.test("H24: convergent needs a bound, an acknowledged write, and a late get through every server", () => {
  const silent = "unknown: s2 answered no get of key 7 more than 10 ms after the last write";
  assertEquals(verdictOn([...PUTS, "c1 get 7=b 15-16", "c2 get 7 15-16 info"]), silent);
  assertEquals(verdictOn([...PUTS, "c1 get 7=b 15-16", "c2 get 7=b 13-16"]), silent);
  assertEquals(
    verdictOn(["c1 put 7=a 1-2 info", "c1 get 7 15-16", "c2 get 7 15-16"]),
    "unknown: no write was acknowledged",
  );
  assertMatch(verdictOn(PUTS, { convergenceBoundMs: undefined }), /^unknown: .*--converge TIME/);
});
