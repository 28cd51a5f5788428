/** Runs the experiments and the tour in an empty directory. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { consoleExamplesOf, type Example, patternOf, spaced } from "../../harness/examples.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { binaryUnderTest } from "../../harness/processes.ts";
import { typeExamples } from "../../harness/typing.ts";

async function follow(examples: readonly Example[]): Promise<void> {
  await using machine = await LoneMachine.make();
  let here = machine.folder("here");
  const program = quartetCommand(binaryUnderTest(), []).flat().map((word) => `'${word}'`).join(" ");
  const variables = `TMPDIR='${machine.folder("tmp")}' XDG_STATE_HOME='${machine.folder("state")}'`;
  for (const { line, command, expected } of examples) {
    const script = `export ${variables}; quartet() { ${program} "$@"; }; { ${command}\n} 2>&1 && pwd >&2`;
    const { code, stdout, stderr } = await machine.run(here, "sh", "-c", script);
    const where = `line ${line}: $ ${command} prints\n${stdout}`;
    assertMatch(spaced(stdout), patternOf(expected!), where);
    assertEquals(code, 0, where);
    here = stderr.trim();
  }
}

const WHY_NOT = await whyNoNamespaces();

Deno.test(unless(WHY_NOT, "Every experiment of the manual prints what the page shows"), async () => {
  const examples = consoleExamplesOf(manualPage("experiments")!);
  assert(examples.length > 40, `${examples.length} commands`);
  await follow(examples);
});

Deno.test(
  unless(
    WHY_NOT ?? await whyNoProgram("script", "bash", "curl"),
    "The tour works in an empty directory",
  ),
  async () => {
    await typeExamples(consoleExamplesOf(manualPage("tour")!));
  },
);
