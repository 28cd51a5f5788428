/**
 * Tests of `scripts/report.ts` and `scripts/report/`: the page has all results, and failures first.
 * @module
 */
import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { guardsOf, parseHazards } from "../../scripts/report/hazard.ts";
import { KeptStages, type TimedResults } from "../../scripts/report/kept_stages.ts";
import { parseReportOptions } from "../../scripts/report/options.ts";
import { renderReport } from "../../scripts/report/page.ts";
import { bugsFoundBy, omissionsOf, problemsOf } from "../../scripts/report/report_data.ts";
import { testKindOf } from "../../scripts/report/test_kind.ts";
import { ROOT } from "../../scripts/repository.ts";
import type { TestResult } from "../../scripts/test/results.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { RED, shapeOf, WELL } from "./report_sample.ts";

function golden(name: string): URL {
  return new URL(`testdata/${name}`, import.meta.url);
}

for (const [name, data] of [["report_well.md", WELL], ["report_red.md", RED]] as const) {
  Deno.test(`A report is the page ${name}, and UPDATE=1 writes a new one`, async () => {
    const page = renderReport(data);
    if (Deno.env.get("UPDATE") === "1") await Deno.writeTextFile(golden(name), page);
    assertEquals(page, await Deno.readTextFile(golden(name)));
  });
}

const NEW_SHAPE =
  "the structure of the page has changed: write a new page with `deno task report`, or quickly a small one with " +
  "`deno task report --tests tests/base --seeds 20`";

Deno.test("tests/REPORT.md has the structure that deno task report writes, and names its commit", async () => {
  const page = await Deno.readTextFile(join(ROOT, "tests/REPORT.md"));
  assertEquals(shapeOf(page), shapeOf(renderReport(WELL)), NEW_SHAPE);
  assertMatch(page, /^\| commit \| `[0-9a-f]{7,40}\+?` \|$/m);
  assertMatch(page, /^\| made \| \d{4}-\d{2}-\d{2} \d{2}:\d{2} UTC \|$/m);
  assertMatch(page, /^\*\*(Passed|Failed):\*\* /m);
});

Deno.test("A report names failed tests, runs and scores, and parts with a bad exit code", () => {
  assertEquals(problemsOf(WELL), []);
  assertEquals(problemsOf(RED), [
    "1 of 6 tests failed",
    "22 of 2000 simulated runs failed",
    "seeds of the operator failed: 7",
    "1 of 1 scored scenarios failed",
  ]);
  const broken = (part: "soak" | "scores"): string[] =>
    problemsOf({ ...WELL, [part]: { ...WELL[part]!, exitCode: 3 } });
  for (const part of ["soak", "scores"] as const) {
    assertEquals(broken(part).length, 1, part);
    assertMatch(broken(part)[0]!, /exit code 3/);
  }
  assertEquals(problemsOf({ ...WELL, tests: [] }), ["no test ran"]);
});

Deno.test("A report lists the parts that it leaves out", () => {
  assertEquals(omissionsOf(WELL), []);
  assertEquals(omissionsOf({ ...WELL, filter: "storage" }), [
    "only tests that match `storage` ran",
  ]);
  const [hazard] = WELL.hazards;
  const guards = hazard!.guards.slice(1);
  assertEquals(omissionsOf({ ...WELL, hazards: [{ ...hazard!, guards }] }), ["no test of H5 ran"]);
  assertEquals(omissionsOf({ ...WELL, hazards: [{ ...hazard!, guards: [] }] }), ["no test of H5 ran"]);
});

Deno.test("A bug counts as found once, and only if a test that plants it has passed", () => {
  const result = (name: string, outcome: TestResult["outcome"]): TestResult => ({
    file: "x_test.ts",
    name,
    outcome,
    seconds: 0,
  });
  const tests = [
    result("A judge finds the planted bug vote_twice", "passed"),
    result("With the planted bug vote_twice, a term has two leaders", "passed"),
    result("A judge finds the planted bug forget_owed", "failed"),
    result("Each planted bug names a test that exists", "passed"),
  ];
  assertEquals(bugsFoundBy(tests), ["vote_twice"]);
});

