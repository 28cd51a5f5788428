/** Runs the commands of the manual's concepts, and the program of the README. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { quartetCommand } from "../../scripts/quartet_command.ts";
import { ROOT } from "../../scripts/repository.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { LoneMachine } from "../harness/lone_machine.ts";
import { whyNoNamespaces } from "../harness/namespaces.ts";
import { binaryUnderTest } from "../harness/processes.ts";

function codeOf(page: string, language: string): string {
  return Array.from(page.matchAll(new RegExp(`^\`{3}${language}\n([^]*?)^\`{3}$`, "gm")), ([, code]) => code)
    .join("");
}

Deno.test(
  unless(
    await whyNoNamespaces() ?? await whyNoProgram("jq"),
    "The commands of concepts and guarantees work, and so does the README's program",
  ),
  async () => {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    const program = quartetCommand(binaryUnderTest(), []).flat().map((word) => `'${word}'`).join(" ");
    Deno.writeTextFileSync(
      join(here, "readme.ts"),
      codeOf(Deno.readTextFileSync(join(ROOT, "README.md")), "ts"),
    );
    const { code, stdout, stderr } = await machine.run(
      here,
      "sh",
      "-ec",
      `quartet() { ${program} "$@"; }
    quartet replica --local 3 -d >&2
    quartet client wait up --timeout 30s
    '${Deno.execPath()}' run -A --config '${join(ROOT, "deno.json")}' readme.ts
    ${codeOf(manualPage("guarantees")!, "sh")}
    { ${codeOf(manualPage("concepts")!, "sh")} } >&2`,
    );
    assertEquals([code, stdout], [0, "hello\nonly one at a time\nhello\n"], stderr);
  },
);
