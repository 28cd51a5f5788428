/** Tests of the HTTP API of real replicas: valid and invalid requests, and strong keyspaces. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { TestMember } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, LocalCluster, runQuartet } from "../../harness/processes.ts";
import { parsePrometheus } from "../../http/prometheus_text.ts";
import { pickPort } from "../../harness/ports.ts";
import { RawHttp } from "../../http/raw_http.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const KEYSPACES = { main: { keys: "byte" }, items: { keys: "text", replication: 2, default_level: "ONE" } };

const ALONE = { main: { keys: "byte" }, items: { keys: "text", default_level: "ONE" } };

// deno-lint-ignore no-explicit-any -- Why: answers have many types.
type Json = any;

async function ask(
  { host, httpPort }: TestMember,
  method: string,
  target: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<{ readonly status: number; readonly json: Json }> {
  const response = await fetch(`http://${host}:${httpPort}${target}`, {
    method,
    headers: { ...(body === undefined ? {} : { "content-type": "application/json" }), ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const text = await response.text();
  return {
    status: response.status,
    json: response.headers.get("content-type") === "application/json" ? JSON.parse(text) : text,
  };
}

clusterTest(
  "HTTP and the wire protocol use the same data and the same counters",
  { inProcess: true, replicas: 3, keyspaces: KEYSPACES, settings: PATIENT, http: true },
  async (cluster) => {
    const [r1, r2, r3] = cluster.places as readonly [TestMember, TestMember, TestMember];
    const put = await ask(r1, "PUT", "/v1/keyspaces/main/keys/7", { value: "h\u00e9", level: "ALL" });
    assertEquals([put.status, put.json.acked], [200, ["r1", "r2", "r3"]]);
    assertEquals((await cluster.client("get", "7", "ALL")).stdout, "h\u00e9\n");
    assertEquals((await cluster.client("put", "8", "wire", "ALL")).code, 0);
    assertEquals((await ask(r2, "GET", "/v1/keyspaces/main/keys/8?level=ONE")).json.value, "wire");
    const page = await ask(r3, "GET", "/v1/keyspaces/main/keys?limit=1&after=7&values=true&level=ALL");
    assertEquals([page.json.entries[0].key, page.json.entries[0].value, page.json.more], [8, "wire", false]);

    assertEquals(
      (await ask(r3, "PUT", "/items/a%2Fb", { value: { x: [1] } }, { "X-Quartet-Level": "TWO" })).status,
      200,
    );
    assertEquals((await ask(r1, "GET", "/items/a%2Fb")).json.value, { x: [1] });
    const kv = await ask(r1, "PUT", "/kv-store/k", { val: "v", causal_payload: "" });
    assertEquals([kv.status, kv.json.result, kv.json.node_id], [201, "success", "r1"]);
    using client = await RawHttp.open(r1.httpPort, r1.host);
    await client.send(
      `GET /kv-store/k HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 21\r\n\r\n{"causal_payload":""}\n`,
    );
    assertEquals(JSON.parse((await client.answer()).body).value, "v");
    assertEquals((await ask(r3, "GET", "/kv-store/get_node_details")).json, {
      result: "success",
      replica: "No",
    });
    assertEquals((await ask(r3, "GET", "/kv-store/get_all_replicas")).json, {
      result: "success",
      replicas: [r1, r2].map(({ host, httpPort }) => `${host}:${httpPort}`),
    });

    const samples =
      parsePrometheus((await ask(r1, "GET", "/metrics")).json).get("quartet_requests_total")!.samples;
    const count = (op: string, level: string): number | undefined =>
      samples.find(({ labels }) => labels.op === op && labels.level === level && labels.outcome === "ok")
        ?.value;
    assertEquals([count("put", "ALL"), count("get", "ALL"), count("put", "ONE")], [2, 1, 1]);
    assertEquals((await ask(r1, "GET", "/readyz")).json, { ready: true });
    assertEquals((await ask(r1, "GET", "/openapi.json")).json.openapi, "3.1.0");
    assertStringIncludes((await ask(r1, "GET", "/docs")).json, "<!doctype html>");

    await cluster.stop("r3");
    await eventually(async () => (await ask(r1, "GET", "/peers/healthcheck")).status === 503, {
      what: "r1 reports that r3 is dead",
      withinMs: 10_000,
    });
    const refused = await ask(r1, "PUT", "/v1/keyspaces/main/keys/7", { value: "x", level: "ALL" });
    assertEquals(
      [refused.status, refused.json.error.code, refused.json.error.definite],
      [503, "unavailable", true],
    );
    assertEquals(await cluster.stop("r1"), "ended with exit code 0");
  },
);

clusterTest(
  "Invalid HTTP requests are refused, and do not affect other clients",
  { inProcess: true, replicas: 1, keyspaces: ALONE, http: true },
  async (cluster) => {
    const [r1] = cluster.places as readonly [TestMember];
    const cases: readonly (readonly [string, number])[] = [
      ["GET /healthz HTTP/1.1\r\nHost: evil.example\r\n\r\n", 400],
      [
        "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        400,
      ],
      ["POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab", 400],
      ["GET /%ff HTTP/1.1\r\nHost: localhost\r\n\r\n", 400],
      ["GET /v1/../healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", 404],
      [`GET / HTTP/1.1\r\nHost: localhost\r\nX: ${"a".repeat(100_000)}\r\n\r\n`, 431],
      [`PUT /items/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999\r\n\r\n`, 413],
      ['{"id":1,"op":"status"}\r\n\r\n', 400],
    ];
    for (const [text, status] of cases) {
      using client = await RawHttp.open(r1.httpPort, r1.host);
      await client.send(text);
      const answer = await client.answer();
      assertEquals(
        [answer.status, typeof JSON.parse(answer.body).error.code],
        [status, "string"],
        text.slice(0, 80),
      );
    }
    const halves = await Promise.all(Array.from({ length: 50 }, () => RawHttp.open(r1.httpPort, r1.host)));
    for (const half of halves) {
      await half.send("PUT /items/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nabc");
    }
    assertEquals((await ask(r1, "PUT", "/items/a", { value: 1 })).status, 200);
    for (const half of halves) half[Symbol.dispose]();
    assertEquals(cluster.deaths, []);
  },
);

Deno.test("With a secret, HTTP requests need it, and no answer contains it", async () => {
  const secret = "9f8e7d6c correct horse battery";
  await using cluster = await LocalCluster.start({
    inProcess: true,
    replicas: 1,
    keyspaces: ALONE,
    http: true,
    top: { secret },
  });
  const [r1] = cluster.places as readonly [TestMember];
  const answers = [
    await ask(r1, "GET", "/items/a"),
    await ask(r1, "GET", "/items/a", undefined, { authorization: "Bearer wrong wrong wrong wrong" }),
  ];
  for (const { status, json } of answers) assertEquals([status, json.error.code], [401, "unauthorized"]);
  assertEquals((await ask(r1, "GET", "/healthz")).status, 200);
  const headers = { authorization: `Bearer ${secret}` };
  assertEquals((await ask(r1, "PUT", "/items/a", { value: 1 }, headers)).status, 200);
  const shown = [
    await ask(r1, "GET", "/v1/status", undefined, headers),
    await ask(r1, "GET", "/metrics", undefined, headers),
  ];
  for (const { json } of shown) assert(!JSON.stringify(json).includes("9f8e7d6c"));
  assert(!(await cluster.log("r1")).includes("9f8e7d6c"));
});

Deno.test("A start and --check report an HTTP address that is in use", async () => {
  await using cluster = await LocalCluster.create({ replicas: 1, keyspaces: ALONE, http: true });
  const [{ host, httpPort }] = cluster.places as readonly [TestMember];
  using _listener = Deno.listen({ hostname: host, port: httpPort });
  const words = ["replica", "--config", cluster.config, "--id", "r1"];
  const check = await runQuartet([...words, "--check"]);
  assertEquals(check.code, 5);
  assertMatch(
    check.stdout,
    new RegExp(`FAIL +http +the HTTP address ${host}:${httpPort} of r1 is already in use; stop the program`),
  );
  const start = await runQuartet(words);
  assertEquals([start.code, start.stdout], [5, ""]);
  assertStringIncludes(
    start.stderr,
    `error: the HTTP address ${host}:${httpPort} of r1 is already in use; stop the program that listens there ` +
      "(ss -ltnp shows it), or give r1 another HTTP address in",
  );
});

Deno.test("Only named origins get CORS, and a change of the configuration alters neither that nor the check of Host", async () => {
  const secret = "9f8e7d6c correct horse battery";
  const origin = "http://localhost:5173";
  await using cluster = await LocalCluster.create({
    replicas: 1,
    keyspaces: ALONE,
    http: true,
    top: { secret, http_origins: [origin] },
    settings: { tls: "off" },
  });
  // Other clusters use the usual port, each on its own loopback address.
  const httpPort = pickPort("0.0.0.0");
  await cluster.start("r1", "--listen-http", `0.0.0.0:${httpPort}`);
  const { host } = cluster.places[0]!;
  const send = async (
    method: string,
    from: string,
    header: string,
  ): Promise<[number, string | undefined]> => {
    using client = await RawHttp.open(httpPort, host);
    await client.send(
      `${method} /items/a HTTP/1.1\r\nHost: kv.example\r\nOrigin: ${from}\r\n${header}\r\n\r\n`,
    );
    const { status, head } = await client.answer();
    return [status, /Access-Control-Allow-Origin: (.*)/.exec(head)?.[1]];
  };
  const preflight = "Access-Control-Request-Method: PUT";
  assertEquals(await send("OPTIONS", origin, preflight), [200, origin]);
  const token = `Authorization: Bearer ${
    (await cluster.client("token", "create", "page", "--read", "items")).stdout.trim()
  }`;
  assertEquals(await send("OPTIONS", origin, preflight), [200, origin]);
  assertEquals(await send("GET", origin, token), [404, origin]);
  assertEquals(await send("DELETE", origin, token), [403, origin]);
  assertEquals(await send("GET", origin, preflight), [401, origin]);
  assertEquals(await send("PUT", origin, `${token}\r\nContent-Length: 99999999`), [413, origin]);
  for (const other of ["null", `${origin}0`, "https://localhost:5173"]) {
    assertEquals(await send("OPTIONS", other, preflight), [403, undefined]);
    for (const method of ["GET", "PUT", "POST", "DELETE"]) {
      assertEquals(await send(method, other, `Authorization: Bearer ${secret}`), [403, undefined]);
    }
  }
  assertStringIncludes((await cluster.client("apply", "--yes")).stderr, "apply does not change http_origins");
});

const STRONG = { keys: "text", mode: "strong" };
const LEDGER = "/v1/keyspaces/ledger/keys";

interface Told {
  readonly status: number;
  readonly tag: string;
  // deno-lint-ignore no-explicit-any -- Why: answers have many types.
  readonly json: any;
}

type Ask = (method: string, path: string, value?: string, headers?: Record<string, string>) => Promise<Told>;

clusterTest(
  "Strong keyspaces accept conditions over HTTP, and their versions are ETags",
  {
    inProcess: true,
    replicas: 1,
    http: true,
    keyspaces: { main: {}, ledger: STRONG, items: STRONG },
    top: { http_keyspace: "ledger" },
  },
  async (cluster) => {
    const { host, httpPort } = cluster.places[0]!;
    const ask: Ask = async (method, path, value, headers = {}) => {
      const body = value === undefined ? {} : { body: JSON.stringify({ value }) };
      const all = { ...(value === undefined ? {} : { "Content-Type": "application/json" }), ...headers };
      const answer = await fetch(`http://${host}:${httpPort}${path}`, { method, headers: all, ...body });
      return {
        status: answer.status,
        tag: answer.headers.get("ETag") ?? "",
        json: JSON.parse(await answer.text() || "{}"),
      };
    };
    await overwriteOnce(ask);
    await createOnce(ask);
    await refuseOthers(ask);
    const form = new URLSearchParams({ val: "v", causal_payload: "" });
    const kv = await fetch(`http://${host}:${httpPort}/kv-store/k`, { method: "PUT", body: form });
    assertEquals([kv.status, (await kv.json()).value], [201, "v"]);
    const metrics = await (await fetch(`http://${host}:${httpPort}/metrics`)).text();
    assertStringIncludes(metrics, 'quartet_group_role{keyspace="ledger",role="leader"} 1\n');
    assertMatch(metrics, /^quartet_group_commit_index\{keyspace="ledger"\} [1-9]\d*$/m);
  },
);

async function overwriteOnce(ask: Ask): Promise<void> {
  const first = await ask("PUT", `${LEDGER}/a`, "1");
  assertEquals([first.status, first.tag], [200, `"${first.json.version.stamp}"`]);
  const read = await ask("GET", `${LEDGER}/a?level=LINEARIZABLE`);
  assertEquals([read.status, read.json.value, read.tag], [200, "1", first.tag]);
  const known = await ask("GET", `${LEDGER}/a`, undefined, { "If-None-Match": first.tag });
  assertEquals([known.status, known.json, known.tag], [304, {}, first.tag]);
  const second = await ask("PUT", `${LEDGER}/a`, "2", { "If-Match": first.tag });
  assertEquals(second.status, 200);
  const late = await ask("PUT", `${LEDGER}/a`, "3", { "If-Match": first.tag });
  assertEquals([late.status, late.json.error.code, late.tag], [412, "conflict", second.tag]);
  assertEquals((await ask("DELETE", `${LEDGER}/a`, undefined, { "If-Match": first.tag })).status, 412);
  assertEquals((await ask("DELETE", `${LEDGER}/a`, undefined, { "If-Match": second.tag })).status, 200);
  assertEquals((await ask("GET", `${LEDGER}/a`)).status, 404);
}

async function createOnce(ask: Ask): Promise<void> {
  for (const path of [`${LEDGER}/b`, "/items/b"]) {
    assertEquals((await ask("PUT", path, "1", { "If-None-Match": "*" })).status, 200);
    assertEquals((await ask("PUT", path, "2", { "If-None-Match": "*" })).status, 412);
    assertEquals((await ask("GET", path)).json.value, "1");
  }
}

async function refuseOthers(ask: Ask): Promise<void> {
  const cases: readonly (readonly [string, string, Record<string, string>, RegExp])[] = [
    ["PUT", `${LEDGER}/a`, { "If-Match": "*" }, /^If-Match is \*; allowed: one ETag/],
    ["PUT", `${LEDGER}/a`, { "If-Match": 'W/"1-r1.9f3a07c2"' }, /allowed: one ETag/],
    ["PUT", `${LEDGER}/a`, { "If-None-Match": '"1"' }, /allowed: \* for a key that does not exist/],
    ["PUT", `${LEDGER}/a`, { "If-Match": '"1"', "If-None-Match": "*" }, /cannot be combined/],
    ["GET", `${LEDGER}/a`, { "If-Match": '"1"' }, /is allowed only with PUT and DELETE/],
    [
      "PUT",
      "/v1/keyspaces/main/keys/7",
      { "If-Match": '"1"' },
      /^If-Match is only for writes to strong keyspaces/,
    ],
  ];
  for (const [method, path, headers, message] of cases) {
    const { status, json } = await ask(method, path, method === "PUT" ? "x" : undefined, headers);
    assertEquals(status, 400, path);
    assertMatch(json.error.message, message);
  }
}
