/** Tests of `scripts/planted/`: the changes of every planted bug match the code. @module */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { existsSync } from "node:fs";
import { BUG_NAMES, type BugName, bugOf, SEARCHED_BUGS } from "../../scripts/planted/bugs.ts";
import { changed } from "../../scripts/planted/planted_copy.ts";
import { isNoticed } from "../../scripts/planted/search.ts";
import { JUDGES } from "../../src/checker/verdict.ts";
import { type Finding, PROVES_NOTHING } from "../../src/sim/run_judges.ts";

const SOURCES = new URL("../../src/", import.meta.url);

Deno.test("Each change of each planted bug matches the source exactly once", async () => {
  for (const name of BUG_NAMES) {
    const texts = new Map<string, string>();
    for (const change of bugOf(name).changes) {
      const { file } = change;
      const text = texts.get(file) ?? await Deno.readTextFile(new URL(file, SOURCES));
      const after = changed(text, change);
      assert(after !== text, name);
      texts.set(file, after);
    }
  }
  assertThrows(
    () => changed("a a", { file: "x.ts", find: "a", put: "b" }),
    Error,
    "contains this text 2 times",
  );
});

Deno.test("Each planted bug names a test file that exists", () => {
  const isMissing = (name: BugName): boolean =>
    !existsSync(new URL(`../../${bugOf(name).test}`, import.meta.url));
  assertEquals(BUG_NAMES.filter(isMissing), []);
});

Deno.test("Each judge has a planted bug to find", () => {
  const judges = new Set(SEARCHED_BUGS.map((name) => bugOf(name).judge));
  assertEquals(
    judges,
    new Set(
      [
        ...JUDGES,
        "healthy",
        "outage",
        "rest",
        "simulator",
        "watches",
        "read_your_writes",
        "write_order",
      ] as const,
    ),
  );
});

Deno.test("A planted bug that crashes its copy, or only fails requests, is not caught", () => {
  const finding = (judge: string, kind: string, sentence: string): Finding => ({
    judge,
    kind,
    sentence,
    operations: [],
  });
  const lost = finding("kept_writes", "but in the end", "client 1 put v3, but in the end r1 holds nothing");
  assert(isNoticed([lost], "kept_writes"));
  assert(!isNoticed([lost], "availability"));
  assert(
    !isNoticed(
      [finding("simulator", "halt", "r1 halts: TypeError: x is not a function"), lost],
      "kept_writes",
    ),
  );
  assert(!isNoticed([finding("simulator", PROVES_NOTHING, "too few requests succeeded")], "simulator"));
});
