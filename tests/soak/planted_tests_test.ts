/** Tests of the tests: each planted bug fails the test that it names. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { BUG_NAMES, bugOf } from "../../scripts/planted/bugs.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { CRASH } from "../../scripts/planted/search.ts";
import { runCommand } from "../harness/processes.ts";

const copy = await PlantedCopy.make([]);
addEventListener("unload", () => Deno.removeSync(copy.root, { recursive: true }));

for (const bug of BUG_NAMES) {
  Deno.test(`A test finds the planted bug ${bug}`, async () => {
    using _planted = await copy.plant(bug);
    const { test, testName = "" } = bugOf(bug);
    const flags = ["-A", "--no-check", "--fail-fast", "--config", join(copy.root, "deno.json")];
    const args = ["test", ...flags, "--filter", testName, join(copy.root, test)];
    // A program that was built beforehand does not have the bug. And the test must fail in its short form.
    const env = { QUARTET_BINARY: "", QUARTET_BUNDLE: "", QUARTET_FULL: "" };
    const { stdout } = await runCommand(Deno.execPath(), args, "", env);
    assertMatch(stdout, /^FAILED \| \d+ passed \| [1-9]\d* failed/m);
    assertEquals(CRASH.exec(stdout)?.[0], undefined, `the bug only crashes its copy:\n${stdout}`);
  });
}
