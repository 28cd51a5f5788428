/** Tests of `deno task test`: its filters, its folders, and what it prints. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { incompleteFile, runBatch } from "../../scripts/test/batch.ts";
import { describeFailures, summaryLines, timeLines } from "../../scripts/test/output.ts";
import { processesOf } from "../../scripts/test/run.ts";
import { COSTLY_FILES, pickTests, runOf } from "../../scripts/test/selection.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";

const FILES = ["tests/base/bytes_test.ts", "tests/storage/engine_test.ts", "tests/storage/memtable_test.ts"];
const TEXTS = new Map(FILES.map((path, index) => [path, index === 1 ? "it keeps acknowledged writes" : ""]));

Deno.test("The folder of a file says when it runs, and whether it has a process of its own", () => {
  const paths = ["base/a", "base/b", "base/c", "cluster/d", "cluster/e", "smoke/f", "sim/g"].map((name) =>
    `tests/${name}`
  );
  assertEquals(paths.map(runOf), ["quick", "quick", "quick", "long", "long", "gate", "gate"]);
  assertEquals(processesOf(paths, 2).map((own) => own.map((path) => path.at(-1)).join("")), [
    "d",
    "e",
    "f",
    "g",
    "ac",
    "b",
  ]);
});

Deno.test("Costly files run in the gate, and share their processes", () => {
  assertEquals(new Set(COSTLY_FILES.map(runOf)), new Set(["gate"]));
  const processes = processesOf(COSTLY_FILES, 2);
  assertEquals([processes.length, processes.flat().sort()], [2, COSTLY_FILES.toSorted()]);
});

Deno.test("The test task takes folders and parts of file names as filters", () => {
  assertEquals(pickTests([], TEXTS), { paths: FILES });
  assertEquals(pickTests(["storage", "./tests/base/bytes_test.ts"], TEXTS).paths, [
    FILES[1]!,
    FILES[2]!,
    FILES[0]!,
  ]);
  assertEquals(pickTests(["engine", "storage"], TEXTS).paths, [FILES[1]!, FILES[2]!]);
});

Deno.test("A filter that matches no path is a part of a test's name, and is refused if no file has it", () => {
  const name = "keeps acknowledged writes";
  assertEquals(pickTests(["storage", name], TEXTS), { paths: [FILES[1]!, FILES[2]!], name });
  assertEquals(pickTests([name], TEXTS), { paths: [FILES[1]!], name });
  assertThrows(() => pickTests(["keeps", "acknowledged"], TEXTS), UsageError, "quote it");
  assertThrows(() => pickTests(["keeps nothing"], TEXTS), UsageError, 'no test file has "keeps nothing"');
});

const SAMPLES = "tests/scripts/testdata/samples";

function runSamples(
  names: readonly string[],
  name?: string,
): ReturnType<typeof runBatch> {
  const paths = names.map((each) => `${SAMPLES}/${each}.js`);
  const batch = { paths, name, flags: [], env: { QUARTET_SEED: "7" }, isVerbose: false };
  return runBatch(batch, new AbortController().signal);
}

Deno.test("A failure names its file and test, and has its output and the command that repeats it", async () => {
  const ended = await runSamples(["unloadable", "mixed"]);
  const [unloadable, wrong, step, leak, ...others] = describeFailures(ended);
  assertMatch(
    unloadable!,
    /^FAILED \S+unloadable.js: cannot be loaded\nError: at the top\n[^]* test \S+unloadable.js$/,
  );
  assertMatch(
    wrong!,
    /^FAILED \S+mixed.js: it's <wrong> & a > b\nkept: here\nError: outer\n[^]*Caused by: Error: inner/,
  );
  assertMatch(wrong!, /\nrepeat: QUARTET_SEED=7 .* task test \S+mixed.js 'it'\\''s <wrong> & a > b'$/);
  assertStringIncludes(step!, "> second\nError: in a step");
  assertStringIncludes(leak!, "Leaks detected");
  assertEquals(others, []);
  const summary = summaryLines(ended.results, 1);
  assertEquals(summary[0], `ignored 1 in ${SAMPLES}/mixed.js: there is no nc here`);
  assertEquals(summary.at(-1), "1 passed, 4 failed, 1 ignored in 1 s");
  assertEquals(timeLines(ended.results).length, 2);
});

Deno.test("Progress hears of each test once, and of no step", async () => {
  const batch = { paths: [`${SAMPLES}/mixed.js`], name: undefined, flags: [], env: {}, isVerbose: false };
  const heard: unknown[] = [];
  const { results } = await runBatch(batch, new AbortController().signal, (test) => heard.push(test));
  assertEquals(heard, results.map(({ file, outcome }) => ({ file, hasFailed: outcome === "failed" })));
});

Deno.test("An uncaught error or a crash fails the run, and names the test that was running", async () => {
  for (const [name, shown] of [["rejects", "Error: nobody waits"], ["crashes", ""]] as const) {
    const ended = await runSamples(["mixed", "ending"], name);
    assert(ended.results.some(({ outcome }) => outcome === "failed"));
    const [text, ...others] = describeFailures(ended);
    assertMatch(text!, new RegExp(`^FAILED \\S+ending.js: ${name}\nThe process ended early[^]*${shown}`));
    assertEquals(others, []);
  }
});

Deno.test("A process that exits with 0 before its last test fails, and so does a file without tests", async () => {
  for (const name of ["exiting", "exiting_early", "without_tests"]) {
    const ended = await runSamples([name]);
    assertMatch(summaryLines(ended.results, 1).at(-1)!, / [1-9] failed/, name);
    assertMatch(describeFailures(ended).join("\n"), new RegExp(`^FAILED \\S+${name}.js`));
  }
});

Deno.test("A file is incomplete if the result of one of its tests is missing", () => {
  const batch = { paths: ["a", "b"], flags: [] };
  const results = ["a", "b"].map((file) => ({ file, name: "x", outcome: "passed", seconds: 0 } as const));
  assertEquals(incompleteFile(batch, { a: 1, b: 1 }, results), undefined);
  assertEquals(incompleteFile(batch, { a: 1, b: 2 }, results), "b");
  assertEquals(incompleteFile(batch, { b: 1 }, results), "a");
  assertEquals(incompleteFile({ ...batch, flags: ["--filter", "x"] }, { a: 1, b: 2 }, results), undefined);
});
