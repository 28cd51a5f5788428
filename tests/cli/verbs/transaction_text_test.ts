/** Tests of `src/cli/verbs/data/transaction_text.ts`. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { parseTransactionFile } from "../../../src/cli/verbs/data/transaction_text.ts";

function parse(text: string, warnings: string[] = []): ReturnType<typeof parseTransactionFile> {
  return parseTransactionFile(text, (warning) => warnings.push(warning));
}

Deno.test("Each line of a transaction is a condition, an operation, then, or else", async () => {
  const text = `# a comment
IF a = 'two words'
if b version 12
if c absent
if d exists
if e less 100
if e greater -1
then
put a "x
y"
get b
ELSE
delete c
increment n -5
increment n
`;
  assertEquals(await parse(text), {
    op: "txn",
    if: [
      { key: "a", value: "two words" },
      { key: "b", version: 12 },
      { key: "c", absent: true },
      { key: "d", exists: true },
      { key: "e", less: 100 },
      { key: "e", greater: -1 },
    ],
    then: [{ op: "put", key: "a", value: "x\ny" }, { op: "get", key: "b" }],
    else: [
      { op: "delete", key: "c" },
      { op: "increment", key: "n", by: -5 },
      { op: "increment", key: "n", by: 1 },
    ],
  });
  assertEquals((await parse("get a\r\nelse\r\nget b")).then, [{ op: "get", key: "a" }]);
});

Deno.test("A wrong line is named with its number and the forms that are allowed", async () => {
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
    await assertRejects(() => parse(text), UsageError, message);
  }
});

Deno.test("A put or an increment in a transaction may have an expiry time", async () => {
  assertEquals((await parse("increment n --ttl 1m\nincrement m -2 --ttl=1s")).then, [
    { op: "increment", key: "n", by: 1, ttl_ms: 60_000 },
    { op: "increment", key: "m", by: -2, ttl_ms: 1000 },
  ]);
  assertEquals((await parse("put lock me --ttl 30s")).then, [
    { op: "put", key: "lock", value: "me", ttl_ms: 30_000 },
  ]);
  await assertRejects(() => parse("get a\nput a 1 --ttl soon"), UsageError, "line 2: --ttl soon");
});

Deno.test("ttl and ttl_ms mean the same, in lines and in JSON", async () => {
  const json = (field: string): string => `{"then":[{"op":"put","key":"a","value":"1",${field}}]}`;
  const lines = ["--ttl 1h30m", "--ttl=90m", "--ttl-ms 5400000"].map((flag) => `put a 1 ${flag}`);
  for (const text of [...lines, json('"ttl":"1h30m"'), json('"ttl_ms":5400000')]) {
    assertEquals((await parse(text)).then, [{ op: "put", key: "a", value: "1", ttl_ms: 5_400_000 }], text);
  }
  for (
    const text of ["put a 1 --ttl 1s --ttl-ms 1", "put a 1 --ttl 1s --ttl 2s", json('"ttl":"1s","ttl_ms":1')]
  ) {
    await assertRejects(() => parse(text), UsageError, "keep one");
  }
});

Deno.test("A JSON transaction with an unknown or repeated field is refused, and the error names it", async () => {
  const then = '"then":[{"op":"put","key":"lock","value":"bob"}]';
  const absent = '[{"key":"lock","absent":true}]';
  const cases: readonly [string, string][] = [
    [`{"If":${absent},${then}}`, 'the txn has the unknown field "If"; known here: if, then, else'],
    [`{"if":${absent},\n"if":[],${then}}`, 'line 2, column 1: the field "if" is given twice'],
    [`{"if":[{"key":"a","value":"1","Version":2}],${then}}`, '"if[0]" has the unknown field "Version"'],
    ['{"then":[{"op":"put","key":"a","value":"1","level":"ONE","tll":1}]}', 'unknown field "level"'],
    [
      `{${then},"once":{"client":"a","sequence":0,"acked_below":0,"x":1}}`,
      '"once" has the unknown field "x"',
    ],
    [`{"op":"get",${then}}`, '"op" is "get"; allowed: txn'],
    [`{${then},\n}`, 'line 1, column 50: remove the comma before "}"'],
    [`[{${then}}]`, "the transaction is an array"],
  ];
  for (const [text, message] of cases) await assertRejects(() => parse(text), UsageError, message);
  assertEquals((await parse(`{"id":6,"op":"txn","keyspace":"k",${then}}`)).keyspace, "k");
});

Deno.test("A transaction has the warnings and errors of a script", async () => {
  const warnings: string[] = [];
  await parse("put a 1;\nput b \u201cx\u201d\n\nput c user:'two words'\nput d \\$5\nput e fine", warnings);
  assertEquals(warnings, [
    'line 1: this stores "1;" with its semicolon; commands need no semicolon',
    'line 2: this stores "\u201cx\u201d" with its curly quotes; only \' and " quote',
    "line 4: the quotes are not stored: user:two words",
    "line 5: the \\ before $ is not stored",
  ]);
  for (const text of ["put a 1\u00a0", "if a = 1\u00a0\nget a"]) {
    await assertRejects(() => parse(text), UsageError, 'line 1: there is a no-break space next to "1"');
  }
  await assertRejects(() => parse("put a 1 # one"), UsageError, "line 1: a comment needs a line of its own");
});

Deno.test("A transaction means the same with any line end", async () => {
  const text = "# take it\nif a absent\nput a 'x\ny'\nget b";
  for (const end of ["\r\n", "\r"]) assertEquals(await parse(text.replaceAll("\n", end)), await parse(text));
});
