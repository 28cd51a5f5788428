/** Runs the commands of `src/manual/experiments.md`, and compares their output with the page. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { quartetCommand } from "../../scripts/quartet_command.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { unless } from "../harness/abilities.ts";
import { consoleExamplesOf, patternOf, spaced } from "../harness/examples.ts";
import { LoneMachine } from "../harness/lone_machine.ts";
import { whyNoNamespaces } from "../harness/namespaces.ts";
import { binaryUnderTest } from "../harness/processes.ts";

Deno.test(
  unless(await whyNoNamespaces(), "Every experiment of the manual prints what the page shows"),
  async () => {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    const program = quartetCommand(binaryUnderTest(), []).flat().map((word) => `'${word}'`).join(" ");
    const examples = consoleExamplesOf(manualPage("experiments")!);
    assert(examples.length > 50, `${examples.length} commands`);
    for (const { line, command, expected } of examples) {
      const script = `quartet() { ${program} "$@"; }; { ${command}\n} 2>&1`;
      const { code, stdout } = await machine.run(here, "sh", "-c", script);
      const where = `experiments.md:${line}: $ ${command} prints\n${stdout}`;
      assertMatch(spaced(stdout), patternOf(expected!), where);
      assertEquals(code, 0, where);
    }
  },
);
