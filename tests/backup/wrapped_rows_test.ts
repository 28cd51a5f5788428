/** The warning of `import` about a JSON object that wraps its rows. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { jsonRows } from "../../src/backup/files/json.ts";

/** The warnings, and then the error if there is one. */
async function said(text: string, options = {}): Promise<string> {
  const lines: string[] = [];
  const rows = jsonRows(ReadableStream.from([text]), {
    skipped: 0,
    warn: (line) => lines.push(line),
    ...options,
  });
  await Array.fromAsync(rows).catch((error) => lines.push(error.message));
  return lines.join("\n");
}

Deno.test("The warning names the rows of common APIs, and a field that tells them apart", async () => {
  const cases = [
    ['{"total_rows":2,"rows":[{"id":"a"},{"id":"b"}]}', "'.rows'", "id"],
    ['{"took":1,"hits":{"hits":[{"_id":"a"}]}}', "'.hits.hits'", "_id"],
    ['{"data":[{"id":"1"}],"included":[{"id":"8"},{"id":"9"}]}', "'.data'", "id"],
    ['{"offset":0,"rows":[{"id":"a","key":"x"},{"id":"a","key":"y"}]}', "'.rows'", "key"],
    ['{"Items":[{"id":["a"]}],"Count":1}', "'.Items'", "NAME"],
    ['{"next":null,"results":[{"id":1},{"id":2}]}', "'.results'", "id"],
  ] as const;
  for (const [text, filter, column] of cases) {
    assertStringIncludes(
      await said(text),
      `jq ${filter} FILE | quartet client import - --key-column ${column} `,
    );
  }
  assertStringIncludes(await said(cases[0][0], { keyColumn: "id" }), "jq '.rows' FILE");
  assertEquals(await said('{"ann":[{"id":1}],"bob":[{"id":2}]}'), "");
});

Deno.test("The warning asks for a jq that keeps long numbers, if the rows have any", async () => {
  assertStringIncludes(await said('{"data":[{"id":1,"by":{"id":9007199254740993}}]}'), "jq 1.7");
  const plain = await said('{"data":[{"id":1,"price":1.50,"phone":"9007199254740993"}]}');
  assert(plain.includes("jq") && !plain.includes("1.7"), plain);
});
