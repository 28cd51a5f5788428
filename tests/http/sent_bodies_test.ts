/** Tests of the encodings, media types and numbers of request bodies, without sockets. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { StagedApi } from "./staged_api.ts";

const KEY = "/v1/keyspaces/items/keys/k";
const JSON_TYPE = { "Content-Type": "application/json" };
/** The default type of a string in `fetch`, and of `StringContent` in C#. */
const AUTOMATIC_TYPES = ["text/plain;charset=UTF-8", "text/plain; charset=utf-8"];

Deno.test("A PUT with Content-Range is rejected", async () => {
  const http = new StagedApi();
  await http.ask("PUT", KEY, { body: { value: '"whole"' } });
  const headers = { "Content-Range": "bytes 0-3/100" };
  for (
    const [target, options] of [
      [KEY, { body: { value: "part" }, headers }],
      [KEY, { body: "part", headers: { ...headers, "Content-Type": "text/plain" } }],
      ["/items/k", { body: { value: "part" }, headers }],
      ["/kv-store/k", { body: { val: "part" }, headers }],
    ] as const
  ) {
    const { status, json } = await http.ask("PUT", target, options);
    assertEquals(status, 400, target);
    assertMatch(json.msg ?? json.error.message, /^Content-Range .*; send all of it, without this header$/);
  }
  assertEquals((await http.ask("GET", KEY, { headers })).json.value, '"whole"');
});

Deno.test("A JSON object that a program labels as text is rejected, and any text can still be stored", async () => {
  const http = new StagedApi();
  const put = (type: string, body: string): ReturnType<StagedApi["ask"]> =>
    http.ask("PUT", KEY, { body, headers: { "Content-Type": type } });
  for (const type of AUTOMATIC_TYPES) {
    for (const body of ['{"value":"hello"}', '{ "value": 7, "level": "ALL" }\n', '\uFEFF{"value":"hello"}']) {
      const { status, json } = await put(type, body);
      assertEquals([status, json.error.definite], [400, true], body);
      assertMatch(
        json.error.message,
        /JSON object sent as text\/plain; send Content-Type: application\/json/,
      );
    }
    for (
      const text of ['{"a":1}', '{"value":"x","unit":"kg"}', '{"level":"ALL"}', '["value"]', '"value"', "{"]
    ) {
      assertEquals((await put(type, text)).status, 200, text);
      assertEquals((await http.ask("GET", KEY)).json.value, text);
    }
  }
  // A client that sends text/plain without a charset has chosen it.
  const text = '{"value":"hello"}';
  assertEquals((await put("text/plain", text)).status, 200);
  assertEquals((await http.ask("GET", KEY)).json.value, text);
});

Deno.test("The numbers of an item keep all their digits", async () => {
  const http = new StagedApi();
  const numbers = [
    "1234567890123456789",
    "-9007199254740993",
    "0.1234567890123456789012345678901",
    "1e-400",
    "1E2",
    `1${"0".repeat(300)}1`,
  ];
  for (const value of [...numbers, `{"id":[${numbers.join(",")}],"text":"1234567890123456789"}`]) {
    const put = await http.ask("PUT", "/items/n", { body: `{"value":${value}}`, headers: JSON_TYPE });
    assertEquals(put.status, 200);
    const { body } = await http.answer("GET", "/items/n");
    assertEquals(body.slice(0, value.length + 10), `{"value":${value},`);
  }
  assertEquals((await http.ask("PUT", "/items/n?value=1234567890123456789")).status, 200);
  assertEquals((await http.ask("GET", "/items/n")).json.value, "1234567890123456789");
  const deep = `{"value":12345678901234567890,"level":${"[".repeat(100_000)}${"]".repeat(100_000)}}`;
  const { status, json } = await http.ask("PUT", "/items/n", { body: deep, headers: JSON_TYPE });
  assertEquals(
    [status, json.error.message],
    [
      400,
      "the body, line 1, column 295: nested deeper than 256 levels; use fewer levels, or send it as text",
    ],
  );
});

