/** Tests of the tests: each planted bug that the simulator cannot show fails the tests named with it. @module */
import { assertMatch, assertNotEquals } from "@std/assert";
import { join } from "@std/path";
import { bugOf, TESTED_BUGS } from "../../scripts/planted/bugs.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";

for (const bug of TESTED_BUGS) {
  Deno.test(`A test finds the planted bug ${bug}`, async () => {
    await using copy = await PlantedCopy.make([bug]);
    const { test, testName = "" } = bugOf(bug);
    const { code, stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["test", "-A", "--no-check", "--filter", testName, join(copy.root, test!)],
      cwd: copy.root,
      env: { NO_COLOR: "1" },
    }).output();
    assertNotEquals(code, 0);
    assertMatch(new TextDecoder().decode(stdout), /^FAILED \| \d+ passed \| \d+ failed/m);
  });
}
