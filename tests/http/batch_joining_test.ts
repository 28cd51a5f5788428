/** What `/v1/batch` joins beyond plain puts: groups with `once`, sessions, bounds for stamps, and eventual gets. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { batchRoutes } from "../../src/http/routes/batch.ts";
import { encodeText } from "../../src/base/bytes.ts";
import { FORMAT } from "../../src/protocol/format.ts";
import type { Request } from "../../src/protocol/request.ts";
import { parseSession } from "../../src/protocol/tokens.ts";
import { parseForwardable } from "../../src/transport/codec/request.ts";
import { type ReadAnswer, StagedApi } from "./staged_api.ts";

const KEYSPACES = {
  items: { keys: "text" },
  carts: { keys: "text", siblings: true },
  ledger: { keys: "text", mode: "strong" },
} as const;

/** An API whose strong keyspace has a leader, and knows the client "c". */
async function registeredApi(settings = {}): Promise<StagedApi> {
  const http = new StagedApi({ others: KEYSPACES, settings });
  http.stage.tick(1000);
  const { json } = await http.ask("POST", "/v1/keyspaces/ledger/register?client=c");
  assertEquals(json, { registered: "c", groups: true });
  http.requests.length = 0;
  return http;
}

function keysUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `k${index}`);
}

function puts(keys: readonly string[], value = "v"): object[] {
  return keys.map((key) => ({ op: "put", key, value }));
}

function gets(keys: readonly string[]): object[] {
  return keys.map((key) => ({ op: "get", key }));
}

function deletes(keys: readonly string[]): object[] {
  return keys.map((key) => ({ op: "delete", key }));
}

function send(
  http: StagedApi,
  keyspace: string,
  requests: readonly object[],
  more = {},
): Promise<ReadAnswer> {
  return http.ask("POST", "/v1/batch", { body: { keyspace, requests, ...more } });
}

function sendGroup(http: StagedApi, requests: readonly object[], sequence = 0): Promise<ReadAnswer> {
  return send(http, "ledger", requests, { session: "", once: { client: "c", sequence, acked_below: 0 } });
}

/** The error code or the value of each answer. */
function outcomesOf({ json }: ReadAnswer): unknown[] {
  return json.map((each: Record<string, never>) => each.error?.["code"] ?? each.value);
}

function lastIndexOf(http: StagedApi): number {
  return http.stage.status().groups!.find(({ keyspace }) => keyspace === "ledger")!.last!;
}

Deno.test("H19: a batch with once is one entry, and its repeat gets the same answers without writing", async () => {
  const http = await registeredApi();
  const keys = keysUpTo(1000);
  // With an option, a request is not bare, and `ttl` gives its put a receipt of its own.
  const group = [...puts(keys, "first"), { op: "put", key: "long", value: "x".repeat(9000), ttl: "1h" }];
  const before = lastIndexOf(http);
  const first = await sendGroup(http, group);
  assertEquals(lastIndexOf(http), before + 1);
  assertEquals(parseSession(first.headers["X-Quartet-Session"]!)!.logs, { ledger: before + 1 });
  await send(http, "ledger", puts(["k999"], "second"));
  const versionsOf = ({ json }: ReadAnswer): unknown =>
    json.map(({ version }: { version: object }) => version);
  assertEquals(versionsOf(await sendGroup(http, group)), versionsOf(first));
  assertEquals(outcomesOf(await send(http, "ledger", gets(["k0", "k999"]))), ["first", "second"]);
});

Deno.test("A batch with once that cannot be one entry is refused whole", async () => {
  const http = await registeredApi({ value_bytes_max: 100 });
  const cases: readonly (readonly [object, string])[] = [
    [{ op: "put", key: "b", value: "x".repeat(101) }, "too_large"],
    [{ op: "put", key: "b" }, "malformed_request"],
    [{ op: "put", key: "a", value: "again" }, "malformed_request"],
    [{ op: "put", key: "b", value: "v", expect: { value: "none" } }, "malformed_request"],
    [{ op: "put", key: "b", value: "v", keyspace: "items" }, "malformed_request"],
    [{ op: "delete", key: "b" }, "malformed_request"],
    [{ op: "get", key: "b" }, "malformed_request"],
  ];
  for (const [second, code] of cases) {
    const answer = await sendGroup(http, [...puts(["a"]), second]);
    assertEquals(outcomesOf(answer), [code, code], JSON.stringify(second));
    assert(answer.json[0].error.definite);
  }
  assertEquals(outcomesOf(await send(http, "ledger", gets(["a", "b"]))), ["not_found", "not_found"]);
  assertEquals((await send(http, "ledger", puts(["a"]), { once: { client: "c" } })).status, 400);
});

Deno.test("A batch with once does not take the outcome of a single write for its own", async () => {
  const http = await registeredApi();
  const once = { client: "c", sequence: 0, acked_below: 0 };
  await send(http, "ledger", [{ op: "put", key: "a", value: "v", once }]);
  const { json } = await sendGroup(http, puts(["a", "b"]));
  assertMatch(json[1].error.message, /^another request has used this "once"/);
});

Deno.test("A batch with once may not replace many large values", async () => {
  const http = await registeredApi();
  const keys = keysUpTo(129);
  await send(http, "ledger", puts(keys, "x".repeat(66_000)));
  const answer = await sendGroup(http, puts(keys));
  assertEquals(new Set(outcomesOf(answer)), new Set(["too_large"]));
  assert(answer.json[0].error.definite === false, "an earlier attempt may have met smaller values");
});

