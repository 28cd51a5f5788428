/** Tests of `src/cli/console/words.ts`. @module */
import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import {
  CommandReader,
  quoteWord,
  readTypedLine,
  splitWords,
  WordReader,
} from "../../../src/cli/console/words.ts";
import { UsageError } from "../../../src/cli/text/arguments.ts";

Deno.test("a line is split into words as a shell does", () => {
  const cases: [string, string[]][] = [
    ["", []],
    ["  \t ", []],
    ["put 7 hello", ["put", "7", "hello"]],
    ["  put   7\thello  ", ["put", "7", "hello"]],
    [`put 7 'two words' one`, ["put", "7", "two words", "one"]],
    [`put 7 "it's"`, ["put", "7", "it's"]],
    [`put 7 'say "hi"'`, ["put", "7", 'say "hi"']],
    [`put 7 "a \\" b \\\\ c \\d"`, ["put", "7", 'a " b \\ c \\d']],
    [`put 7 'a \\ b'`, ["put", "7", "a \\ b"]],
    ["put 7 two\\ words", ["put", "7", "two words"]],
    ["put 7 \\'", ["put", "7", "'"]],
    [`put 7 ''`, ["put", "7", ""]],
    [`put 7 a'b'"c"d`, ["put", "7", "abcd"]],
    ["put 7 '😀 ～'", ["put", "7", "😀 ～"]],
  ];
  for (const [line, words] of cases) assertEquals(splitWords(line), words, line);
});

Deno.test("a quote that is not closed is an error that says so", () => {
  assertThrows(
    () => splitWords("put 7 'two words"),
    UsageError,
    "the quote ' is not closed; close it, or write \\'",
  );
  assertThrows(() => splitWords("put 7 \"it's"), UsageError, 'the quote " is not closed');
  assertThrows(() => splitWords("put 7 x\\"), UsageError, "the line ends with a \\");
});

Deno.test("a line being typed gives its last word, the position of that word, and the open quote", () => {
  assertEquals(readTypedLine("get 7 on"), { words: ["get", "7"], partial: "on", begin: 6 });
  assertEquals(readTypedLine("get 7 "), { words: ["get", "7"], partial: "", begin: 6 });
  assertEquals(readTypedLine("put 7 'two w"), { words: ["put", "7"], partial: "two w", begin: 6, open: "'" });
});

Deno.test("splitting gives a quoted word back", () => {
  fc.assert(fc.property(fc.array(fc.string({ unit: "grapheme" })), (words) => {
    assertEquals(splitWords(words.map(quoteWord).join(" ")), words);
  }));
});

Deno.test("a line with ambiguous quotes or backslashes is rejected, and the error shows how to quote it", () => {
  const cases: [string, string][] = [
    [`put 7 {"a":1}`, `write '{"a":1}'`],
    [`put 7 {"a": 1, "b c": [2]} two`, `write '{"a": 1, "b c": [2]}'`],
    [`put {"a b":1} x`, `write '{"a'`],
    [`put 7 "a":"b c"`, `write '"a":"b c"'`],
    ["put 7 C:\\temp\\new", "write 'C:\\temp\\new'"],
    ["put 7 \\\\server\\share", "write '\\\\server\\share'"],
    ['put 7 "\\\\server\\share"', `write '\\\\server\\share'`],
    ["put 7 ^\\d+$", "write '^\\d+$'"],
    ["put 7 rock'n'roll", `write "rock'n'roll"`],
    ["put 7 dogs' and cats'", `write "dogs' and cats'"`],
    [`put 7 "say ""hi"""`, `write '"say ""hi"""'`],
    ["put 7 'it''s'", `write "'it''s'"`],
    [`put 7 "hello";`, `write '"hello";'`],
    [`put 7 {"a":"${"x".repeat(100)}"}`, "put the whole text in quotes"],
  ];
  for (const [line, way] of cases) assertThrows(() => splitWords(line), UsageError, way);
});

Deno.test("quoting that is written for a shell is read as a shell does", () => {
  const cases: [string, string[]][] = [
    [`put 7 'it'\\''s'`, ["put", "7", "it's"]],
    [`put 7 'it'"'"'s'`, ["put", "7", "it's"]],
    [`put 7 it\\'s\\ \\"\\#\\\\`, ["put", "7", `it's "#\\`]],
    [`delete k --if-value='a b' --keyspace="x"`, ["delete", "k", "--if-value=a b", "--keyspace=x"]],
    ["put 7 a\\&b\\!", ["put", "7", "a&b!"]],
    [`put user:'two words' #1`, ["put", "user:two words", "#1"]],
    ["get $'a\\u000a\\'\\\\b' --after=$'\\n'", ["get", "a\n'\\b", "--after=\n"]],
    ["put $ $x", ["put", "$", "$x"]],
    ["put\u00a07\u3000hello\u00a0", ["put", "7", "hello"]],
  ];
  for (const [line, words] of cases) assertEquals(splitWords(line), words, line);
  const reader = new WordReader();
  reader.add('find author:"John Smith"');
  reader.end();
  assertEquals(reader.warning, "the quotes are not stored: author:John Smith");
});

Deno.test("blanks other than spaces are reported if they may be part of a word", () => {
  const beside = (line: string): unknown => {
    const reader = new WordReader();
    reader.add(line);
    reader.end();
    return Object.fromEntries(reader.blanksBeside);
  };
  assertEquals(beside("put 7 hello\u00a0"), { hello: "\u00a0" });
  assertEquals(beside("put 7 \u3000hello"), { hello: "\u3000" });
  assertEquals(beside("put 7 \u3000'hello'\u3000two"), {});
  assertEquals(beside("put 7\u3000hello two"), { 7: "\u3000" });
});

Deno.test("an open quote continues on the next line; an apostrophe, a comment and a mistake do not", () => {
  const commands = (...lines: string[]): (string | undefined)[] => {
    const reader = new CommandReader();
    return lines.map((line) => reader.add(line));
  };
  assertEquals(commands("put 7 'a", "delete 7", " b' two", "get 7"), [
    undefined,
    undefined,
    "put 7 'a\ndelete 7\n b' two",
    "get 7",
  ]);
  assertEquals(splitWords("put 7 'a\ndelete 7\n b' two"), ["put", "7", "a\ndelete 7\n b", "two"]);
  assertEquals(commands(`cas k --x="a`, `\\"`, `"`), [undefined, undefined, `cas k --x="a\n\\"\n"`]);
  for (const line of ["# don't", "put 7 don't", "put 7 x'y", "put 7 C:\\temp 'x", "put 7 x\\"]) {
    assertEquals(commands(line), [line]);
  }
  const reader = new CommandReader();
  reader.add('put 7 "a');
  assertEquals([reader.openQuote, reader.lines], ['"', ['put 7 "a']]);
  reader.clear();
  assertEquals([reader.openQuote, reader.add("get 7")], [undefined, "get 7"]);
  assertThrows(() => splitWords("put 7 'Dear John,\nI don't think"), UsageError, "within '…' write '\\''");
});
