/** Tests of `deno task test`: its filters, its lists, and what it prints. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { incompleteFile, runBatch } from "../../scripts/test/batch.ts";
import { budgetLines, deal } from "../../scripts/test/costs.ts";
import { describeFailures, summaryLines, timeLines } from "../../scripts/test/output.ts";
import {
  pickListed,
  pickTests,
  readList,
  readTestFiles,
  SHIPPED_LIST,
  SLOW_LIST,
} from "../../scripts/test/selection.ts";
import { testsOfUnchangedTools } from "../../scripts/test/tools.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";

const FILES = ["tests/base/bytes_test.ts", "tests/storage/engine_test.ts", "tests/storage/memtable_test.ts"];
const TEXTS = new Map(FILES.map((path, index) => [path, index === 1 ? "it keeps acknowledged writes" : ""]));

Deno.test("Each file in the lists of slow and of shipped tests exists, and is listed once", () => {
  const all = readTestFiles();
  for (const paths of [SLOW_LIST, SHIPPED_LIST].map(readList)) {
    assertEquals(paths.filter((path) => !all.has(path)), []);
    assertEquals(paths, [...new Set(paths)]);
  }
});

Deno.test("Files are dealt by their cost, and neighbours stay together", () => {
  const costs: Record<string, number> = { a: 1, b: 1, c: 1, d: 2, e: 6 };
  assertEquals(deal(Object.keys(costs), 2, (path) => costs[path]!), [["e"], ["a", "b", "c", "d"]]);
});

Deno.test("A quick test that takes more than its share is named, and so is a sum over the budget", () => {
  const cheap = {
    file: "a_test.ts",
    name: "cheap",
    outcome: "passed",
    seconds: 9,
    cpuSeconds: 0.01,
  } as const;
  const many = Array(200).fill(cheap);
  assertEquals(budgetLines(many), ["200 quick tests took 2.0 s of CPU time: within their budget of 30 s"]);
  assertEquals(budgetLines([...many, { ...cheap, name: "dear", cpuSeconds: 30 }]).slice(1), [
    " 30.00 s  a_test.ts :: dear",
    "201 quick tests took 32.0 s of CPU time: OVER their budget of 30 s",
  ]);
});

/** This test also runs by default, to notice a replica that does not start, answer or survive a kill. */
const ESSENTIAL = ["tests/cluster/real_cluster_example_test.ts"];

Deno.test("Tests that start clusters of processes are slow tests, except the essential ones", () => {
  const slow = readList(SLOW_LIST);
  const missing: string[] = [];
  for (const [path, text] of readTestFiles()) {
    if (slow.includes(path) || ESSENTIAL.includes(path)) continue;
    const isStarting =
      /^ *(await using \w+ = )?(await )?(clusterTest|LocalCluster\.start|RealCluster\.start|new Members)\(/m
        .test(text);
    if (isStarting && !text.includes("inProcess: true")) missing.push(path);
  }
  assertEquals(missing, [], "give these clusters inProcess: true, or add the files to tests/slow.txt");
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

Deno.test({
  ...unless(
    await whyNoProgram("sh", "git"),
    "The tests of a tool are left out only if it is unchanged since a whole report that passed",
  ),
  fn: () => {
    const root = Deno.makeTempDirSync({ prefix: "quartet-tools-" });
    const sh = (line: string): string => {
      const env = { PATH: Deno.env.get("PATH")! };
      const { success, stdout } = new Deno.Command("sh", {
        args: ["-ec", line],
        cwd: root,
        env,
        clearEnv: true,
      }).outputSync();
      assert(success, line);
      return new TextDecoder().decode(stdout).trim();
    };
    const commit = (): string =>
      sh("git add .; git -c user.name=a -c user.email=a@b commit -qm a --allow-empty; git rev-parse HEAD");
    const [bench, report] = ["tests/scripts/engine_bench_test.ts", "tests/scripts/report_task_test.ts"];
    const leftOut = (tested: string, verdict = "**Passed:**"): string[] => {
      Deno.writeTextFileSync(`${root}/tests/REPORT.md`, `${verdict}\n| commit | \`${tested}\` |\n`);
      return testsOfUnchangedTools([bench, report, "tests/scripts/lab_test.ts"], root);
    };
    try {
      sh("git init -q; mkdir -p tests scripts/report");
      const first = commit();
      assertEquals(leftOut(first), [bench, report]);
      for (const unknown of [`${first}+`, "0123abcd"]) assertEquals(leftOut(unknown), []);
      for (const verdict of ["**Failed:**", "**Passed:** only tests that match"]) {
        assertEquals(leftOut(first, verdict), []);
      }
      sh("touch scripts/report/new.ts");
      assertEquals(leftOut(first), [bench]);
      commit();
      commit();
      assertEquals(leftOut(first), [bench]);
    } finally {
      Deno.removeSync(root, { recursive: true });
    }
  },
});

const SAMPLES = "tests/scripts/testdata/samples";

function runSamples(
  names: readonly string[],
  name?: string,
  only?: readonly string[],
): ReturnType<typeof runBatch> {
  const paths = names.map((each) => `${SAMPLES}/${each}.js`);
  const batch = { paths, name, only, flags: [], env: { QUARTET_SEED: "7" }, isVerbose: false };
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

Deno.test("The dear tests include those that their list names in slow files, and the quick tests do not", () => {
  const [slow, named] = ["tests/cluster/leaks_test.ts", "tests/client/library/steering_test.ts"];
  const paths = [FILES[0]!, slow, named];
  assertEquals(pickListed(paths, { isDear: false }).paths, [FILES[0]!]);
  const dear = pickListed(paths, { isDear: true });
  assertEquals(dear.paths, [FILES[0]!, named]);
  assert(dear.only!.some((line) => line.startsWith(named)));
});

Deno.test({
  ...unless(
    Deno.build.os === "linux" ? undefined : "it needs /proc",
    "A listed test runs without the rest of its file, and its cost includes its grandchildren",
  ),
  fn: async () => {
    const only = ["computes in a grandchild", "was renamed"].map((name) => `${SAMPLES}/parent.js :: ${name}`);
    const [listed, unknown, ...others] = (await runSamples(["parent"], undefined, only)).results;
    assert(listed!.childSeconds! >= 0.15, `${listed!.childSeconds} s`);
    assertStringIncludes(unknown!.error!, `does not exist: ${only[1]}`);
    assertEquals(others, []);
  },
});
