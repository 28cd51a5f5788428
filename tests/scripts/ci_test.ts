/** Tests of `.ci/steps.sh`, on a machine where nothing can be installed. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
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

Deno.test(
  unless(WHY_NOT, "A contributor without root is told at the end which steps were skipped"),
  async () => {
    const { code, stdout } = await runSteps(
      "provide no-linter; step_if_installed lint no-linter",
      CONTRIBUTOR,
    );
    assertMatch(stdout, /== lint SKIPPED: no-linter is not installed\n0 passed, 0 failed\n$/);
    assertEquals(code, 0);
  },
);

Deno.test(unless(WHY_NOT, "A step whose program is installed can fail for a contributor too"), async () => {
  assertEquals((await runSteps("step_if_installed lint false", CONTRIBUTOR)).code, 1);
});

Deno.test(unless(WHY_NOT, "On GitHub and as root, a missing program fails the run"), async () => {
  for (const user of [GITHUB, ROOT_USER]) {
    for (const steps of ["provide no-linter", "step_if_installed lint no-linter"]) {
      const { code, stdout } = await runSteps(steps, user);
      assertStringIncludes(stdout, "0 passed, 1 failed", steps);
      assertEquals(code, 1, steps);
    }
  }
});

Deno.test("The gate's workflow installs each package that the gate asks for", () => {
  const wordsAfter = (path: string, start: RegExp): string[] =>
    start.exec(Deno.readTextFileSync(join(ROOT, path)))![1]!.split(" ");
  const packages = wordsAfter(".ci/run", /^provide (.*)/m).map((word) => word.split(":").at(-1));
  assertEquals(wordsAfter(".github/workflows/ok.yml", /apt-get install .*-y (.*)/), packages);
});
