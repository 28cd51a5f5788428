/**
 * Tests of the judges and of other tests: they find the planted bugs. Only a part of the bugs is planted, unless
 * `QUARTET_FULL=1` is set, as in `deno task report`.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { type BugName, bugOf, FOUND_BUGS, TESTED_BUGS } from "../../scripts/planted/bugs.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import {
  CRASH,
  hasEscaped,
  lookForPlanted,
  lookWithOperator,
  PLANTED_SEEDS_MAX,
} from "../../scripts/planted/search.ts";
import { STRONG_BUGS } from "../../scripts/planted/strong_bugs.ts";
import { runCommand } from "../harness/processes.ts";
import { sized } from "../harness/sized.ts";

const STRIDE = sized(12, 1);

function partOf(bugs: readonly BugName[]): BugName[] {
  return bugs.filter((_, index) => index % STRIDE === 0);
}

for (const bug of partOf(FOUND_BUGS)) {
  Deno.test(`A judge finds the planted bug ${bug}`, async () => {
    // A change of the code may move the seed. The search then goes on from there.
    const row = await lookForPlanted(bug, [bugOf(bug).seed!]);
    assert(!hasEscaped(row), `${bug} escaped ${PLANTED_SEEDS_MAX} seeds`);
  });
}

for (const bug of STRIDE === 1 ? FOUND_BUGS.filter((name) => name in STRONG_BUGS) : []) {
  Deno.test(`The reckless operator finds the planted bug ${bug}`, async () => {
    assert(await lookWithOperator(bug, 0), `${bug} escaped ${PLANTED_SEEDS_MAX} seeds`);
  });
}

for (const bug of partOf(TESTED_BUGS)) {
  Deno.test(`A test finds the planted bug ${bug}`, async () => {
    await using copy = await PlantedCopy.make([bug]);
    const { test, testName = "" } = bugOf(bug);
    const flags = ["-A", "--no-check", "--fail-fast", "--config", join(copy.root, "deno.json")];
    const args = ["test", ...flags, "--filter", testName, join(copy.root, test!)];
    // A program that was built beforehand does not have the bug.
    const { stdout } = await runCommand(Deno.execPath(), args, "", {
      QUARTET_BINARY: "",
      QUARTET_BUNDLE: "",
    });
    assertMatch(stdout, /^FAILED \| \d+ passed \| [1-9]\d* failed/m);
    assertEquals(CRASH.exec(stdout)?.[0], undefined, `the bug only crashes its copy:\n${stdout}`);
  });
}
