/** Tests of `src/cli/verbs/data/transaction_text.ts`. @module */
import { assertEquals, assertThrows } from "@std/assert";
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { parseTransactionText } from "../../../src/cli/verbs/data/transaction_text.ts";

Deno.test("Each line of a transaction is a condition, an operation, then, or else", () => {
  const text = `# a comment
IF a = 'two words'
if b version 12
if c absent
if d exists
then
put a "x
y"
get b
ELSE
delete c
increment n -5
increment n
`;
  assertEquals(parseTransactionText(text), {
    if: [
      { key: "a", value: "two words" },
      { key: "b", version: 12 },
      { key: "c", absent: true },
      { key: "d", exists: true },
    ],
    then: [{ op: "put", key: "a", value: "x\ny" }, { op: "get", key: "b" }],
    else: [{ op: "delete", key: "c" }, { op: "increment", key: "n", by: -5 }, {
      op: "increment",
      key: "n",
      by: 1,
    }],
  });
  assertEquals(parseTransactionText("get a\r\nelse\r\nget b").then, [{ op: "get", key: "a" }]);
});

Deno.test("A wrong line is named with its number and the forms that are allowed", () => {
  const cases: readonly [string, string][] = [
    ["if a=1", 'line 1: "if a=1" is not valid; allowed: if KEY = VALUE'],
    ["\nif a = 1 2", 'line 2: "if a = 1 2"'],
    ["put a 1\nif a = 1", "line 2: conditions come before the operations"],
    ["then\nthen", "line 2: then and else each appear once, in this order"],
    ["else\nput a 1\nthen", "line 3: then and else each appear once, in this order"],
    ["then put a 1", 'line 1: "then put a 1" is not valid; allowed: then alone on its line'],
    ["increment a b", 'line 1: "increment a b"'],
    ["get a b", 'line 1: "get a b"'],
    ["if a = 1\n\n", "the transaction has no operation; allowed: put KEY VALUE"],
    ["put a 'x\nget b", "line 1: the quote ' is not closed"],
    ['put a {"b":1}', "line 1: a quote within a word is ambiguous"],
  ];
  for (const [text, message] of cases) {
    assertThrows(() => parseTransactionText(text), UsageError, message);
  }
});

Deno.test("A put in a transaction may have an expiry time", () => {
  assertEquals(parseTransactionText("put lock me --ttl 30s").then, [
    { op: "put", key: "lock", value: "me", ttl_ms: 30_000 },
  ]);
  assertThrows(() => parseTransactionText("get a\nput a 1 --ttl soon"), UsageError, "line 2: --ttl soon");
});
