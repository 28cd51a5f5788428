/** Tests of the line ends in scripts: `src/cli/console/commands.ts`. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { commandsOf } from "../../../src/cli/console/commands.ts";
import { linesOf } from "../../../src/cli/console/script.ts";
import { UsageError } from "../../../src/cli/text/arguments.ts";

/** The commands of a script that arrives in two chunks. */
async function read(text: string, splitAt = 1): Promise<string[]> {
  const chunks = [text.slice(0, splitAt), text.slice(splitAt)].map((part) => new TextEncoder().encode(part));
  const commands = await Array.fromAsync(commandsOf(linesOf(ReadableStream.from(chunks))));
  return commands.map(({ text, line }) => `${line} ${text}`);
}

Deno.test("A script has the same commands with LF, CR LF and CR, wherever its chunks end", async () => {
  for (const end of ["\n", "\r\n", "\r"]) {
    for (const last of ["", end]) {
      const text = ["# two", "put a 1", "", "put b 'x", "y'"].join(end) + last;
      for (let at = 1; at < text.length; at++) {
        assertEquals(
          await read(text, at),
          ["1 # two", "2 put a 1", "3 ", "4 put b 'x\ny'"],
          JSON.stringify(text),
        );
      }
    }
  }
});

Deno.test("A CR within quotes is part of the value if lines end with LF", async () => {
  assertEquals(await read("put a 'x\ry\r\r\nz'\n"), ["1 put a 'x\ry\r\nz'"]);
});

Deno.test("A comment cannot hide commands behind a rare line end", async () => {
  for (const end of "\v\f\u0085\u2028\u2029") {
    await assertRejects(
      () => read(`# one${end}put a 1${end}`),
      UsageError,
      "line 1: the comment continues after",
    );
  }
  assertEquals((await read("\f\n# one\f\nget a")).at(-1), "3 get a");
});
