/** Tests of `src/http/dashboard/`: the page at `/` and its paths. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { fail, ok, type Result } from "../../src/base/failure.ts";
import { ClusterView } from "../../src/http/dashboard/cluster_view.ts";
import {
  type CopiesPage,
  copiesPage,
  type CopiesRange,
  livePage,
} from "../../src/http/dashboard/compare_copies.ts";
import type { Backend } from "../../src/http/routes/route.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import { compareKeys } from "../../src/protocol/key_order.ts";
import type { Reply, Sibling } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import { StagedApi } from "./staged_api.ts";

const BROWSER = { accept: "text/html,application/xhtml+xml,*/*;q=0.8" };

Deno.test("/ is a page for browsers that loads nothing from other hosts and inserts no HTML", async () => {
  const http = new StagedApi();
  const { status, type, body, headers } = await http.answer("GET", "/", { headers: BROWSER });
  assertEquals([status, type], [200, "text/html; charset=utf-8"]);
  assertMatch(
    headers!["Content-Security-Policy"]!,
    /^default-src 'none'; script-src 'sha256-[^']+'; style-src/,
  );
  assertEquals(
    [...body.matchAll(/(?:src|href)="(?!\/|data:)[^"]*"|@import ["u]|url\(/g)].map(([text]) => text),
    [],
  );
  assert(!/innerHTML|insertAdjacentHTML|document\.write|eval\(|^import |^export /m.test(body));
  const script = body.slice(body.indexOf("<script>") + "<script>".length, body.indexOf("</script>"));
  // Throws if two modules have the same name at their top level.
  new Function(script);
});

Deno.test("/ answers programs as any path that does not exist", async () => {
  for (const accept of [undefined, "*/*", "application/json"]) {
    const headers: Record<string, string> = accept === undefined ? {} : { accept };
    const { status, json } = await new StagedApi().ask("GET", "/", { headers });
    const message = 'there is no path "/"; /docs lists all paths';
    assertEquals([status, json], [404, { error: { code: "malformed_request", message, definite: true } }]);
    const secret = "correct horse battery";
    assertEquals((await new StagedApi({ secret }).ask("GET", "/", { headers })).status, 401);
  }
});

Deno.test("With a secret the page loads without it, and its paths need it", async () => {
  const http = new StagedApi({ secret: "correct horse battery" });
  assertEquals((await http.answer("GET", "/", { headers: BROWSER })).status, 200);
  for (
    const [method, path] of [
      ["GET", "/v1/cluster"],
      ["GET", "/v1/keyspaces/main/copies"],
      ["GET", "/v1/keyspaces/main/copies/7"],
      ["PUT", "/v1/replicas/r1/faults"],
      ["DELETE", "/v1/replicas/r1/faults"],
    ] as const
  ) {
    assertEquals((await http.answer(method, path, { headers: BROWSER })).status, 401, path);
  }
});

Deno.test("/v1/cluster lists every member with its status, or why it has none", async () => {
  const answerOf = (member: string, request: Request): Result<Reply, Failure> => {
    if (request.op === "fault") {
      return ok({ kind: "faults", replica: member, faults: [{ kind: "pause", left_ms: 9 }] });
    }
    return member === "r2"
      ? fail({ code: "timeout", message: "no answer from r2" })
      : fail({ code: "unavailable", message: "connection refused" });
  };
  const http = new StagedApi({ memberCount: 3, faults: true, answerOf });
  const { json } = await http.ask("GET", "/v1/cluster");
  const [r1, r2, r3] = json.replicas;
  assertEquals([json.asked, json.faults, r1.id, r1.status.id], ["r1", true, "r1", "r1"]);
  assertEquals(r2.error, { code: "timeout", message: "no answer from r2", definite: false });
  assertEquals(r2.faults, [{ kind: "pause", left_ms: 9 }], "a paused replica says so");
  assertMatch(json.shown.health.causes.map(({ text }: { text: string }) => text).join(), /r2 is paused/);
  assertEquals([r3.error.message, r3.faults], ["connection refused", undefined]);
});

