/** Types `src/manual/course.md` into one shell, from top to bottom, in an empty directory. @module */
import { assert } from "@std/assert";
import { manualPage } from "../../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { consoleExamplesOf } from "../../harness/examples.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { typeExamples } from "../../harness/typing.ts";

const WHY_NOT = await whyNoNamespaces() ?? await whyNoProgram("script", "bash", "curl");

Deno.test(unless(WHY_NOT, "The course page prints what it shows, and leaves nothing behind"), async () => {
  const examples = consoleExamplesOf(manualPage("course")!);
  assert(examples.length > 40, `${examples.length} commands`);
  await typeExamples([...examples, { line: 0, command: "jobs -p; ls -A", expected: [] }]);
});
