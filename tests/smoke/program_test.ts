/** Builds the program as users get it, and runs the smoke test on it. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { runCommand } from "../harness/processes.ts";

Deno.test("The shipped script passes the smoke test", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const program = join(directory, "quartet");
    for (const task of [["compile", "--script", "--output", program], ["smoke", program]]) {
      const { code, stdout, stderr } = await runCommand(Deno.execPath(), ["task", "--quiet", ...task]);
      assertEquals(code, 0, stdout + stderr);
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
