/** Tests of `src/http/api.ts` and the routes of `/v1`, with a real replica and without sockets. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import * as fc from "fast-check";
import { ERRORS } from "../../src/protocol/error_codes.ts";
import { StagedApi } from "./staged_api.ts";
import { sized } from "../harness/sized.ts";

const KEY = "/v1/keyspaces/main/keys/7";

Deno.test("A key is written, read and deleted, and the response has the receipt of the wire protocol", async () => {
  const http = new StagedApi();
  const put = await http.ask("PUT", KEY, { body: { value: "h\u00e9", level: "one" } });
  assertEquals(put.status, 200);
  const { version, ...receipt } = put.json;
  assertEquals(receipt, {
    coordinator: "r1",
    keyspace: "main",
    level: "ONE",
    required: 1,
    copies: 1,
    acked: ["r1"],
    owed: [],
    repaired: [],
    created: true,
  });
  const got = await http.ask("GET", `${KEY}?level=QUORUM`);
  assertEquals([got.status, got.json.value, got.json.level], [200, "h\u00e9", "QUORUM"]);
  assertEquals(got.json.version, version);
  assertEquals((await http.ask("DELETE", KEY)).status, 200);
  const gone = await http.ask("GET", KEY);
  assertEquals([gone.status, gone.json.error.code, gone.json.error.definite], [404, "not_found", true]);
  assertEquals(typeof gone.json.error.version.stamp, "number", "the error has the version of the delete");
});

Deno.test("The body of a put may be the value itself", async () => {
  const http = new StagedApi();
  const type = { "Content-Type": "text/plain; charset=UTF-8" };
  const put = await http.ask("PUT", `${KEY}?level=ONE`, { body: '{"not": parsed', headers: type });
  assertEquals(put.status, 200);
  assertEquals((await http.ask("GET", KEY)).json.value, '{"not": parsed');
});

Deno.test("An empty text body is an empty value", async () => {
  const http = new StagedApi();
  const headers = { "Content-Type": "text/plain" };
  assertEquals((await http.ask("PUT", KEY, { body: "", headers })).status, 200);
  assertEquals((await http.ask("GET", KEY)).json.value, "");
  assertEquals((await http.ask("PUT", `${KEY}?value=v`, { body: "", headers })).status, 200);
  assertEquals((await http.ask("GET", KEY)).json.value, "v");
  assertEquals((await http.ask("PUT", KEY)).status, 400);
});

Deno.test("Level, context and session may be in headers, in the query or in the body", async () => {
  const ways: readonly (readonly [string, Record<string, string>, unknown])[] = [
    [KEY, { "X-Quartet-Level": "TWO", "X-Quartet-Context": "c", "X-Quartet-Session": "" }, { value: "v" }],
    [`${KEY}?level=two&context=c&session=`, {}, { value: "v" }],
    [KEY, {}, { value: "v", level: "TWO", context: "c", session: "" }],
    [`${KEY}?level=TWO`, { "X-Quartet-Level": "TWO", "X-Quartet-Session": "" }, { value: "v", context: "c" }],
  ];
  for (const [target, headers, body] of ways) {
    const http = new StagedApi();
    await http.ask("PUT", target, { headers, body });
    assertEquals(http.requests, [
      { op: "put", keyspace: "main", key: "7", value: "v", level: "TWO", context: "c", session: "" },
    ]);
  }
  const http = new StagedApi();
  await http.ask("GET", KEY, { body: { session: "s", level: "ONE" } });
  await http.ask("DELETE", KEY, { headers: { "x-quartet-context": "c" } });
  assertEquals(http.requests, [
    { op: "get", keyspace: "main", key: "7", level: "ONE", session: "s" },
    { op: "delete", keyspace: "main", key: "7", context: "c" },
  ]);
});

Deno.test("An invalid request gets an error with the wrong value, and does not reach the replica", async () => {
  const cases:
    readonly (readonly [string, string, { headers?: Record<string, string>; body?: unknown }, RegExp])[] = [
      ["PUT", KEY, {}, /^400 "value" is missing; allowed: a well-formed string$/],
      [
        "PUT",
        KEY,
        { body: { value: 7 } },
        /^400 "value" is 7; allowed: a string, or any JSON with \?as=json$/,
      ],
      ["PUT", KEY, { body: { value: "x", level: "MOST" } }, /^400 "level" is "MOST"; allowed: ONE, TWO/],
      [
        "PUT",
        KEY,
        { body: { value: "x", valeu: "y" } },
        /^400 the body has the unknown field "valeu"; known here: value, level/,
      ],
      [
        "GET",
        `${KEY}?levle=ONE`,
        {},
        /^400 the query has the unknown field "levle"; known here: level, context, session, trace, as$/,
      ],
      [
        "GET",
        `${KEY}?level=ONE&level=ALL`,
        {},
        /^400 "level" has two values, "ONE" and "ALL"; send only one$/,
      ],
      [
        "GET",
        `${KEY}?level=ONE`,
        { headers: { "X-Quartet-Level": "ALL" } },
        /^400 "level" has two values, "ALL" and "ONE"; send only one$/,
      ],
      ["GET", `${KEY}?level=%ff`, {}, /^400 the query has "level=%ff"; allowed: percent-escapes of UTF-8$/],
      [
        "PUT",
        KEY,
        { body: "{", headers: { "Content-Type": "application/json" } },
        /^400 the body is not JSON: line 1, column 2: expected a name in double quotes, found the end/,
      ],
      [
        "PUT",
        KEY,
        { body: "[1]", headers: { "Content-Type": "application/json" } },
        /^400 the body is .*one JSON object$/,
      ],
      [
        "PUT",
        KEY,
        { body: "hello" },
        /^400 the body is not JSON: .* found "hello"; to store text, send Content-Type: text\/plain$/,
      ],
      ["PUT", KEY, { body: Uint8Array.of(0xff) }, /^400 the body is not UTF-8; send bytes with \?as=binary$/],
      ["PUT", "/items/a", { body: Uint8Array.of(0xff) }, /^400 the body is not UTF-8$/],
      [
        "PUT",
        KEY,
        { body: "value=1", headers: { "Content-Type": "application/x-www-form-urlencoded" } },
        /^415 Content-Type is "application\/x-www-form-urlencoded"; allowed: application\/json, text\/plain, application\/octet-stream$/,
      ],
      [
        "PUT",
        KEY,
        { body: "é", headers: { "Content-Type": "text/plain; charset=latin1" } },
        /^415 the body is in latin1; allowed: UTF-8$/,
      ],
      ["PUT", KEY, { body: { value: "\ud800" } }, /^400 "value" is .*well-formed/],
      [
        "GET",
        `${KEY}?session=${"s".repeat(16_385)}`,
        {},
        /^400 "session" is "s+"… \(16385 characters\); allowed: a token/,
      ],
      [
        "PUT",
        KEY,
        { body: { value: "x" }, headers: { "If-Match": '"a"' } },
        /^400 If-Match is only for writes to strong keyspaces/,
      ],
      ["GET", KEY, { headers: { "If-Match": "*" } }, /^400 If-Match is only for writes to strong keyspaces/],
    ];
  for (const [method, target, options, expected] of cases) {
    const http = new StagedApi();
    const { status, json } = await http.ask(method, target, options);
    assertMatch(`${status} ${json.error.message}`, expected);
    assertEquals([json.error.code, json.error.definite], ["malformed_request", true]);
    assertEquals(http.requests, []);
  }
  const http = new StagedApi();
  const bytes = Uint8Array.of(0xff);
  const headers = new Map([["host", "localhost"], ["content-type", "text/plain"]]);
  const answer = await http.api.answer({ method: "PUT", path: KEY, query: "", headers, body: bytes });
  assertStringIncludes(answer.body, "the body is not UTF-8");
});

Deno.test("An error of the replica keeps its code and its fields, and has the status of the code", async () => {
  const http = new StagedApi({ memberCount: 4, settings: { value_bytes_max: 1024 } });
  for (const peer of http.stage.peers()) http.stage.lose(peer);
  const refused = await http.ask("PUT", KEY, { body: { value: "x", level: "TWO" } });
  assertEquals([
    refused.status,
    refused.json.error.code,
    refused.json.error.required,
    refused.json.error.live,
  ], [
    503,
    "unavailable",
    2,
    1,
  ]);
  const errors: readonly (readonly [string, string, unknown, keyof typeof ERRORS])[] = [
    ["GET", "/v1/keyspaces/none/keys/7", undefined, "unknown_keyspace"],
    ["GET", "/v1/keyspaces/main/keys/256", undefined, "key_out_of_range"],
    ["GET", "/v1/keyspaces/main/keys/seven", undefined, "malformed_request"],
    ["GET", `/v1/keyspaces/items/keys/${"k".repeat(1025)}?level=ONE`, undefined, "too_large"],
    ["PUT", KEY, { value: "x".repeat(1025), level: "ONE" }, "too_large"],
  ];
  for (const [method, target, body, code] of errors) {
    const { status, json } = await http.ask(method, target, { body });
    assertEquals([status, json.error.code, json.error.definite], [ERRORS[code].status, code, true]);
    assert(json.error.message.length > 10);
  }
});

Deno.test("A key is decoded once, and dots or slashes in it never lead to another path", async () => {
  const http = new StagedApi();
  const keys: readonly (readonly [string, string])[] = [
    ["a%2Fb", "a/b"],
    ["a%2fb", "a/b"],
    ["%2e%2e", ".."],
    ["..", ".."],
    ["%252F", "%2F"],
    ["%00", "\0"],
    ["h%C3%A9", "h\u00e9"],
    ["a+b", "a+b"],
    ["a;b=c", "a;b=c"],
    [":key", ":key"],
    ["*", "*"],
    ["%3F%23", "?#"],
  ];
  for (const [escaped, key] of keys) {
    await http.ask("PUT", `/v1/keyspaces/items/keys/${escaped}`, { body: { value: key } });
    const asked = http.requests.at(-1)!;
    assert(asked.op === "put");
    assertEquals(asked.key, key);
    assertEquals((await http.ask("GET", `/v1/keyspaces/items/keys/${escaped}`)).json.value, key);
  }
  const count = http.requests.length;
  for (const key of ["%", "%2", "%zz", "%ff", "%C3", "%ED%A0%80", "%c0%af"]) {
    const { status, json } = await http.ask("GET", `/v1/keyspaces/items/keys/${key}`);
    assertEquals([status, json.error.message], [400, "the path has percent-escapes that are not UTF-8"]);
  }
  for (
    const path of [
      "/v1/keyspaces/items/keys/",
      "/v1/keyspaces/items/keys/a/b",
      "/v1/keyspaces/items",
      "//v1/status",
      "/v1/../v1/status",
      "/v1/./status",
      "/V1/status",
      "/v1/status/",
      "/v1%2Fstatus",
      "/healthz/../v1/status",
      "/",
      "/metrics%00",
    ]
  ) assertEquals((await http.ask("GET", path)).status, 404, path);
  assertEquals(http.requests.length, count);
});

Deno.test("A get with the current version in If-None-Match is answered with 304 and no body", async () => {
  const http = new StagedApi({ others: { items: { keys: "text", siblings: true } } });
  const get = async (known: string, target = KEY): Promise<readonly [number, string]> => {
    const { status, body } = await http.answer("GET", target, { headers: { "If-None-Match": known } });
    return [status, body.slice(0, 9)];
  };
  assertEquals((await get("*"))[0], 404);
  await http.ask("PUT", KEY, { body: { value: "a" } });
  const tag = (await http.ask("GET", KEY)).headers.ETag!;
  assertMatch(tag, /^W\/"\d+-r1\.\w+"$/);
  for (const known of [tag, tag.slice(2), "*", `"x", ${tag}`]) {
    assertEquals(await get(known), [304, ""], known);
  }
  const answer = await http.answer("HEAD", KEY, { headers: { "If-None-Match": tag } });
  assertEquals([answer.status, answer.headers], [304, { ETag: tag }]);
  assertEquals(await get("x"), [200, '{"value":']);
  await http.ask("PUT", KEY, { body: { value: "b" } });
  assertEquals(await get(tag), [200, '{"value":'], "there is another version");
  // A weak tag cannot be the condition of a write.
  assertEquals(
    (await http.ask("PUT", KEY, { body: { value: "c" }, headers: { "If-Match": tag } })).status,
    400,
  );
  // Several concurrent versions have no common tag.
  await http.ask("PUT", "/items/k", { body: { value: 1 } });
  const { headers } = await http.ask("GET", "/items/k");
  await http.ask("PUT", "/items/k", { body: { value: 2 } });
  const several = await http.ask("GET", "/items/k", { headers: { "If-None-Match": headers.ETag! } });
  assertEquals([several.status, several.json.siblings.length, several.headers.ETag], [200, 2, undefined]);
  // /kv-store ignores If-None-Match: its clients need the body.
  const kv = new StagedApi();
  await kv.ask("PUT", "/kv-store/k", { body: { val: "x" } });
  assertEquals((await kv.ask("GET", "/kv-store/k", { headers: { "If-None-Match": "*" } })).json.value, "x");
});

Deno.test("A wrong method gets 405 with the allowed ones, and HEAD works wherever GET does", async () => {
  const http = new StagedApi();
  const { status, headers, json } = await http.ask("POST", KEY, { body: {} });
  assertEquals([status, headers.Allow], [405, "HEAD, GET, PUT, DELETE"]);
  assertEquals(json.error.message, "POST is not allowed at this path; allowed: HEAD, GET, PUT, DELETE");
  assertEquals((await http.ask("OPTIONS", "/metrics")).headers.Allow, "HEAD, GET");
  for (const method of ["ALL", "get", "PROPFIND"]) {
    const unknown = await http.ask(method, KEY);
    assertEquals(unknown.status, 501);
    assertEquals(
      unknown.json.error.message,
      `${method} is not a standard HTTP method; allowed here: HEAD, GET, PUT, DELETE`,
    );
  }
  assertEquals((await http.ask("HEAD", "/healthz")).status, 200);
  assertEquals((await http.ask("HEAD", KEY)).status, 404);
});

Deno.test("A key may be in the query, because browsers remove dots from paths", async () => {
  const http = new StagedApi();
  const keys: readonly (readonly [string, string])[] = [
    [".", "."],
    ["..", ".."],
    ["a/b", "a/b"],
    ["a%2Fb+c", "a/b c"],
    ["50%", "50%"],
    ["%26%3F", "&?"],
  ];
  for (const [written, key] of keys) {
    const asked = `/v1/keyspaces/items/keys?key=${written}`;
    assertEquals((await http.ask("PUT", `${asked}&level=ONE`, { body: { value: key } })).status, 200);
    assertEquals(
      (await http.ask("GET", `/v1/keyspaces/items/keys/${encodeURIComponent(key)}`)).json.value,
      key,
    );
    assertEquals((await http.ask("GET", asked)).json.value, key);
    assertEquals((await http.ask("PUT", `/items?key=${written}`, { body: { value: 1 } })).status, 200);
    assertEquals((await http.ask("GET", `/kv-store?key=${written}`)).json.value, "1");
    assertEquals((await http.ask("DELETE", asked)).status, 200);
  }
  assertEquals((await http.ask("GET", "/items?key=%ff")).status, 400);
  assertEquals((await http.ask("GET", "/items?key=")).status, 404);
  assertEquals((await http.ask("GET", "/v1/keyspaces/items/keys?key=a&key=b")).status, 400);
});

Deno.test("Health, readiness and peers show the state of the cluster", async () => {
  const young = new StagedApi({ memberCount: 3, isWhole: false });
  assertEquals((await young.ask("GET", "/healthz")).json, { status: "up" });
  const notReady = await young.ask("GET", "/readyz");
  assertEquals([notReady.status, notReady.json.ready], [503, false]);
  young.stage.tick();
  assertMatch((await young.ask("GET", "/readyz")).json.reason, /its answers do not count towards any level/);

  const http = new StagedApi({ memberCount: 3 });
  assertEquals((await http.ask("GET", "/readyz")).json, { ready: true });
  assertEquals((await http.ask("GET", "/peers/healthcheck")).json, {
    healthy: true,
    alive: ["r1", "r2", "r3"],
    dead: [],
  });
  http.stage.lose("r3");
  assertEquals((await http.ask("GET", "/peers")).json.peers, [
    { id: "r1", address: "stage:1", http: "127.0.0.1:8411", alive: true },
    { id: "r2", address: "stage:2", http: "127.0.0.1:8412", alive: true },
    { id: "r3", address: "stage:3", http: "127.0.0.1:8413", alive: false },
  ]);
  const sick = await http.ask("GET", "/peers/healthcheck");
  assertEquals([sick.status, sick.json], [503, { healthy: false, alive: ["r1", "r2"], dead: ["r3"] }]);
  const { json } = await http.ask("GET", "/v1/status");
  assertEquals([json.id, json.ready, json.peers.length], ["r1", true, 2]);
});

Deno.test("A replica is not ready while a snapshot replaces its copy of a strong keyspace", async () => {
  const http = new StagedApi({ main: { mode: "strong", keys: "text" } });
  http.stage.tick(2000);
  const status = http.stage.status();
  const codeWith = async (changes: { applied?: number; voter?: boolean }): Promise<number> => {
    const group = { ...status.groups![0]!, voter: true, last: 9, commit: 9, applied: 9, ...changes };
    http.stage.status = () => ({ ...status, groups: [group] });
    return (await http.ask("GET", "/readyz")).status;
  };
  assertEquals(await codeWith({}), 200);
  assertEquals(await codeWith({ applied: 0 }), 503);
  assertEquals(await codeWith({ applied: 0, voter: false }), 200, "a move must not make a replica unready");
});

Deno.test("Only /readyz/reachable waits until every live peer has dialled the replica", async () => {
  const http = new StagedApi({ memberCount: 3 });
  const paths = ["/readyz", "/readyz/majority", "/readyz/reachable"];
  const codes = () => Promise.all(paths.map(async (path) => (await http.ask("GET", path)).status));
  assertEquals(await codes(), [200, 200, 503]);
  http.dialledBy.add("r2");
  assertEquals(await codes(), [200, 200, 503]);
  http.stage.lose("r3");
  assertEquals(await codes(), [200, 200, 200]);
  http.stage.lose("r2");
  assertEquals(await codes(), [200, 503, 503]);
});

Deno.test("Random requests are always answered and cause no exception", async () => {
  const http = new StagedApi({ secret: "correct horse battery" });
  const paths = http.api.routes.map(({ path }) => path);
  const part = fc.oneof(
    fc.string({ unit: "binary" }),
    fc.constantFrom("%", "%2F", "..", "*", ":key", "(", "[", "\\", "keys"),
  );
  const path = fc.oneof(
    fc.constantFrom(...paths).chain((known) =>
      part.map((word) => known.replace("{keyspace}", "items").replace("{key}", () => word))
    ),
    fc.array(part).map((parts) => `/${parts.join("/")}`),
  );
  const body = fc.oneof(fc.uint8Array(), fc.json().map((text) => new TextEncoder().encode(text)));
  const names = fc.constantFrom(
    "content-type",
    "x-quartet-level",
    "x-quartet-session",
    "x-causal-payload",
    "if-match",
  );
  const value = fc.oneof(
    fc.string(),
    fc.constantFrom("application/json", "text/plain", "application/x-www-form-urlencoded"),
  );
  await fc.assert(
    fc.asyncProperty(
      fc.constantFrom("GET", "PUT", "DELETE", "HEAD", "POST", "OPTIONS", "FOO"),
      path,
      fc.oneof(fc.string(), fc.constantFrom("level=ONE", "val=1&val=2", "a=%&b", "&&=", "__proto__=1")),
      fc.array(fc.tuple(names, value)),
      body,
      async (method, target, query, fields, bytes) => {
        const headers = new Map([
          ["host", "localhost"],
          ["authorization", "Bearer correct horse battery"],
          ...fields,
        ]);
        const answer = await http.api.answer({ method, path: target, query, headers, body: bytes });
        assert(answer.status >= 200 && answer.status < 600);
        if (answer.type === "application/json") JSON.parse(answer.body);
      },
    ),
    { numRuns: sized(200, 1000) },
  );
});

Deno.test("An exception in a route rejects the response", async () => {
  const http = new StagedApi();
  http.stage.status = () => {
    throw new RangeError("a bug");
  };
  await assertRejects(() => http.ask("GET", "/readyz"), RangeError, "a bug");
});

Deno.test("POST /peers names a missing or wrong peer_url", async () => {
  const http = new StagedApi();
  const messageOf = async (body: unknown): Promise<string> =>
    (await http.ask("POST", "/peers", { body })).json.error.message;
  const allowed = "allowed: a URL such as http://127.0.0.1:7778";
  assertEquals(await messageOf({}), `"peer_url" is missing; ${allowed}`);
  assertEquals(await messageOf({ peer_url: "r2" }), `"peer_url" is "r2"; ${allowed}`);
  assertEquals(await messageOf({ peer_url: { host: "r2" } }), `"peer_url" is {"host": "r2"}; ${allowed}`);
});

Deno.test("A path whose slashes a proxy has decoded is refused, with advice that works", async () => {
  const http = new StagedApi();
  const items = "/v1/keyspaces/items";
  const cases = [
    ["PUT", `${items}/keys/a/b+c&d`, `${items}/keys/a%2Fb+c&d`, "a/b+c&d"],
    ["GET", `${items}/keys/a/`, `${items}/keys/a%2F`, "a/"],
    ["DELETE", `${items}/keys/a/increment`, `${items}/keys/a%2Fincrement`, "a/increment"],
    ["GET", "/items/a/b", "/items/a%2Fb", "a/b"],
    ["GET", "/kv-store/a/b", "/kv-store/a%2Fb", "a/b"],
    ["POST", `${items}/keys/a/b/increment`, `${items}/keys/a%2Fb/increment`],
    ["POST", `${items}/keys/a/b/expire`, `${items}/keys/a%2Fb/expire`],
    ["POST", `${items}/locks/a/b/renew`, `${items}/locks/a%2Fb/renew`],
  ] as const;
  for (const [method, path, escaped, key] of cases) {
    http.requests.length = 0;
    const { json } = await http.ask(method, path);
    const message: string = json.msg ?? json.error.message;
    assertEquals([/written %2F: (\S+)\. .* proxy/.exec(message)?.[1], http.requests], [escaped, []]);
    const inQuery = /\S+\?key=\S+$/.exec(message)?.[0];
    if (inQuery !== undefined) await http.ask("GET", inQuery);
    assertEquals(http.requests.map((request) => "key" in request && request.key), key ? [key] : [], path);
  }
});