Deno.test("The tests of a hazard are those with its number in their names", () => {
  assertEquals(parseHazards("| hazard | what |\n| --- | --- |\n| H6 | two values |\n"), ["H6"]);
  const results = ["H6: a stamp is new", "H60 is another", "A round tells its story"]
    .map((name): TestResult => ({ file: "tests/r/clock_test.ts", name, outcome: "passed", seconds: 1 }));
  assertEquals(guardsOf("H6", results), [results[0]!]);
});

Deno.test("The kind of a test file follows from its path and text", () => {
  assertEquals(testKindOf("tests/cluster/changes/upgrade_test.ts", ""), "cluster");
  assertEquals(testKindOf("tests/storage/engine_property_test.ts", ""), "property");
  assertEquals(
    testKindOf("tests/replica/eventual/rounds_test.ts", 'from "../harness/transcript.ts"'),
    "transcript",
  );
  assertEquals(testKindOf("tests/base/hash_test.ts", ""), "unit");
});

Deno.test("Wrong flags of the report task are refused with the allowed values", () => {
  assertEquals(parseReportOptions([]), {
    isHelp: false,
    seeds: 1000,
    filter: undefined,
    shipped: undefined,
    output: "tests/REPORT.md",
  });
  assertThrows(
    () => parseReportOptions(["--seeds", "0"]),
    UsageError,
    "--seeds 0: must be a number from 1 to ",
  );
  assertThrows(() => parseReportOptions(["all"]), UsageError, "only flags");
});

Deno.test("A stage runs again unless it has passed on the same clean commit, with the same inputs", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    let runCount = 0;
    const run = (commit: string, { seeds = 1, passes = true, madeAt = "" } = {}): Promise<number> =>
      new KeptStages(directory, { ...WELL.surroundings, commit, madeAt }).run(
        { name: "seeds", inputs: [seeds], run: () => Promise.resolve(++runCount), hasPassed: () => passes },
      );
    assertEquals([await run("a1", { passes: false }), await run("a1")], [1, 2]);
    assertEquals(await run("a1", { madeAt: "later" }), 2);
    assertEquals([await run("a1", { seeds: 2 }), await run("b2", { seeds: 2 })], [3, 4]);
    assertEquals([await run("b2+"), await run("b2+")], [5, 6]);
    const other = new KeptStages(directory, { ...WELL.surroundings, commit: "b2", systems: ["another"] });
    await other.run({
      name: "seeds",
      inputs: [2],
      run: () => Promise.reject(new Error()),
      hasPassed: () => true,
    });
    assertEquals(other.surroundings.systems, ["another", ...WELL.surroundings.systems]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("After an interruption or a failure, only the test files that have not passed run again", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const ran: string[] = [];
    const run = (commit: string, { failing = "", stopsAt = "" } = {}): Promise<TimedResults> =>
      new KeptStages(directory, { ...WELL.surroundings, commit }).runTests({
        name: "tests",
        inputs: [],
        paths: ["a", "b", "c"],
        run: (paths, onBatch) =>
          Promise.resolve(paths.map((file) => {
            if (file === stopsAt) throw new Error("interrupted");
            ran.push(file);
            const result = {
              ...WELL.tests[0]!,
              file,
              outcome: file === failing ? "failed" : "passed",
            } as const;
            onBatch([result]);
            return result;
          })),
      });
    await assertRejects(() => run("a1", { failing: "a", stopsAt: "c" }), Error, "interrupted");
    const { results } = await run("a1");
    assertEquals(ran.splice(0), ["a", "b", "a", "c"]);
    assertEquals(results.map(({ file, outcome }) => `${file} ${outcome}`), [
      "a passed",
      "b passed",
      "c passed",
    ]);
    await run("b2");
    assertEquals(ran, ["a", "b", "c"]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
