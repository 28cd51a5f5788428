/** The smoke test, on a program that is played by a shell script. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import manifest from "../../package.json" with { type: "json" };
import { unless, WHY_NOT_LINUX } from "../harness/abilities.ts";
import { runCommand } from "../harness/processes.ts";

/** Its child keeps the output open until the smoke test removes the working directory, or else complains. */
const PROGRAM = `#!/bin/sh
[ "$1" = --version ] || exit 3
echo quartet ${manifest.version}
(
  for second in $(seq 20); do [ -d "$PWD" ] || exit; sleep 1; done
  touch "$0.waited"
) &
`;

Deno.test(
  unless(
    WHY_NOT_LINUX,
    "The smoke test goes on while a child keeps the output open, and fails at a bad step",
  ),
  async () => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
    try {
      const program = join(directory, "quartet");
      await Deno.writeTextFile(program, PROGRAM, { mode: 0o755 });
      const { code, stdout, stderr } = await runCommand(Deno.execPath(), ["task", "smoke", program]);
      assertEquals([code, stdout], [1, "ok      print the version\n"]);
      assertStringIncludes(stderr, "FAILED  print the notices: quartet help notices exited with 3");
      assertEquals([...Deno.readDirSync(directory)].map(({ name }) => name), ["quartet"]);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);