Deno.test("Strong deletes share a request, also between puts", async () => {
  const http = await registeredApi();
  await send(http, "ledger", puts(["a", "c"]));
  http.requests.length = 0;
  await send(http, "ledger", [...deletes(["a"]), ...puts(["b"]), ...deletes(["c"]), ...puts(["d"])]);
  assertEquals(http.requests.map((each) => each.op === "put_many" && each.entries), [
    [["b", "v"], ["d", "v"]],
    [["a"], ["c"]],
  ]);
  const found = await send(http, "ledger", gets(["a", "b", "c", "d"]));
  assertEquals(outcomesOf(found), ["not_found", "v", "not_found", "v"]);
});

Deno.test(
  "1,000 strong deletes take one entry, with or without once",
  async () => {
    const http = await registeredApi();
    const keys = keysUpTo(1000);
    for (const remove of [() => send(http, "ledger", deletes(keys)), () => sendGroup(http, deletes(keys))]) {
      await send(http, "ledger", puts(keys));
      const before = lastIndexOf(http);
      assertEquals(new Set(outcomesOf(await remove())), new Set([undefined]));
      assertEquals(lastIndexOf(http), before + 1);
      assertEquals(new Set(outcomesOf(await send(http, "ledger", gets(keys)))), new Set(["not_found"]));
    }
  },
);

Deno.test("Until an upgrade is finished, strong deletes and requests with a session are sent singly", async () => {
  const http = await registeredApi();
  const asked: string[] = [];
  const [route] = batchRoutes({
    config: { ...http.stage.config, format: FORMAT - 1 },
    ask: ({ op }: Request) => {
      asked.push(op);
      return Promise.resolve({ ok: false, failure: { code: "no_leader", message: "none" } });
    },
  });
  const answer = async (fields: object): Promise<string> => {
    const body = encodeText(JSON.stringify({ keyspace: "ledger", ...fields }));
    return (await route!.answer(
      { method: "POST", path: "/v1/batch", query: "", headers: new Map(), body },
      {},
    )).body;
  };
  await answer({ requests: deletes(["a", "b"]) });
  await answer({ requests: puts(["a", "b"]), session: "" });
  const once = { client: "c", sequence: 0, acked_below: 0 };
  assertMatch(await answer({ requests: puts(["a", "b"]), once }), /upgrade finish/);
  assertEquals(asked, ["delete", "delete", "put", "put"]);
});

Deno.test("Joined gets are answered as each would be alone, with and without a session", async () => {
  for (const keyspace of Object.keys(KEYSPACES)) {
    const http = await registeredApi();
    const { headers } = await send(http, keyspace, [
      ...puts(["a", "b", "deleted"]),
      ...puts(["b"], "other"),
      ...deletes(["deleted"]),
      ...puts(["large"], "x".repeat(100_000)),
      { op: "put", key: "expired", value: "v", ttl_ms: 1 },
    ], { session: "" });
    http.stage.tick(10);
    // A large value is read in a later round, which would continue a session that has seen the expiry.
    const lists = [["a", "b", "none", "deleted", "expired"], ["a", "large", "b"]];
    const sessions = [undefined, headers["X-Quartet-Session"]];
    for (const [keys, session] of lists.flatMap((list) => sessions.map((each) => [list, each] as const))) {
      const alone = [];
      for (const key of keys) alone.push((await send(http, keyspace, gets([key]), { session })).json[0]);
      http.requests.length = 0;
      const joined = await send(http, keyspace, gets(keys), { session });
      assertEquals(http.requests[0]!.op, "get_many");
      // The stamp of a session grows with each request that continues it.
      const plain = (json: unknown): unknown =>
        JSON.parse(JSON.stringify(json).replaceAll(/"session":"\d+/g, '"session":"'));
      assertEquals(plain(joined.json), plain(alone));
      if (session !== undefined) assert(joined.headers["X-Quartet-Session"]! > session);
    }
  }
});

Deno.test("Eventual writes with equal bounds share a request, and continue the session", async () => {
  const http = await registeredApi();
  const { clock_stamp: now } = (await http.ask("GET", "/v1/clock")).json;
  const writes = (deadline_stamp: number): object[] =>
    [...puts(["a", "b"]), ...deletes(["c"])].map((write) => ({ ...write, deadline_stamp }));
  http.requests.length = 0;
  assertEquals(outcomesOf(await send(http, "items", writes(now - 1))), ["timeout", "timeout", "timeout"]);
  const ahead = now + 2048 * 100;
  const session = String(ahead).padStart(16, "0");
  const { json, headers } = await send(http, "items", writes(now + 2048 * 5000), { session });
  assertEquals(http.requests.map(({ op }) => op), ["put_many", "put_many"]);
  assert(json[0].version.stamp > ahead, "a write follows all that its session has seen");
  const { vector } = parseSession(headers["X-Quartet-Session"]!)!;
  assertEquals(Object.values(vector), [json[2].version.stamp]);
  assert(json[0].context !== json[1].context, "each put has the context of its own key");
});

Deno.test("A batch that is forwarded to the leader keeps its session", () => {
  for (const request of [{ op: "put_many", entries: [["a", "v"]] }, { op: "get_many", keys: ["a"] }]) {
    assertEquals<unknown>(parseForwardable({ ...request, session: "" }), { ...request, session: "" });
  }
});

Deno.test("Joined strong gets add the entry that they have read to the session, at each level", async () => {
  const http = await registeredApi();
  await send(http, "ledger", puts(["a", "b"]));
  for (const level of ["ONE", "LINEARIZABLE"]) {
    const { headers } = await send(http, "ledger", gets(["a", "b"]), { level, session: "" });
    assertEquals(parseSession(headers["X-Quartet-Session"]!)!.logs, { ledger: lastIndexOf(http) }, level);
  }
});
