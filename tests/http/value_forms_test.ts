/** Tests of JSON and binary values: `src/http/routes/value_forms.ts`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { StagedApi } from "./staged_api.ts";

const KEY = "/v1/keyspaces/main/keys/7";
const BYTES = Uint8Array.from({ length: 300 }, (_, index) => index);
const OCTETS = "application/octet-stream";

Deno.test("as=json stores any JSON in any keyspace, and returns it as JSON", async () => {
  const http = new StagedApi();
  const values = [{ a: [1, null, "x"] }, [], "text", 7, false, null];
  for (const value of values) {
    assertEquals((await http.ask("PUT", `${KEY}?as=json`, { body: { value, level: "ONE" } })).status, 200);
    assertEquals((await http.ask("GET", `${KEY}?as=json`)).json.value, value);
    assertEquals((await http.ask("GET", KEY)).json.value, JSON.stringify(value), "the stored text");
  }
  const exact = '{"value":{"id":12345678901234567890}}';
  await http.ask("PUT", `${KEY}?as=json`, { body: exact, headers: { "Content-Type": "application/json" } });
  assertMatch((await http.answer("GET", `${KEY}?as=json`)).body, /^\{"value":\{"id":12345678901234567890\},/);
});

Deno.test("Keys, items and batches store each number of a JSON value as it was written", async () => {
  const http = new StagedApi();
  const key = "/v1/keyspaces/items/keys/n";
  const headers = { "Content-Type": "application/json" };
  const numbers = "20.0 450.50 -0 -0.0 0.0 1E2 1e+21 0.0000001 9007199254740993 7 0.1".split(" ");
  const values = numbers.flatMap((number) => [number, `[1,${number}]`, `{"a":"[1.0]","b":${number},"c":2}`]);
  for (const value of values) {
    const put = `{"op":"put","key":"n","value":${value}}`;
    const requests = [
      ["PUT", `${key}?as=json`, `{"value":${value}}`],
      ["PUT", "/items/n", `{ "value" :\n\t${value}\r\n}`],
      ["POST", "/v1/batch?keyspace=items&as=json", `[${put}]`],
      ["POST", "/v1/batch", `{"keyspace":"items","as":"json","requests":[${put}]}`],
    ] as const;
    for (const [method, target, body] of requests) {
      await http.ask("DELETE", key);
      await http.ask(method, target, { body, headers });
      const read = await http.answer("GET", `${key}?as=json`);
      assertEquals(read.body.split(',"coordinator"')[0], `{"value":${value}`, target);
    }
  }
});

Deno.test("A JSON value is copied from the body, with its fields in order and without white space", async () => {
  const http = new StagedApi();
  const headers = { "Content-Type": "application/json" };
  const value = String
    .raw`{ "b" : [ 0.0, { } , [ ] ],"2": "\u00e9 \/ \"]}, \\", "value":{"value":"\ud800"}, "1":1 }`;
  const stored = String.raw`{"b":[0.0,{},[]],"2":"é / \"]}, \\","value":{"value":"\ud800"},"1":1}`;
  const put = String.raw`{"id":"value","op":"put","keyspace":"items","v\u0061lue" : ${value} ,"key":"n"}`;
  const bodies = [
    ["PUT", "/items/n", `\uFEFF {"level":"ONE", "value":${value}, "trace":false}`],
    ["POST", "/v1/batch?as=json", ` [ {}, {"op":"get","key":"value","expect":{"value":1}}, ${put} ]`],
    ["POST", "/v1/batch?as=json", `{"keyspace":[{"value":1}],"requests":[${put}]}`],
  ] as const;
  for (const [method, target, body] of bodies) {
    await http.ask("DELETE", "/items/n");
    await http.ask(method, target, { body, headers });
    assertEquals((await http.ask("GET", "/v1/keyspaces/items/keys/n")).json.value, stored, body);
  }
});

Deno.test("A body with many numbers is parsed once, and without a callback for each number", async () => {
  const http = new StagedApi();
  const body = `{"value":[${"0.0,".repeat(1000)}1]}`;
  const { parse } = JSON;
  const argumentCounts: number[] = [];
  JSON.parse = (...given) => {
    if (given[0].includes("0.0,")) argumentCounts.push(given.length);
    return parse(...given);
  };
  const { status } = await http.answer("PUT", "/items/n", { body }).finally(() => JSON.parse = parse);
  assertEquals([status, argumentCounts], [200, [1]]);
});

Deno.test("A value that is no string is refused with the advice as=json, where that advice works", async () => {
  const http = new StagedApi({ others: { ledger: { mode: "strong", keys: "text" } } });
  for (const value of [{ a: 1 }, [1], 7, true, null]) {
    const put = { op: "put", key: 7, value };
    for (const query of ["", "?as=text"]) {
      const single = await http.ask("PUT", KEY + query, { body: { value } });
      const batch = await http.ask("POST", `/v1/batch${query}`, { body: [put] });
      for (const { error } of [single.json, batch.json[0]]) {
        assertMatch(error.message, /^"value" is .*; allowed: a string, or any JSON with \?as=json$/);
      }
    }
    assertEquals((await http.ask("PUT", `${KEY}?as=json`, { body: { value } })).status, 200);
    assertEquals((await http.ask("POST", "/v1/batch?as=json", { body: [put] })).json[0].error, undefined);
  }
  const value = { a: 1 };
  const notHelped = [
    ["PUT", KEY, {}],
    ["POST", "/v1/keyspaces/ledger/txn", { then: [{ op: "put", key: "a", value }] }],
    ["POST", "/v1/batch", [{ op: "get", key: 7, value }]],
    ["POST", "/v1/batch?keyspace=ledger", [{ op: "put", key: "a", value: "x", expect: { value } }]],
  ] as const;
  for (const [method, target, body] of notHelped) {
    const answer = await http.answer(method, target, { body });
    assertMatch(answer.body, /"malformed_request"/);
    assert(!answer.body.includes("as=json"), answer.body);
  }
});

Deno.test("Bytes are stored as base64, and returned as bytes, by as=binary or by media type", async () => {
  const http = new StagedApi();
  const puts = [
    [`${KEY}?as=binary&level=ONE`, {}],
    [`${KEY}?as=binary`, { "Content-Type": "application/x-www-form-urlencoded" }],
    [KEY, { "Content-Type": OCTETS }],
  ] as const;
  for (const [target, headers] of puts) {
    await http.ask("DELETE", KEY);
    assertEquals((await http.ask("PUT", target, { body: BYTES, headers })).status, 200, target);
    const gets = [[`${KEY}?as=binary`, {}], [KEY, { Accept: OCTETS }]] as const;
    for (const [from, accept] of gets) {
      const { status, type, bytes, body } = await http.answer("GET", from, { headers: accept });
      assertEquals([status, type, body, [...bytes!]], [200, OCTETS, "", [...BYTES]]);
    }
    assertEquals((await http.ask("GET", KEY)).json.value, btoa(String.fromCharCode(...BYTES)));
  }
  assertEquals((await http.ask("PUT", KEY, { headers: { "Content-Type": OCTETS } })).status, 200);
  assertEquals((await http.answer("GET", `${KEY}?as=binary`)).bytes!.length, 0, "an empty file");
  assertEquals((await http.ask("PUT", `${KEY}?as=binary&ttl=60s`, { body: BYTES })).status, 200);
  assertEquals(typeof (await http.ask("GET", KEY)).json.version.expires_ms, "number");
  // Java's RestTemplate lists this type before JSON.
  const listed = await http.answer("GET", KEY, { headers: { Accept: `${OCTETS}, application/json` } });
  assertEquals(listed.type, "application/json");
});

Deno.test("A binary response has the tag of the version, and the tokens of the session and the key", async () => {
  const http = new StagedApi({ others: { carts: { keys: "text", siblings: true } } });
  await http.ask("PUT", "/v1/keyspaces/carts/keys/a?as=binary", { body: BYTES });
  const target = "/v1/keyspaces/carts/keys/a?as=binary&session=";
  const { headers = {} } = await http.answer("GET", target);
  assertEquals(Object.keys(headers).sort(), ["ETag", "X-Quartet-Context", "X-Quartet-Session"]);
  const same = await http.answer("GET", target, { headers: { "If-None-Match": headers.ETag! } });
  assertEquals([same.status, same.bytes], [304, undefined]);
  await http.ask("PUT", "/v1/keyspaces/carts/keys/a?as=binary", { body: BYTES });
  const several = await http.answer("GET", target);
  assertEquals(Object.keys(several.headers!), ["X-Quartet-Session", "X-Quartet-Context"], "equal siblings");
});

Deno.test("A value in another form, or an unknown form, is a clear error", async () => {
  const http = new StagedApi({ settings: { value_bytes_max: 1000 } });
  await http.ask("PUT", KEY, { body: { value: "{no json" } });
  const body = { value: "x" };
  const cases = [
    ["GET", `${KEY}?as=json`, undefined, /^the value is not JSON; read it with as=text$/],
    ["GET", `${KEY}?as=binary`, undefined, /^the value is not base64; read it with as=text$/],
    ["GET", `${KEY}?as=base64`, undefined, /^"as" is "base64"; allowed: text, json, binary, raw$/],
    ["PUT", KEY, { ...body, as: "json" }, /^"as" is in the body; send it in the query, as in \?as=json$/],
    ["PUT", `${KEY}?as=json`, {}, /^"value" is missing; allowed: \{"value": any JSON\}$/],
    ["PUT", `${KEY}?as=binary&value=x`, undefined, /unknown field "value"/],
    [
      "PUT",
      `${KEY}?as=binary`,
      new Uint8Array(800),
      /^the value has 1068 bytes; .* base64, which takes 4 bytes/,
    ],
  ] as const;
  for (const [method, target, given, message] of cases) {
    const { status, json } = await http.ask(method, target, { body: given });
    assertEquals([status >= 400, json.error.definite], [true, true]);
    assertMatch(json.error.message, message);
  }
});

Deno.test("With as=raw the body is the text of the value, and Accept alone still gets JSON", async () => {
  const http = new StagedApi();
  for (const type of ["text/plain;charset=UTF-8", "application/x-www-form-urlencoded", "text/html"]) {
    for (const body of ["<script>é</script>\n", '{"value":"a"}', ""]) {
      await http.ask("PUT", `${KEY}?as=raw`, { body, headers: { "Content-Type": type } });
      const raw = await http.answer("GET", `${KEY}?as=raw`, { headers: { Accept: "text/html" } });
      assertEquals([raw.status, raw.type, raw.body], [200, "text/plain; charset=utf-8", body]);
      assertEquals((await http.ask("GET", KEY, { headers: { Accept: "text/plain" } })).json.value, body);
    }
  }
  await http.ask("DELETE", KEY);
  assertEquals((await http.ask("GET", `${KEY}?as=raw`)).json.error.code, "not_found");
});

Deno.test("ASCII is accepted in the charsets that contain it, and so is Python's True", async () => {
  const http = new StagedApi();
  for (const [charset, status] of [["ISO-8859-1", 200], ['"US-ASCII"', 200], ["UTF-16LE", 415]] as const) {
    const headers = { "Content-Type": `text/plain; charset=${charset}` };
    assertEquals((await http.ask("PUT", KEY, { body: "hi", headers })).status, status, charset);
  }
  for (const [word, value] of [["True", "hi"], ["False", undefined]]) {
    assertEquals(
      (await http.ask("GET", `/v1/keyspaces/main/keys?values=${word}`)).json.entries[0].value,
      value,
    );
  }
});

Deno.test("A raw or binary GET of several values fails with conflict", async () => {
  const http = new StagedApi({ others: { carts: { keys: "text", siblings: true } } });
  const key = "/v1/keyspaces/carts/keys/a";
  for (const value of ["1111", "2222"]) await http.ask("PUT", key, { body: { value } });
  for (const form of ["raw", "binary"]) {
    const { status, json } = await http.ask("GET", `${key}?as=${form}`);
    assertEquals([status, json.error.code, json.error.context], [409, "conflict", undefined]);
  }
  assertEquals((await http.ask("GET", `${key}?as=text`)).json.siblings.length, 2);
});