Deno.test("A compressed body is rejected", async () => {
  const http = new StagedApi();
  for (const coding of ["gzip", "deflate", "br", "zstd", "GZIP", "identity, gzip"]) {
    const headers = { "Content-Type": "text/plain", "Content-Encoding": coding };
    for (const target of [KEY, "/items/k", "/kv-store/k"]) {
      const { status, json, headers: given } = await http.ask("PUT", target, { body: "abc", headers });
      assertEquals([status, given["Accept-Encoding"]], [415, "identity"], `${target} ${coding}`);
      assertMatch(
        json.msg ?? json.error.message,
        /^Content-Encoding is "[\w, ]+"; send the body uncompressed/i,
      );
    }
  }
  assertEquals(http.requests, []);
  const headers = new Map([["host", "localhost"], ["content-type", "application/json"]]);
  const body = new Uint8Array(
    await new Response(new Blob(['{"value":"x"}']).stream().pipeThrough(new CompressionStream("gzip")))
      .arrayBuffer(),
  );
  const unnamed = await http.api.answer({ method: "PUT", path: KEY, query: "", headers, body });
  assertMatch(unnamed.body, /the body is gzip; send it uncompressed/);
  // Some programs send these values, which name no compression.
  for (const coding of ["identity", "utf-8", "UTF8", ""]) {
    const put = await http.ask("PUT", KEY, { body: { value: "x" }, headers: { "Content-Encoding": coding } });
    assertEquals(put.status, 200, coding);
  }
});

Deno.test("A byte-order mark sets the encoding of JSON and forms, and stays in a text value", async () => {
  const http = new StagedApi();
  const marked = '\uFEFF{"value":"hello"}';
  for (const target of [KEY, "/items/k"]) {
    assertEquals((await http.ask("PUT", target, { body: marked, headers: JSON_TYPE })).status, 200);
    assertEquals((await http.ask("GET", target)).json.value, "hello");
  }
  const kv = await http.ask("PUT", "/kv-store/k", { body: '\uFEFF{"val":"hello"}', headers: JSON_TYPE });
  assertEquals([kv.status, kv.json.value], [200, "hello"]);
  const body = Uint8Array.from([
    0xff,
    0xfe,
    ...[...'{"value":"h\u00e9"}'].flatMap((c) => [c.charCodeAt(0), 0]),
  ]);
  const headers = new Map([["host", "localhost"], ["content-type", "application/json"]]);
  assertEquals((await http.api.answer({ method: "PUT", path: KEY, query: "", headers, body })).status, 200);
  assertEquals((await http.ask("GET", KEY)).json.value, "h\u00e9");
  await http.ask("PUT", KEY, { body: "\uFEFFx", headers: { "Content-Type": "text/plain" } });
  assertEquals((await http.ask("GET", KEY)).json.value, "\uFEFFx");
});

Deno.test("A percent sign without an escape is allowed in a form", async () => {
  const http = new StagedApi();
  const headers = { "Content-Type": "application/x-www-form-urlencoded" };
  for (
    const [form, value] of [
      ["val=50% off", "50% off"],
      ["val=50%25+off", "50% off"],
      ["val=100%", "100%"],
      ["val=%zz%C3%A9%4", "%zz\u00e9%4"],
      ["\uFEFFval=x", "x"],
    ] as const
  ) {
    const { status } = await http.ask("PUT", "/kv-store/k", { body: form, headers });
    assert([200, 201].includes(status), form);
    assertEquals((await http.ask("GET", "/kv-store/k")).json.value, value);
  }
  const wrong = await http.ask("PUT", "/kv-store/k", { body: "val=50%ff", headers });
  assertMatch(wrong.json.msg, /^the form has "val=50%ff"; allowed: percent-escapes of UTF-8$/);
});
