/** Tests that the report does not repeat what `deno task test --all` has run. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import type { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { runCommand } from "../harness/processes.ts";
import { WELL } from "./report_sample.ts";
import { runScript, smallRepository, writeFiles } from "./small_repository.ts";

const WHY_NOT = await whyNoProgram("git");

/** A test file that adds a line with its name to `ran.txt`, and then runs `code`. */
function noting(name: string, code = ""): string {
  return `Deno.writeTextFileSync("ran.txt", "${name}\\n", { append: true }); Deno.test("x", () => {}); ${code}`;
}

function printing(results: unknown): string {
  return `console.log(JSON.stringify(${JSON.stringify(results)}));`;
}

/** A committed repository with these test files, whose simulations only print results. */
async function committed(tests: Readonly<Record<string, string>>): Promise<PlantedCopy> {
  const copy = await smallRepository({
    ...tests,
    "scripts/soak.ts": printing(WELL.soak.value),
    "scripts/operator.ts": printing(WELL.operators),
    "main.ts": printing(WELL.scores.value),
  });
  const author = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
  for (const args of [["init"], ["add", "deno.json", "main.ts"], ["commit", "--message", "test"]]) {
    const { code, stderr } = await runCommand("git", ["-C", copy.root, ...author, ...args]);
    assertEquals(code, 0, stderr);
  }
  writeFiles(copy, { "dist/quartet": "a build", "dist/same": "a build", "dist/other": "another build" });
  return copy;
}

/** Runs a script of the copy, and returns the names of the test files that it has loaded. */
async function filesRunBy(...[copy, words, env]: Parameters<typeof runScript>): Promise<string[]> {
  writeFiles(copy, { "ran.txt": "" });
  const { code, stdout, stderr } = await runScript(copy, words, env);
  assertEquals(code, 0, stdout + stderr);
  return Deno.readTextFileSync(join(copy.root, "ran.txt")).split("\n").filter((line) => line !== "").sort();
}

function longRun({ root }: PlantedCopy, ...more: string[]): [string, ...string[]] {
  return ["scripts/test.ts", "--all", "--shipped", join(root, "dist/quartet"), ...more];
}

function report({ root }: PlantedCopy, build = "same"): [string, ...string[]] {
  return ["scripts/report.ts", "--shipped", join(root, "dist", build)];
}

Deno.test(
  unless(WHY_NOT, "After the long run, the report runs only the files with ignored tests again"),
  async () => {
    await using copy = await committed({
      "tests/base/whole_test.ts": noting("whole"),
      "tests/base/partial_test.ts": noting("partial", 'Deno.test("y", { ignore: true }, () => {});'),
    });
    assertEquals(await filesRunBy(copy, longRun(copy)), ["partial", "whole"]);
    assertEquals(await filesRunBy(copy, report(copy)), ["partial"]);
    assertStringIncludes(
      Deno.readTextFileSync(join(copy.root, "tests/REPORT.md")),
      "| all | 2 | 2 | 0 | 1 |",
    );
    assertEquals(
      await filesRunBy(copy, longRun(copy)),
      ["partial", "whole"],
      "the long run takes no results",
    );
  },
);

Deno.test(unless(WHY_NOT, "The report takes no results of a run under other conditions"), async () => {
  await using copy = await committed({ "tests/base/whole_test.ts": noting("whole") });
  const cases: { name: string; build?: string; env?: Record<string, string>; words?: string[] }[] = [
    { name: "another build", build: "other" },
    { name: "a test that accepts any output", env: { UPDATE: "1" } },
    { name: "a setting of a test", env: { QUARTET_PLAYS: "1" } },
    { name: "a filter", words: ["whole_test"] },
    { name: "a flag of deno test", words: ["--", "--filter", "x"] },
  ];
  for (const { name, build, env, words = [] } of cases) {
    await filesRunBy(copy, longRun(copy, ...words), env);
    assertEquals(await filesRunBy(copy, report(copy, build)), ["whole"], name);
    Deno.removeSync(join(copy.root, "dist/report"), { recursive: true });
  }
});

Deno.test(unless(WHY_NOT, "The long run keeps no results that end after a change to the code"), async () => {
  const change = 'Deno.writeTextFileSync("main.ts", "\\n", { append: true });';
  await using copy = await committed({ "tests/base/changing_test.ts": noting("changing", change) });
  await filesRunBy(copy, longRun(copy));
  writeFiles(copy, { "main.ts": printing(WELL.scores.value) });
  assertEquals(await filesRunBy(copy, report(copy)), ["changing"]);
});