Deno.test("Requests for the cluster within a second share one answer, and nothing is asked without them", async () => {
  const http = new StagedApi();
  let asked = 0;
  const backend = {
    config: http.stage.config,
    selfId: "r1",
    askMember: (): ReturnType<Backend["askMember"]> => {
      asked++;
      return Promise.resolve(ok({ kind: "status", status: http.stage.status() }));
    },
  } as unknown as Backend;
  let nowMs = 0;
  const view = new ClusterView(backend, () => nowMs);
  await Promise.all(Array.from({ length: 10 }, () => view.answer()));
  nowMs = 800;
  await view.answer();
  assertEquals(asked, 1);
  nowMs = 1000;
  await view.answer();
  assertEquals(asked, 2);
});

Deno.test("The copies of a key are those of every member, and a wrong key is an error", async () => {
  const version = { stamp: 7, origin: "r2.1", wall_ms: 1, value: "<b>x</b>" };
  const http = new StagedApi({
    memberCount: 3,
    answerOf: (member) =>
      member === "r2"
        ? ok({ kind: "held", replica: member, entries: [{ key: 7, versions: [version] }], more: false })
        : fail({ code: "timeout", message: "no answer" }),
  });
  const { json } = await http.ask("GET", "/v1/keyspaces/main/copies/7");
  assertEquals([json.keyspace, json.key], ["main", 7]);
  assertEquals(json.copies, [
    { id: "r1", is_replica: true, state: "missing", versions: [] },
    { id: "r2", is_replica: true, state: "current", versions: [version] },
    {
      id: "r3",
      is_replica: true,
      state: "no_answer",
      error: { code: "timeout", message: "no answer", definite: false },
    },
  ]);
  const codes = await Promise.all(
    ["main/copies/256", "none/copies/7"].map(async (path) =>
      (await http.ask("GET", `/v1/keyspaces/${path}`)).json.error.code
    ),
  );
  assertEquals(codes, ["key_out_of_range", "unknown_keyspace"]);
});

type Stores = Readonly<Record<string, Readonly<Record<string, readonly Sibling[]>>>>;

function version(stamp: number, more: Partial<Sibling> = { value: `v${stamp}` }): Sibling {
  return { stamp, origin: "r1.1", wall_ms: 1, ...more };
}

/**
 * Lists the keyspace `items` of three members. A member without a store does not answer. Each answer has at
 * most two keys, as with large values.
 */
async function listed(
  stores: Stores,
  { keyspace = {}, range = {}, applied = {}, list = copiesPage }: {
    readonly list?: typeof copiesPage;
    readonly keyspace?: Readonly<Record<string, string | number | boolean>>;
    readonly range?: Partial<CopiesRange>;
    readonly applied?: Readonly<Record<string, number>>;
  } = {},
): Promise<CopiesPage> {
  const { config } =
    new StagedApi({ memberCount: 3, isWhole: false, others: { items: { keys: "text", ...keyspace } } }).stage;
  const askMember = (id: string, request: Request): unknown => {
    const store = stores[id];
    if (store === undefined) return fail({ code: "timeout", message: "no answer" });
    if (request.op === "status") {
      return ok({ kind: "status", status: { groups: [{ keyspace: "items", applied: applied[id] }] } });
    }
    assert(request.op === "inspect", `${request.op} might repair a copy`);
    const { keys, after = "", limit = 2 } = request;
    const all = keys ?? Object.keys(store).filter((key) => compareKeys(key, after) > 0).sort(compareKeys);
    const entries = all.slice(0, Math.min(2, limit)).map((key) => ({ key, versions: store[key] ?? [] }));
    return ok({ kind: "held", replica: id, entries, more: entries.length < all.length });
  };
  const backend = { config, askMember } as unknown as Backend;
  const page = await list(backend, {
    keyspace: "items",
    prefix: "",
    after: undefined,
    limit: 9,
    ...range,
  });
  assert(page.ok);
  return page.value;
}

