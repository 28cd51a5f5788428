/** The HTTP API refuses input that it would otherwise ignore or misread. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { type AskedOptions, StagedApi } from "./staged_api.ts";

const LEDGER = "/v1/keyspaces/ledger";
const KEY = `${LEDGER}/keys/a`;
const BATCH = "/v1/batch?keyspace=ledger";
const PUT = { op: "put", key: "a", value: "1" };

function staged(): StagedApi {
  const http = new StagedApi({ others: { ledger: { mode: "strong", keys: "text" } }, faults: true });
  http.stage.tick(1000);
  return http;
}

Deno.test("A field that is unknown or given twice is an error that names it, at any level", async () => {
  const http = staged();
  const once = { client: "c", sequence: 0, acked_below: 0, retry: true };
  const cases: readonly (readonly [string, string, AskedOptions, string])[] = [
    [
      "PUT",
      KEY,
      { body: '{"value":"1",\n "value":"2"}' },
      'line 2, column 2: the field "value" is given twice',
    ],
    ["PUT", `${KEY}?as=json`, { body: '{"value":{"a":1,"a":2}}' }, 'the field "a" is given twice'],
    ["PUT", KEY, { body: { value: "1" }, headers: { "X-Quartet-TTL": "1s" } }, '"x-quartet-ttl" is unknown'],
    ["PUT", `${KEY}?ttl=1s`, { body: { value: "1", ttl_ms: 5 } }, '"ttl" and "ttl_ms" are both given'],
    ["POST", `${KEY}/expire?ttl=never&ttl_ms=5`, {}, '"ttl" and "ttl_ms" are both given'],
    ["POST", `${LEDGER}/txn`, { body: '{"if":[],"if":[]}' }, 'the field "if" is given twice'],
    ["POST", `${LEDGER}/txn`, { body: { then: [{ ...PUT, ttl_ms: 1, tll: 1 }] } }, 'unknown field "tll"'],
    ["POST", `${KEY}/increment`, { body: { once } }, '"once" has the unknown field "retry"'],
    ["POST", BATCH, { body: [{ ...PUT, op: "delete" }] }, 'the delete has the unknown field "value"'],
    ["POST", BATCH, { body: [PUT], headers: { "If-Match": '"1"' } }, "If-Match is not allowed with a batch"],
    ["PUT", "/v1/replicas/r1/faults", { body: { fault: { kind: "pause", for_ms: 5 } } }, 'field "for_ms"'],
    ["DELETE", "/v1/replicas/r1/faults?kind=cut", {}, 'the query has the unknown field "kind"'],
    ["GET", `${LEDGER}/copies/a?level=ALL`, {}, 'the query has the unknown field "level"'],
  ];
  for (const [method, target, options, message] of cases) {
    const { json } = await http.ask(method, target, options);
    assertStringIncludes((json[0] ?? json).error?.message ?? "accepted", message);
  }
  assertEquals(http.requests, []);
  for (const path of ["/healthz", "/readyz", "/metrics", "/peers/healthcheck"]) {
    assertEquals((await http.answer("GET", `${path}?probe=1`)).status, 200, path);
  }
});

Deno.test("A form upload is refused, with or without as=binary", async () => {
  const http = staged();
  const headers = { "Content-Type": "Multipart/Form-Data; boundary=b" };
  for (const target of [KEY, `${KEY}?as=binary`]) {
    const { status, json } = await http.ask("PUT", target, { headers, body: "--b\r\n\r\nx\r\n--b--\r\n" });
    assertEquals(status, 415);
    assertStringIncludes(json.error.message, "send the file itself");
  }
});

Deno.test("ttl and ttl_ms mean the same in a put, an expire, a batch and a transaction", async () => {
  const http = staged();
  for (const [name, value] of [["ttl", "1h30m"], ["ttl_ms", 5_400_000]] as const) {
    const cases = [
      ["PUT", `${KEY}?${name}=${value}`, { value: "1" }],
      ["PUT", KEY, { value: "1", [name]: value }],
      ["POST", `${KEY}/expire?${name}=${value}`, undefined],
      ["POST", BATCH, [{ ...PUT, [name]: value }]],
      ["POST", `${LEDGER}/txn`, { then: [{ ...PUT, [name]: value }] }],
    ] as const;
    for (const [method, target, body] of cases) {
      await http.ask("PUT", KEY, { body: { value: "0" } });
      assertEquals((await http.ask(method, target, { body })).status, 200, target);
      const { expires_ms, wall_ms } = (await http.ask("GET", KEY)).json.version;
      assertEquals(Math.round((expires_ms - wall_ms) / 60_000), 90, target);
    }
  }
});

Deno.test("A put in a batch keeps an expiry time, but only beside its condition and a time to live", async () => {
  const http = staged();
  const { stamp, expires_ms } =
    (await http.ask("PUT", `${KEY}?ttl=1h`, { body: { value: "0" } })).json.version;
  const put = { ...PUT, expires_ms, expect: { version: stamp }, ttl: "1d" };
  for (const lacking of ["expect", "ttl"]) {
    const { json } = await http.ask("POST", BATCH, { body: [{ ...put, [lacking]: undefined }] });
    assertStringIncludes(json[0].error?.message ?? "accepted", '"expires_ms" must be', lacking);
  }
  const { json } = await http.ask("POST", BATCH, { body: [put] });
  assertEquals(json[0].version?.expires_ms, expires_ms);
});

Deno.test("A value may have 256 levels in each form of a batch, and deeper text is not parsed", async () => {
  const http = staged();
  for (const [depth, status] of [[256, 200], [257, 400]] as const) {
    const list = `[{"op":"put","key":"a","value":${"[".repeat(depth)}${"]".repeat(depth)}}]`;
    for (const body of [list, `{"requests":${list}}`]) {
      assertEquals((await http.ask("POST", `${BATCH}&as=json`, { body })).status, status);
    }
  }
  // `JSON.parse` would report the missing brackets instead.
  const { json } = await http.ask("PUT", KEY, { body: `{"value":${"[".repeat(1000)}` });
  assertStringIncludes(json.error.message, "nested deeper than 256 levels");
});
