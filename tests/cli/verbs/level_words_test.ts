/** A level as the last word of a verb. Commands, the console and scripts share these parsers. @module */
import { assertThrows } from "@std/assert";
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { findVerb } from "../../../src/cli/verb_table.ts";

type Line = readonly [words: string, flags?: Record<string, string>];

function parse([line, flags = {}]: Line): void {
  const [name, ...words] = line.split(" ");
  findVerb(name!)!.parse({ words, flags: new Map(Object.entries(flags)) });
}

Deno.test("A write does not take its level for a missing key, value or bound", () => {
  const lines: Line[] = [
    ["put price QUORUM"],
    ["put price ALL"],
    ["put price quorum"],
    ["put price LINEARIZABLE"],
    ["put TWO", { file: "logo.png" }],
    ["resolve cart ONE"],
    ["resolve QUORUM", { pick: "1" }],
    ["delete QUORUM"],
    ["delete", { before: "QUORUM" }],
    ["delete", { after: "ALL" }],
    ["delete", { prefix: "ALL" }],
  ];
  for (const line of lines) {
    assertThrows(() => parse(line), UsageError, "is missing before the level", JSON.stringify(line));
    parse([`${line[0]} QUORUM`, line[1]]);
  }
});

Deno.test("A number after the operands is no level", () => {
  const lines: Line[] = [
    ["delete 5 1"],
    ["get 5 2"],
    ["put title chapter 3"],
    ["put logo 1", { file: "logo.png" }],
    ["resolve cart apples 2"],
    ["resolve cart 2", { pick: "1" }],
    ["expire cart 60s 1"],
    ["delete 1", { prefix: "a" }],
  ];
  for (const line of lines) {
    assertThrows(() => parse(line), UsageError, "unknown level", JSON.stringify(line));
  }
});

Deno.test("Everyday words are keys and values, and levels may be in lower case", () => {
  const lines = ["put 1 one", "put 2 2", "put ALL 97", "put who All", "delete all", "get ALL", "get 7 one"];
  for (const line of [...lines, "put 255 hello TWO", "delete 7 quorum", "resolve cart two"]) parse([line]);
});
