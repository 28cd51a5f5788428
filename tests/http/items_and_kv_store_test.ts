/** Tests of `/items` and `/kv-store` over a real replica, without sockets. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { parseView, type ViewStart } from "../../src/start/view_start.ts";
import { STAGE_WALL_MS } from "../harness/replica_stage.ts";
import { StagedApi } from "./staged_api.ts";

Deno.test("An item is any JSON and is returned unchanged", async () => {
  const http = new StagedApi();
  for (
    const value of [{ a: [1, null, "x"] }, [], "text", "7", 7, 0.5, true, false, null, "", "h\u00e9\u0000"]
  ) {
    assertEquals((await http.ask("PUT", "/items/a%2Fb", { body: { value } })).status, 200);
    const { status, json } = await http.ask("GET", "/items/a%2Fb");
    assertEquals([status, json.value, json.keyspace], [200, value, "items"]);
  }
  assertEquals((await http.ask("DELETE", "/items/a%2Fb")).status, 200);
  assertEquals((await http.ask("GET", "/items/a%2Fb")).status, 404);
  assertMatch((await http.ask("PUT", "/items/a", { body: {} })).json.error.message, /^"value" is missing/);
  const headers = { "Content-Type": "application/json" };
  const infinite = await http.ask("PUT", "/items/a", { body: '{"value": [1e999]}', headers });
  assertMatch(
    infinite.json.error.message,
    /^"value" holds a number beyond 1.79/,
    "and is not stored as null",
  );
});

Deno.test("Without a keyspace `items`, items are in the keyspace of /kv-store", async () => {
  const { config } = startByPort();
  const others = Object.fromEntries([...config.keyspaces].map(([name, { keys }]) => [name, { keys }]));
  const http = new StagedApi({ others, httpKeyspace: config.httpKeyspace! });
  assertEquals((await http.ask("PUT", "/items/a", { body: { value: { b: 1 } } })).status, 200);
  const { status, json } = await http.ask("GET", "/items/a");
  assertEquals([status, json.value, json.keyspace], [200, { b: 1 }, "kv"]);
  const none = await new StagedApi({ others: {} }).ask("GET", "/items/a");
  assertEquals([none.status, none.json.error.code], [404, "unknown_keyspace"]);
});

function startByPort(): ViewStart {
  const start = parseView(new Map([["PORT", "7777"]]));
  assert(start.ok);
  return start.value;
}

Deno.test("An item that is nested too deeply is rejected without a stack overflow", async () => {
  const http = new StagedApi();
  const nested = (depth: number): string => `${'{"0":{"a":['.repeat(depth / 3)}1${"]}}".repeat(depth / 3)}`;
  const put = (value: string): ReturnType<StagedApi["ask"]> =>
    http.ask("PUT", "/items/a", {
      headers: { "content-type": "application/json" },
      body: `{"value":${value}}`,
    });
  assertEquals((await put(nested(255))).status, 200);
  assertEquals((await put(`[${nested(255)}]`)).status, 200);
  for (const value of [`[[${nested(255)}]]`, nested(300_000)]) {
    const { status, json } = await put(value);
    assertEquals([status, json.error.code], [400, "malformed_request"]);
    assertMatch(
      json.error.message,
      /^the body, line 1, column \d+: nested deeper than 256 levels; use fewer levels, or send it as text$/,
    );
  }
  // A value that was written through another path is returned unchanged, however deep it is.
  await http.ask("PUT", "/v1/keyspaces/items/keys/a", { body: { value: nested(30_000) } });
  const answer = await http.answer("GET", "/items/a");
  assertEquals([answer.status, answer.body.includes(`{"value":${nested(30_000)},`)], [200, true]);
});

Deno.test("A value that is not JSON is returned as a string by /items", async () => {
  const http = new StagedApi();
  for (const value of ["no {json", "", "\uFEFF1"]) {
    await http.ask("PUT", "/v1/keyspaces/items/keys/a", { body: { value } });
    assertEquals((await http.ask("GET", "/items/a")).json.value, value);
  }
});

const FORM = { "content-type": "application/x-www-form-urlencoded" };

Deno.test("/kv-store accepts fields in forms, JSON, the query and the header, with PUT and GET", async () => {
  const http = new StagedApi();
  const first = await http.ask("PUT", "/kv-store/k", {
    headers: FORM,
    body: "val=two+w%C3%B6rds&causal_payload=",
  });
  const { timestamp, causal_payload, ...rest } = first.json;
  assertEquals([first.status, rest], [201, { result: "success", value: "two w\u00f6rds", node_id: "r1" }]);
  assertEquals([typeof timestamp, typeof causal_payload], ["number", "string"]);
  const ways = [
    await http.ask("GET", "/kv-store/k", { headers: FORM, body: "causal_payload=" }),
    await http.ask("GET", "/kv-store/k", { body: { causal_payload: "" } }),
    await http.ask("GET", "/kv-store/k?causal_payload="),
    await http.ask("GET", "/kv-store/k", { headers: { "X-Causal-Payload": "" } }),
    await http.ask("GET", "/kv-store/k"),
  ];
  for (const { status, json } of ways) {
    assertEquals([status, json.value, json.node_id, json.timestamp], [
      200,
      "two w\u00f6rds",
      "r1",
      timestamp,
    ]);
  }
  assertEquals(
    http.requests.slice(1).map((request) => JSON.stringify(request)),
    ways.map(() => '{"op":"get","key":"k","keyspace":"items","level":"ONE","session":""}'),
  );
  const again = await http.ask("PUT", "/kv-store/k", { body: { val: "x", causal_payload: "" } });
  assertEquals([again.status, again.json.value], [200, "x"]);
});

Deno.test("/kv-store names the coordinator, even if another replica wrote the value", async () => {
  const http = new StagedApi({ httpKeyspace: "items" });
  http.stage.plant("k", [{ stamp: STAGE_WALL_MS * 2048, origin: "r9.e9", value: "v" }], "items");
  const { json } = await http.ask("GET", "/kv-store/k");
  assertEquals([json.value, json.node_id, json.timestamp], ["v", "r1", STAGE_WALL_MS]);
});

Deno.test("/kv-store has its own format for errors", async () => {
  const http = new StagedApi({ settings: { value_bytes_max: 100 } });
  const cases: readonly (readonly [
    string,
    string,
    { headers?: Record<string, string>; body?: unknown },
    number,
    RegExp,
  ])[] = [
    ["GET", "/kv-store/none", {}, 404, /does not exist$/],
    ["PUT", "/kv-store/k", {}, 400, /^"val" is missing or not text/],
    [
      "PUT",
      "/kv-store/get_node_details",
      { body: { val: "x" } },
      400,
      /is a path of this API and cannot be a key/,
    ],
    [
      "PUT",
      "/kv-store/get_all%5Freplicas",
      { body: { val: "x" } },
      400,
      /is a path of this API and cannot be a key/,
    ],
    ["PUT", "/kv-store/k", { body: { val: 7 } }, 400, /^"val" is missing or not text/],
    ["PUT", "/kv-store/k", { body: { val: "x", causal_payload: 7 } }, 400, /^"causal_payload" is not text/],
    ["PUT", "/kv-store/k", { body: { val: "x", more: 7 } }, 400, /^the body has the unknown field "more"/],
    ["PUT", "/kv-store/k?val=a", { body: { val: "b" } }, 400, /has two values/],
    ["PUT", "/kv-store/k", { body: { val: "x".repeat(101) } }, 413, /101 bytes; value_bytes_max is 100$/],
    ["PUT", `/kv-store/${"k".repeat(1025)}`, { body: { val: "x" } }, 413, /1025 bytes; at most 1024/],
    [
      "PUT",
      "/kv-store/k",
      { body: { val: "x" }, headers: { "If-Match": "*" } },
      400,
      /^If-Match is only for writes to strong keyspaces/,
    ],
    [
      "PUT",
      "/kv-store/k",
      { body: { val: "x" }, headers: { "If-None-Match": "*" } },
      400,
      /^If-None-Match is only for writes to strong keyspaces/,
    ],
    ["GET", "/kv-store/k?causal_payload=bad", {}, 400, /^"causal_payload" is invalid/],
    [
      "PUT",
      "/kv-store/k",
      { body: { val: "x", causal_payload: "y".repeat(9999) } },
      400,
      /^"causal_payload" is/,
    ],
    ["DELETE", "/kv-store/k", {}, 405, /^DELETE is not allowed at this path/],
    ["GET", "/kv-store/a/b", {}, 404, /^there is no path/],
    ["GET", "/kv-store", {}, 404, /^there is no path/],
    ["GET", "/kv-store/k", { headers: { host: "elsewhere" } }, 400, /^the header Host is "elsewhere"/],
  ];
  for (const [method, target, options, status, msg] of cases) {
    const answer = await http.ask(method, target, options);
    assertEquals([answer.status, answer.json.result, Object.keys(answer.json)], [status, "error", [
      "result",
      "msg",
    ]]);
    assertMatch(answer.json.msg, msg);
  }
  assertEquals(http.stage.held("k", "items"), [], "no request wrote anything");
  const locked = await new StagedApi({ secret: "correct horse battery" }).ask("GET", "/kv-store/k");
  assertEquals([locked.status, locked.json.result, "WWW-Authenticate" in locked.headers], [
    401,
    "error",
    true,
  ]);
});

Deno.test("A key in the query is a key, even if its name is that of a path", async () => {
  const http = new StagedApi();
  const put = await http.ask("PUT", "/kv-store?key=update_view", { body: { val: "x" } });
  const got = await http.ask("GET", "/kv-store?key=update_view");
  assertEquals([put.status, got.status, got.json.value], [201, 200, "x"]);
  const change = await http.ask("PUT", "/kv-store?key=update_view&type=add&ip_port=127.0.0.1:1");
  assertEquals(change.status, 400);
  assertMatch(change.json.msg, /^the query has the unknown field "type"/);
  const reserved = await http.ask("GET", "/kv-store?key=get_all_replicas");
  assertEquals(reserved.status, 400);
  assertMatch(reserved.json.msg, /is a path of this API and cannot be a key/);
});

Deno.test("/kv-store marks a response that may be older than the causal payload", async () => {
  const http = new StagedApi({ memberCount: 2 });
  await http.ask("PUT", "/kv-store/k", { body: { val: "old" } });
  http.stage.lose("r2");
  const headers = { "X-Causal-Payload": "0000000000005000-r2.e2:3uw" };
  const found = await http.ask("GET", "/kv-store/k", { headers });
  assertEquals([found.status, found.json.value, found.json.maybe_stale], [200, "old", true]);
  const none = await http.ask("GET", "/kv-store/none", { headers });
  assertEquals([none.status, none.json], [404, {
    result: "error",
    msg: 'key "none" does not exist',
    maybe_stale: true,
  }]);
  assertEquals((await http.ask("GET", "/kv-store/k")).json.maybe_stale, undefined);
});

Deno.test("/kv-store explains why it has no keyspace if `items` has siblings", async () => {
  const http = new StagedApi({ others: { items: { keys: "text", siblings: true } } });
  const { status, json } = await http.ask("GET", "/kv-store/k");
  assertEquals([status, json.result], [404, "error"]);
  assertMatch(json.msg, /"items" has siblings = true.*http_keyspace/);
});

Deno.test("/kv-store lists the replicas that store keys by their HTTP addresses", async () => {
  const others = { kv: { keys: "text", replication: 2 }, items: { keys: "text" } };
  const replicas = ["127.0.0.1:8411", "127.0.0.1:8412"];
  for (const [id, replica] of [["r2", "Yes"], ["r3", "No"]]) {
    const http = new StagedApi({ memberCount: 3, others, httpKeyspace: "kv", id: id! });
    assertEquals((await http.ask("GET", "/kv-store/get_node_details")).json, { result: "success", replica });
    assertEquals((await http.ask("GET", "/kv-store/get_all_replicas")).json, { result: "success", replicas });
  }
  const none = new StagedApi({ others: {} });
  for (const path of ["get_node_details", "get_all_replicas", "k"]) {
    const { status, json } = await none.ask("GET", `/kv-store/${path}`);
    assertEquals([status, json.result], [404, "error"]);
    assertMatch(json.msg, /http_keyspace/);
  }
});

Deno.test("A causal payload grows with every read and write", async () => {
  const http = new StagedApi();
  let payload = "";
  for (let i = 0; i < 20; i++) {
    const put = await http.ask("PUT", `/kv-store/k${i % 3}`, {
      body: { val: `v${i}`, causal_payload: payload },
    });
    const written: string = put.json.causal_payload;
    assert(written > payload, `${written} after ${payload}`);
    const got = await http.ask("GET", `/kv-store/k${i % 3}`, { headers: { "X-Causal-Payload": written } });
    payload = got.json.causal_payload;
    assert(payload > written, `${payload} after ${written}`);
    assertEquals([got.json.value, got.json.node_id, got.json.timestamp], [`v${i}`, "r1", put.json.timestamp]);
  }
  const wrong = await http.ask("PUT", "/kv-store/k", { body: { val: "x", causal_payload: "no payload" } });
  assertEquals([wrong.status, wrong.json.result], [400, "error"]);
});

Deno.test("Context and session work across /v1 and /items", async () => {
  const http = new StagedApi();
  const key = "/v1/keyspaces/items/keys/k";
  const put = await http.ask("PUT", key, { body: { value: "1", session: "" } });
  assertEquals([typeof put.json.session, typeof put.json.context], ["string", "string"]);
  const got = await http.ask("GET", "/items/k", { headers: { "X-Quartet-Session": put.json.session } });
  assert(got.json.session > put.json.session);
  const { session, context } = got.json;
  const next = await http.ask("PUT", "/items/k", { body: { value: 2, session, context } });
  assertEquals(next.status, 200);
  const none = await http.ask("GET", `/items/none?session=${encodeURIComponent(next.json.session)}`);
  assertEquals([none.status, none.json.error.code], [404, "not_found"]);
  assert(none.json.error.session > next.json.session, "reading a missing key is part of the session");
});
