/** Tests of `.ci/steps.sh`, on a machine where nothing can be installed. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { CI_CHECKS } from "../../scripts/ok.ts";
import { ROOT } from "../../scripts/repository.ts";
import { unless, WHY_NOT_LINUX, whyNoProgram } from "../harness/abilities.ts";
import { type CommandResult, runCommand } from "../harness/processes.ts";

const WHY_NOT = WHY_NOT_LINUX ?? await whyNoProgram("bash");
const CONTRIBUTOR = { USER_ID: "1000", GITHUB_ACTIONS: "" };
const GITHUB = { USER_ID: "1001", GITHUB_ACTIONS: "true" };
const ROOT_USER = { USER_ID: "0", GITHUB_ACTIONS: "" };

/** Runs these steps as a whole run. Shell functions stand in for the programs that would change the machine. */
function runSteps(steps: string, user: Record<string, string>): Promise<CommandResult> {
  const script = `set -euo pipefail
    id() { echo "$USER_ID"; }
    npx() { echo /nowhere/deno; }
    mount() { false; }
    umount() { false; }
    LIMIT_S=60
    source .ci/steps.sh
    install_packages() { false; }
    ${steps}
    finish`;
  return runCommand("bash", ["-c", script], "", { ...user, UPDATE: "" });
}

Deno.test(unless(WHY_NOT, "A contributor without root goes on without a missing program"), async () => {
  const { code, stdout } = await runSteps("provide no-linter", CONTRIBUTOR);
  assertMatch(stdout, /== only root can install no-linter; going on without\n.*\n0 passed, 0 failed\n$/);
  assertEquals(code, 0);
});

Deno.test(unless(WHY_NOT, "On GitHub and as root, a missing program fails the run"), async () => {
  for (const user of [GITHUB, ROOT_USER]) {
    const { code, stdout } = await runSteps("provide no-linter", user);
    assertStringIncludes(stdout, "0 passed, 1 failed");
    assertEquals(code, 1);
  }
});

function wordsAfter(path: string, start: RegExp): string[] {
  return start.exec(Deno.readTextFileSync(join(ROOT, path)))![1]!.split(" ");
}

Deno.test("The gate asks for the program of each check, which would be ignored without it", () => {
  const provided = ["deno", ...wordsAfter(".ci/run", /^provide (.*)/m)];
  const programs = CI_CHECKS.map(({ command }) => command[0]);
  assertEquals(programs.filter((program) => !provided.includes(program)), []);
});

Deno.test("The gate's workflow installs each package that the gate asks for", () => {
  const packages = wordsAfter(".ci/run", /^provide (.*)/m).map((word) => word.split(":").at(-1));
  assertEquals(wordsAfter(".github/workflows/ok.yml", /apt-get install .*-y (.*)/), packages);
});
