/**
 * Finds the slow tests of tools that need not run: those that passed in the last report, if the tool has not changed
 * since. The report is the base because a fresh clone knows of no other commit on which these tests have passed.
 * @module
 */
import { join } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { ROOT } from "../repository.ts";

/**
 * The code of each tool, as patterns for git. Its tests are the files in `tests/scripts/` with its name. The fuzzer
 * is not listed, because its tests also test the parsers of the replica.
 */
const TOOLS = {
  bench: ["scripts/bench*"],
  report: ["scripts/report*", "scripts/soak*", "scripts/test*"],
};

/** What all tools use. */
const SHARED = ["deno.json", ":(glob)scripts/*.ts"];

/** Those of `paths` that test an unchanged tool. None if the report or git cannot tell. */
export function testsOfUnchangedTools(paths: readonly string[], root = ROOT): string[] {
  const report = attempt(() => Deno.readTextFileSync(join(root, "tests/REPORT.md"))) ?? "";
  // A commit with `+` does not match: other code than that of the commit was tested.
  const commit = /^\| commit \| `([0-9a-f]+)` \|$/m.exec(report)?.[1];
  if (commit === undefined || !report.includes("**Passed:**") || report.includes("only tests that match")) {
    return [];
  }
  const findsNothing = (...args: string[]): boolean => {
    const ended = attempt(() => new Deno.Command("git", { args, cwd: root }).outputSync());
    return ended?.success === true && ended.stdout.length === 0;
  };
  return Object.entries(TOOLS).flatMap(([name, code]) => {
    const files = ["--", ...code, ...SHARED, `tests/scripts/*${name}*`];
    const isUnchanged = findsNothing("diff", "--name-only", commit, ...files) &&
      findsNothing("ls-files", "--others", "--exclude-standard", ...files);
    return isUnchanged
      ? paths.filter((path) => path.startsWith("tests/scripts/") && path.includes(name))
      : [];
  });
}
