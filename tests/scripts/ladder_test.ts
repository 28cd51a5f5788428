/** Runs `deno task score`. @module */
import { assertEquals } from "@std/assert";
import { runCommand } from "../harness/processes.ts";

Deno.test("No scenario of the ladder scores worse than its saved score, beyond the tolerance", async () => {
  const { code, stdout, stderr } = await runCommand(Deno.execPath(), ["task", "--quiet", "score"]);
  assertEquals(code, 0, stdout + stderr);
});