function statesOf({ entries }: CopiesPage): string[] {
  return entries.map(({ key, copies }) => `${key}: ${copies.map(({ state }) => state).join(" ")}`);
}

Deno.test("A listing tells stale, missing and unknown copies apart, and has keys that only one member has", async () => {
  const page = await listed({
    r1: { a: [version(2)], b: [version(1)], long: [version(1, { value: "x".repeat(999) })] },
    r2: { a: [version(1)], b: [version(2, {})], c: [version(1)] },
  });
  assertEquals(statesOf(page), [
    "a: current stale no_answer",
    "b: stale current no_answer",
    "c: missing current no_answer",
    "long: current missing no_answer",
  ]);
  assertEquals([page.silent, page.entries[1]!.newest], [["r3"], [version(2, {})]]);
  assertEquals(page.entries[3]!.newest, [{ ...version(1), value: "x".repeat(200), value_length: 999 }]);
  const keyspace = { partitioner: "consistent-hash", replication: 2 };
  const store = { a: [version(1)] };
  const { entries } = await listed({ r1: store, r2: store, r3: store }, { keyspace });
  assertEquals(entries[0]!.copies.map(({ state }) => state).sort(), ["current", "current", "not_a_replica"]);
});

Deno.test("A copy is stale if it lacks a sibling, or keeps one that was replaced", async () => {
  const [old, concurrent] = [version(1), version(2, { origin: "r2.1", value: "other" })];
  const replacing = version(3, { value: "new", seen: { "r1.1": 1 } });
  const page = await listed(
    { r1: { a: [replacing, concurrent] }, r2: { a: [concurrent, old] }, r3: { a: [replacing] } },
    { keyspace: { siblings: true } },
  );
  assertEquals(statesOf(page), ["a: current stale stale"]);
  assertEquals(page.entries[0]!.newest.map(({ value }) => value), ["new", "other"]);
});

Deno.test("In a strong keyspace, the member that has missed a delete is the stale one", async () => {
  const page = await listed({
    r1: { put: [version(2)] },
    r2: { put: [version(2)] },
    r3: { gone: [version(1)] },
  }, {
    keyspace: { mode: "strong" },
    applied: { r1: 9, r2: 9, r3: 7 },
  });
  assertEquals(statesOf(page), ["gone: current current stale", "put: current current missing"]);
});

Deno.test("The pages of a prefix have each of its keys once, whichever member has it", async () => {
  const storeOf = (keys: string): Stores[string] =>
    Object.fromEntries(keys.split(" ").map((key) => [key, [version(1)]]));
  const stores = { r1: storeOf("a b1 b2 b3 b5 b6 c"), r2: storeOf("b b4 b\uffff"), r3: storeOf("az b😀 c") };
  const pages: string[] = [];
  let after: string | undefined;
  for (let more = true; more;) {
    const page: CopiesPage = await listed(stores, { range: { prefix: "b", after, limit: 3 } });
    pages.push(page.entries.map(({ key }) => key).join(" "));
    after = String(page.entries.at(-1)!.key);
    more = page.more;
  }
  assertEquals(pages, ["b b1 b2", "b3 b4 b5", "b6 b\uffff b😀"]);
});

Deno.test("A page without deleted keys is full, and has the deletes that a member has missed", async () => {
  const deleted = (prefix: string, count: number): Stores[string] =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`${prefix}${at}`, [version(2, {})]]));
  const r1 = { ...deleted("a", 30), b: [version(1)], ...deleted("c", 30), d: [version(1)] };
  const stores = { r1, r2: { ...r1, a7: [version(1)] } };
  const first = await listed(stores, { list: livePage, range: { limit: 2 } });
  assertEquals(statesOf(first), ["a7: current stale no_answer", "b: current current no_answer"]);
  assertEquals([first.more, first.last], [true, "b"]);
  const second = await listed(stores, { list: livePage, range: { limit: 2, after: "b" } });
  assertEquals([second.entries.map(({ key }) => key), second.more], [["d"], false]);
});

