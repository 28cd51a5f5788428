/** Tests of `src/config/file/toml_text.ts`: errors for typical typing and copying mistakes. @module */
import { assertEquals } from "@std/assert";
import { parseToml } from "../../../src/config/file/toml_text.ts";

function problems(text: string): readonly string[] {
  const parsed = parseToml(text);
  return parsed.ok ? [] : parsed.failure.map(({ line, column, message }) => `${line}:${column} ${message}`);
}

Deno.test("Changes that a chat or a word processor made are named", () => {
  const cases: readonly (readonly [string, string])[] = [
    ["a = “lab”", '1:5 “ is a curly quote; write ": a = …'],
    ['a = "lab”', '1:5 ” is a curly quote; write ": a = …'],
    ["a = ‘lab’", "1:5 ‘ is a curly quote; write ': a = …"],
    ["“a” = 1", '1:1 “ is a curly quote; write "'],
    [
      'a = \u00A0"lab"',
      "1:5 there is a no-break space before the value; replace it with a space or remove it: a = …",
    ],
    ["\u00A0a = 1", "1:1 there is a no-break space here; replace it with a space or remove it: a = …"],
    ['a = "x" \u200B', "1:9 there is a zero-width space here; replace it with a space or remove it: a = …"],
    ["```toml\na = 1\n```", "1:1 line 1 is a Markdown fence; remove it"],
    ["a = 1\n```", "2:1 line 2 is a Markdown fence; remove it"],
    ["a = True", "1:5 write true: a = …"],
    ["a = FALSE # off", "1:5 write false: a = …"],
    ["a = lab", "1:5 invalid value (strings need quotes): a = …"],
  ];
  for (const [text, problem] of cases) assertEquals(problems(text), [problem]);
});

Deno.test("A letter or a bracket between digits is not called a thousands separator", () => {
  for (const between of "abcdfghijklmnopqrstuvwxyz()") {
    const found = problems(`a = 1${between}000`);
    assertEquals(found.filter((problem) => problem.includes("thousands")), [], between);
    assertEquals(found.length, 1, between);
  }
});

Deno.test("A number with thousands separators is an error", () => {
  assertEquals(problems("a = 100.000\n# 5.000\n[b]\nc = { d = -1.000, e = [10.500] } # 7.000"), [
    "1:5 100.000 is a fraction; write 100000",
    "4:11 -1.000 is a fraction; write -1000",
    "4:24 10.500 is a fraction; write 10500",
  ]);
  for (const grouped of ["100,000", "100 000", "1.000.000", "100'000", "100’000"]) {
    assertEquals(
      problems(`a = ${grouped}`).map((problem) => problem.replace(/^\S+ /, "")),
      ["numbers have no thousands separators; write 100000, for example: a = …"],
    );
  }
  const right =
    'a = 1.125\nb = 0.500\nc = 100_000\nd = "1.000"\ne = """\n1.000 "\n"""\nf = \'1.000\'\ng = 1000.000\nh = 1.0';
  assertEquals(problems(right), []);
  assertEquals(
    problems("secret = 100.000"),
    [],
    "the value may be a secret: `parseClusterConfig` reports it without the value",
  );
});
