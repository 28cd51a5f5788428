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
    assertEquals(status, 200, `the item ${JSON.stringify(value)} is found`);
    assertEquals(json.value, value);
    assertEquals(json.keyspace, "items");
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
  assertEquals(status, 200);
  assertEquals(json.value, { b: 1 });
  assertEquals(json.keyspace, "kv");
  const none = await new StagedApi({ others: {} }).ask("GET", "/items/a");
  assertEquals(none.status, 404, "neither keyspace exists");
  assertEquals(none.json.error.code, "unknown_keyspace");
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
  assertEquals((await put(nested(255))).status, 200, "one level below the limit");
  assertEquals((await put(`[${nested(255)}]`)).status, 200, "at the limit");
  const refused = [
    { name: "one level above the limit", value: `[[${nested(255)}]]` },
    { name: "deep enough to overflow the stack", value: nested(300_000) },
  ];
  for (const { name, value } of refused) {
    const { status, json } = await put(value);
    assertEquals(status, 400, name);
    assertEquals(json.error.code, "malformed_request", name);
    assertMatch(
      json.error.message,
      /^the body, line 1, column \d+: nested deeper than 256 levels; use fewer levels, or send it as text$/,
    );
  }
  // A value that was written through another path is returned unchanged, however deep it is.
  await http.ask("PUT", "/v1/keyspaces/items/keys/a", { body: { value: nested(30_000) } });
  const answer = await http.answer("GET", "/items/a");
  assertEquals(answer.status, 200);
  assert(answer.body.includes(`{"value":${nested(30_000)},`), "the deep value is returned unchanged");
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
  assertEquals(first.status, 201, "the key is new");
  assertEquals(rest, { result: "success", value: "two w\u00f6rds", node_id: "r1" });
  assertEquals(typeof timestamp, "number");
  assertEquals(typeof causal_payload, "string");
  const ways = [
    { name: "in a form", options: { headers: FORM, body: "causal_payload=" } },
    { name: "in JSON", options: { body: { causal_payload: "" } } },
    { name: "in the query", query: "?causal_payload=" },
    { name: "in the header", options: { headers: { "X-Causal-Payload": "" } } },
    { name: "left out" },
  ];
  for (const { name, query = "", options } of ways) {
    const { status, json } = await http.ask("GET", `/kv-store/k${query}`, options);
    assertEquals(
      { status, value: json.value, node_id: json.node_id, timestamp: json.timestamp },
      { status: 200, value: "two w\u00f6rds", node_id: "r1", timestamp },
      `the empty payload is ${name}`,
    );
  }
  assertEquals(
    http.requests.slice(1).map((request) => JSON.stringify(request)),
    ways.map(() => '{"op":"get","key":"k","keyspace":"items","level":"ONE","session":""}'),
    "all ways lead to the same request",
  );
  const again = await http.ask("PUT", "/kv-store/k", { body: { val: "x", causal_payload: "" } });
  assertEquals(again.status, 200, "the key exists");
  assertEquals(again.json.value, "x");
});

Deno.test("/kv-store names the coordinator, even if another replica wrote the value", async () => {
  const http = new StagedApi({ httpKeyspace: "items" });
  http.stage.plant("k", [{ stamp: STAGE_WALL_MS * 2048, origin: "r9.e9", value: "v" }], "items");
  const { json } = await http.ask("GET", "/kv-store/k");
  assertEquals(json.value, "v");
  assertEquals(json.node_id, "r1", "r9 wrote the value, but r1 coordinates the read");
  assertEquals(json.timestamp, STAGE_WALL_MS, "the time is that of the write");
});

/** A request that `/kv-store` refuses, with the status and the message of the response. */
interface Refusal {
  readonly name: string;
  readonly method: string;
  readonly target: string;
  readonly headers?: Record<string, string>;
  readonly body?: unknown;
  readonly status: number;
  readonly msg: RegExp;
}

const REFUSALS: readonly Refusal[] = [
  { name: "a missing key", method: "GET", target: "/kv-store/none", status: 404, msg: /does not exist$/ },
  {
    name: "no value",
    method: "PUT",
    target: "/kv-store/k",
    status: 400,
    msg: /^"val" is missing or not text/,
  },
  // A GET could never read such a key.
  {
    name: "a path as the key",
    method: "PUT",
    target: "/kv-store/get_node_details",
    body: { val: "x" },
    status: 400,
    msg: /is a path of this API and cannot be a key/,
  },
  {
    name: "an escaped path as the key",
    method: "PUT",
    target: "/kv-store/get_all%5Freplicas",
    body: { val: "x" },
    status: 400,
    msg: /is a path of this API and cannot be a key/,
  },
  {
    name: "a number as the value",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: 7 },
    status: 400,
    msg: /^"val" is missing or not text/,
  },
  {
    name: "a number as the payload",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: "x", causal_payload: 7 },
    status: 400,
    msg: /^"causal_payload" is not text/,
  },
  {
    name: "an unknown field",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: "x", more: 7 },
    status: 400,
    msg: /^the body has the unknown field "more"/,
  },
  {
    name: "one value in the query and another in the body",
    method: "PUT",
    target: "/kv-store/k?val=a",
    body: { val: "b" },
    status: 400,
    msg: /has two values/,
  },
  {
    name: "a value one byte over the limit",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: "x".repeat(101) },
    status: 413,
    msg: /101 bytes; value_bytes_max is 100$/,
  },
  {
    name: "a key one byte over the limit",
    method: "PUT",
    target: `/kv-store/${"k".repeat(1025)}`,
    body: { val: "x" },
    status: 413,
    msg: /1025 bytes; at most 1024/,
  },
  // To ignore a condition would overwrite a value that the client wants to keep.
  {
    name: "If-Match",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: "x" },
    headers: { "If-Match": "*" },
    status: 400,
    msg: /^If-Match is only for writes to strong keyspaces/,
  },
  {
    name: "If-None-Match",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: "x" },
    headers: { "If-None-Match": "*" },
    status: 400,
    msg: /^If-None-Match is only for writes to strong keyspaces/,
  },
  {
    name: "an invalid payload",
    method: "GET",
    target: "/kv-store/k?causal_payload=bad",
    status: 400,
    msg: /^"causal_payload" is invalid/,
  },
  {
    name: "a very long payload",
    method: "PUT",
    target: "/kv-store/k",
    body: { val: "x", causal_payload: "y".repeat(9999) },
    status: 400,
    msg: /^"causal_payload" is/,
  },
  // The checks that all paths share must use this format too.
  {
    name: "another method",
    method: "DELETE",
    target: "/kv-store/k",
    status: 405,
    msg: /^DELETE is not allowed at this path/,
  },
  {
    name: "a slash in the key",
    method: "GET",
    target: "/kv-store/a/b",
    status: 404,
    msg: /^there is no path/,
  },
  { name: "no key", method: "GET", target: "/kv-store", status: 404, msg: /^there is no path/ },
  {
    name: "a foreign host",
    method: "GET",
    target: "/kv-store/k",
    headers: { host: "elsewhere" },
    status: 400,
    msg: /^the header Host is "elsewhere"/,
  },
];