Deno.test("A page without deleted keys ends early if they do not end, and asks a silent member once", async () => {
  const { config } =
    new StagedApi({ memberCount: 2, isWhole: false, others: { items: { keys: "text" } } }).stage;
  let timeouts = 0;
  const askMember = (id: string, { after = "10000", limit }: { after?: string; limit: number }): unknown => {
    if (id === "r2") return fail({ code: "timeout", message: `timeout ${++timeouts}` });
    assert(Number(after) < 20_000, "the search does not end");
    const keys = Array.from({ length: limit }, (_, at) => String(Number(after) + at + 1));
    return ok({
      kind: "held",
      entries: keys.map((key) => ({ key, versions: [version(2, {})] })),
      more: true,
    });
  };
  const range = { keyspace: "items", prefix: "", after: undefined, limit: 10 };
  const page = await livePage({ config, askMember } as unknown as Backend, range);
  assert(page.ok);
  const { entries, more, last, skipped } = page.value;
  assertEquals([entries, more, last, timeouts], [[], true, String(10_000 + skipped!), 1]);
});

Deno.test("Numeric keys are listed by number, and a wrong range is refused", async () => {
  const http = new StagedApi();
  for (const key of [100, 9, 20]) {
    await http.ask("PUT", `/v1/keyspaces/main/keys/${key}`, { body: { value: "x" } });
  }
  const { json } = await http.ask("GET", "/v1/keyspaces/main/copies?after=8&limit=2");
  assertEquals([statesOf(json), json.more], [["9: current", "20: current"], true]);
  for (const query of ["prefix=1", "after=256", "limit=0", "limit=x", "deleted=no", "level=ONE"]) {
    assertEquals((await http.ask("GET", `/v1/keyspaces/main/copies?${query}`)).status, 400, query);
  }
});

Deno.test("Faults go to the replica that is named, which refuses them unless its configuration allows them", async () => {
  const asked: unknown[] = [];
  const http = new StagedApi({
    memberCount: 2,
    answerOf: (member, request) => {
      asked.push([member, request]);
      return ok({ kind: "faults", replica: member, faults: [] });
    },
  });
  const fault = { kind: "cut", peers: ["r1"], way: "to" };
  const set = await http.ask("PUT", "/v1/replicas/r2/faults", { body: { fault, for_ms: 10 } });
  assertEquals([set.status, set.json], [200, { replica: "r2", faults: [] }]);
  assertEquals((await http.ask("DELETE", "/v1/replicas/r2/faults")).status, 200);
  assertEquals(asked, [
    ["r2", { op: "fault", action: "set", fault, for_ms: 10 }],
    ["r2", { op: "fault", action: "heal" }],
  ]);
  const own = await http.ask("PUT", "/v1/replicas/r1/faults", { body: { fault: { kind: "pause" } } });
  assertMatch(own.json.error.message, /faults = true/);
  const unknown = await http.ask("DELETE", "/v1/replicas/r9/faults");
  assertEquals(unknown.status, 404);
  assertMatch(unknown.json.error.message, /"r9" is not a replica of this cluster; known: r1, r2/);
  const wrong = await http.ask("PUT", "/v1/replicas/r2/faults", { body: { fault: { kind: "fire" } } });
  assertEquals([wrong.status, asked.length], [400, 2]);
});

Deno.test("A request with trace=true gets its steps, also if it fails", async () => {
  const http = new StagedApi({ memberCount: 1 });
  const put = await http.ask("PUT", "/v1/keyspaces/main/keys/7?trace=true", { body: { value: "x" } });
  assertEquals(put.json.trace[0].what, "received");
  const none = await http.ask("GET", "/v1/keyspaces/main/keys/8?trace=true");
  assertEquals([none.status, none.json.error.trace[0].what], [404, "received"]);
  assert(!("trace" in (await http.ask("GET", "/v1/keyspaces/main/keys/7")).json));
  assertEquals((await http.ask("GET", "/v1/keyspaces/main/keys/7?trace=yes")).status, 400);
});
