/** Tests of `src/base/json_input.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { exceedsNesting, jsonProblemText, parseJsonInput } from "../../src/base/json_input.ts";

function problemOf(text: string): string {
  const parsed = parseJsonInput(text, { depthMax: 3 });
  return parsed.ok ? "none" : jsonProblemText(parsed.failure);
}

Deno.test("An error in JSON names its line, its column and its cause", () => {
  const cases = [
    ["", "line 1, column 1: expected a value, found the end of the text"],
    ["[\n 1,\n 2,\n]", 'line 3, column 3: remove the comma before "]"'],
    ['{\r\n"a":1\r"b":2}', 'line 3, column 1: expected "," or "}", found "\\""'],
    ['{"a":True}', 'line 1, column 6: expected a value, found "True"'],
    ["{a:1}", 'line 1, column 2: expected a name in double quotes, found "a"'],
    [
      "[\u201ca\u201d]",
      'line 1, column 2: expected a value, found "\u201c"; JSON needs the straight double quote "',
    ],
    ["[1] // one", 'line 1, column 5: expected the end of the text, found "/"; JSON has no comments'],
    ["[\u00a01]", "line 1, column 2: expected a value, found a no-break space"],
    ['["a', "line 1, column 2: this string is not closed"],
    ['["a\nb"]', "line 1, column 4: a line break in a string; close the string, or write \\n"],
    ['["C:\\dir"]', "line 1, column 5: invalid escape; write \\\\ for a backslash"],
    ['[{"a":1,"b":{"a":1},"\\u0061":1}]', 'line 1, column 21: the field "a" is given twice; keep one'],
    ["[[[[]]]]", "line 1, column 4: nested deeper than 3 levels; use fewer levels, or send it as text"],
    ['[[["[[[["]],{"a":1},{"a":1}]', "none"],
  ] as const;
  for (const [text, problem] of cases) assertEquals(problemOf(text), problem, text);
});

Deno.test("The check accepts the same texts as JSON.parse, and both checks agree on the nesting", () => {
  const pieces = fc.constantFrom(...'"\\[]{},:-+.eEu01 \n\t\0', "", "null", "\\u00");
  fc.assert(
    fc.property(fc.json(), fc.nat(), fc.nat(2), pieces, (json, place, removed, piece) => {
      const at = place % (json.length + 1);
      const text = json.slice(0, at) + piece + json.slice(at + removed);
      const parsed = parseJsonInput(text);
      if (!parsed.ok && parsed.failure.kind === "repeated") return;
      let isJson = true;
      try {
        JSON.parse(text);
      } catch {
        isJson = false;
      }
      assertEquals(parsed.ok, isJson, text);
      if (isJson) assertEquals(exceedsNesting(text, 1), !parseJsonInput(text, { depthMax: 1 }).ok, text);
    }),
    { numRuns: 2000 },
  );
});

Deno.test("A string may have millions of escapes", () => {
  assert(parseJsonInput(`"${"a\\n".repeat(2_000_000)}"`).ok);
});

Deno.test("Millions of brackets are refused, even if no value is deep", () => {
  const text = `[${"[[]],".repeat(500_000)}1]`;
  assertEquals(
    problemOf(text),
    "line 1, column 2499998: more than 1000000 arrays and objects; send it as text",
  );
  assert(exceedsNesting(text, 3));
});
