/** Types the sessions that the pages on faults, the client and reconfiguration show into a shell. @module */
import { assert } from "@std/assert";
import { manualPage } from "../../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { consoleExamplesOf, type Example } from "../../harness/examples.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { typeExamples } from "../../harness/typing.ts";

const WHY_NOT = await whyNoNamespaces() ?? await whyNoProgram("script", "bash");

const START = "quartet replica --local 3 -d && quartet client wait up";

function examplesOf(name: string): Example[] {
  const examples = consoleExamplesOf(manualPage(name)!);
  assert(examples.length > 0, `${name} has no examples`);
  return examples;
}

/** A command that must succeed, whatever it prints. */
function succeeding(command: string): Example {
  return { line: 0, command, expected: ["…"] };
}

Deno.test(
  unless(WHY_NOT, "The page on faults prints what it shows, and each kind in its table works"),
  async () => {
    const kinds = [...manualPage("faults")!.matchAll(/^\| `([^`]+)` +\|/gm)]
      .map(([, fault]) => succeeding(`quartet client fault ${fault} --for 500ms`));
    assert(kinds.length >= 7, `${kinds.length} kinds`);
    const examples = examplesOf("faults");
    // The last example stops the cluster.
    await typeExamples(examples.toSpliced(-1, 0, ...kinds));
  },
);

Deno.test(
  unless(WHY_NOT, "The manual's watch, and its drop of a keyspace, print what the pages show"),
  async () => {
    await typeExamples([succeeding(START), ...examplesOf("client"), ...examplesOf("reconfiguration")]);
  },
);
