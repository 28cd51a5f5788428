/** Tests of strong keyspaces over HTTP, on a real replica: ETags, conditions, levels and metrics. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { clusterTest } from "../harness/processes.ts";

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
