/** Compares the tables of exit codes in `src/manual/client.md` with the list that the client uses. @module */
import { assertEquals } from "@std/assert";
import { CLIENT_EXITS } from "../../src/cli/text/exit_codes.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { ERRORS } from "../../src/protocol/error_codes.ts";

/** The cells of the table whose second column has this title, without its head. */
function rowsOf(title: string): string[][] {
  const table = manualPage("client")!.split("\n\n").find((text) =>
    text.startsWith(`| exit code | ${title}`)
  )!;
  return table.split("\n").slice(2).map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
}

Deno.test("The manual explains every exit code of the client, and no other", () => {
  assertEquals(rowsOf("meaning").map(([exit]) => Number(exit)), CLIENT_EXITS.map(({ exit }) => exit));
});

Deno.test("The manual lists each error code under its exit code", () => {
  const expected = CLIENT_EXITS.filter(({ codes }) => codes.length > 0)
    .map(({ exit, codes }) => [String(exit), codes.map((code) => `\`${code}\``).join(", ")]);
  assertEquals(rowsOf("error codes"), expected);
});

Deno.test("The manual says that nothing was written exactly where the error is definite", () => {
  const written = new Map(rowsOf("meaning").map(([exit, , answer]) => [Number(exit), answer]));
  for (const { exit, codes } of CLIENT_EXITS) {
    for (const code of codes) assertEquals(written.get(exit), ERRORS[code].definite ? "no" : "perhaps", code);
  }
});