Deno.test("/kv-store has its own format for errors", async () => {
  const http = new StagedApi({ settings: { value_bytes_max: 100 } });
  for (const { name, method, target, status, msg, ...options } of REFUSALS) {
    const answer = await http.ask(method, target, options);
    assertEquals(answer.status, status, name);
    assertEquals(Object.keys(answer.json), ["result", "msg"], name);
    assertEquals(answer.json.result, "error", name);
    assertMatch(answer.json.msg, msg, name);
  }
  assertEquals(http.stage.held("k", "items"), [], "no request wrote anything");
  const locked = await new StagedApi({ secret: "correct horse battery" }).ask("GET", "/kv-store/k");
  assertEquals(locked.status, 401, "the request lacks the secret");
  assertEquals(locked.json.result, "error");
  assert("WWW-Authenticate" in locked.headers, "the response says how to send the secret");
});

Deno.test("A key in the query is a key, even if its name is that of a path", async () => {
  const http = new StagedApi();
  const put = await http.ask("PUT", "/kv-store?key=update_view", { body: { val: "x" } });
  const got = await http.ask("GET", "/kv-store?key=update_view");
  assertEquals(put.status, 201, "the PUT creates a key, and does not change the view");
  assertEquals(got.status, 200);
  assertEquals(got.json.value, "x");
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
  // The client has seen a write of r2, which r1 lacks and cannot fetch.
  const headers = { "X-Causal-Payload": "0000000000005000-r2.e2:3uw" };
  const found = await http.ask("GET", "/kv-store/k", { headers });
  assertEquals(found.status, 200);
  assertEquals(found.json.value, "old");
  assert(found.json.maybe_stale === true, "r2 may have a newer value");
  const none = await http.ask("GET", "/kv-store/none", { headers });
  assertEquals(none.status, 404);
  assertEquals(
    none.json,
    { result: "error", msg: 'key "none" does not exist', maybe_stale: true },
    "r2 may have the key",
  );
  assertEquals(
    (await http.ask("GET", "/kv-store/k")).json.maybe_stale,
    undefined,
    "a read without a payload",
  );
});

Deno.test("/kv-store explains why it has no keyspace if `items` has siblings", async () => {
  const http = new StagedApi({ others: { items: { keys: "text", siblings: true } } });
  const { status, json } = await http.ask("GET", "/kv-store/k");
  assertEquals(status, 404);
  assertEquals(json.result, "error");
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
    assertEquals(status, 404, `${path} without a keyspace`);
    assertEquals(json.result, "error", path);
    assertMatch(json.msg, /http_keyspace/, path);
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
    assertEquals(got.json.value, `v${i}`);
    assertEquals(got.json.node_id, "r1");
    assertEquals(got.json.timestamp, put.json.timestamp, "a read returns the time of the write");
  }
  const wrong = await http.ask("PUT", "/kv-store/k", { body: { val: "x", causal_payload: "no payload" } });
  assertEquals(wrong.status, 400, "an invalid payload is refused");
  assertEquals(wrong.json.result, "error");
});

Deno.test("Context and session work across /v1 and /items", async () => {
  const http = new StagedApi();
  const key = "/v1/keyspaces/items/keys/k";
  const put = await http.ask("PUT", key, { body: { value: "1", session: "" } });
  assertEquals(typeof put.json.session, "string");
  assertEquals(typeof put.json.context, "string");
  const got = await http.ask("GET", "/items/k", { headers: { "X-Quartet-Session": put.json.session } });
  assert(got.json.session > put.json.session);
  const { session, context } = got.json;
  const next = await http.ask("PUT", "/items/k", { body: { value: 2, session, context } });
  assertEquals(next.status, 200);
  const none = await http.ask("GET", `/items/none?session=${encodeURIComponent(next.json.session)}`);
  assertEquals(none.status, 404);
  assertEquals(none.json.error.code, "not_found");
  assert(none.json.error.session > next.json.session, "reading a missing key is part of the session");
});
