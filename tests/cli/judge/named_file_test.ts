/** Tests of `src/cli/judge/named_file.ts`. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { join } from "@std/path";
import { readText } from "../../../src/cli/judge/named_file.ts";
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { runCommand } from "../../harness/processes.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";

Deno.test({
  ...unless(
    await whyNoProgram("sh", "mkfifo"),
    "a text has a limited size, whether it comes from a file or a pipe",
  ),
  fn: async () => {
    const directory = await Deno.makeTempDir();
    try {
      const file = join(directory, "file");
      await Deno.writeTextFile(file, "12345");
      assertEquals(await readText(file, 5), "12345");
      await assertRejects(() => readText(file, 4), UsageError, "has 5 bytes; at most 4 are allowed");
      const pipe = join(directory, "pipe");
      assertEquals((await runCommand("mkfifo", [pipe])).code, 0);
      const writing = runCommand("sh", ["-c", 'printf 12345 > "$1"', "sh", pipe]);
      await assertRejects(() => readText(pipe, 4), UsageError, "has too many bytes; at most 4 are allowed");
      await writing;
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
});
