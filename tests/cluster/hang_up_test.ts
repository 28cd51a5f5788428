/** Tests of HTTP writes that wait in the sockets of a paused replica. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { PATIENT } from "../../src/testing/cluster_toml.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { ClusterClient } from "../harness/cluster_client.ts";
import { clusterTest } from "../harness/processes.ts";
import { RawHttp } from "../http/raw_http.ts";

const MAIN = "/v1/keyspaces/main/keys";
const LEDGER = "/v1/keyspaces/ledger/keys";
const PAID = { value: "paid" };

/** The path that reads a key, and the method, path and body of a request that writes it. */
const WRITES: readonly (readonly [string, string, string, object?])[] = [
  [`${MAIN}/put`, "PUT", `${MAIN}/put`, PAID],
  [`${MAIN}/large`, "PUT", `${MAIN}/large`, { value: "paid".repeat(10_000) }],
  [`${MAIN}/deleted`, "DELETE", `${MAIN}/deleted`],
  [`${MAIN}/batch`, "POST", "/v1/batch", [{ op: "put", key: "batch", ...PAID }]],
  [`${MAIN}/item`, "PUT", "/items/item", PAID],
  [`${MAIN}/causal`, "PUT", "/kv-store/causal", { val: "paid", causal_payload: "" }],
  [`${LEDGER}/put`, "PUT", `${LEDGER}/put`, PAID],
];

function requestText(method: string, path: string, body?: object): string {
  const text = body === undefined ? "" : JSON.stringify(body);
  return `${method} ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${text.length}\r\n\r\n${text}`;
}

for (const pause of ["SIGSTOP", "an injected pause"]) {
  clusterTest(`After ${pause}, an HTTP write whose client has hung up does not undo a later put`, {
    replicas: 3,
    http: true,
    top: { faults: true, http_keyspace: "main" },
    keyspaces: {
      // At ONE, r1 accepts a write even before it has heard from its peers again.
      main: { keys: "text", replication: 3, default_level: "ONE" },
      ledger: { keys: "text", replication: 3, mode: "strong" },
    },
    settings: { ...PATIENT, failure_timeout_ms: 2500 },
  }, async (cluster) => {
    const open = (index: number) =>
      RawHttp.open(cluster.places[index]!.httpPort, cluster.places[index]!.host);
    const ask = (index: number, text: string) =>
      eventually(async () => {
        using http = await open(index);
        await http.send(text);
        const { status, body } = await http.answer();
        if (status >= 500) throw new Error(body);
        return JSON.parse(body);
      }, { withinMs: 30_000, what: text });
    using client = new ClusterClient(cluster, 10_000);
    await ask(0, requestText("PUT", `${LEDGER}/put`, { value: "new" }));
    using kept = await open(0);
    await kept.send(requestText("PUT", `${MAIN}/kept?level=ALL`, { value: "new" }));
    await kept.answer();

    if (pause === "SIGSTOP") await cluster.pause("r1");
    else await client.expect("r1", { op: "fault", action: "set", fault: { kind: "pause" }, for_ms: 300_000 });
    for (const [, method, path, body] of WRITES) {
      using abandoned = await open(0);
      await abandoned.send(requestText(method, path, body));
    }
    await kept.send(requestText("PUT", `${MAIN}/kept`, PAID) + requestText("PUT", `${MAIN}/pipelined`, PAID));
    kept[Symbol.dispose]();
    using waiting = await open(0);
    await waiting.send(requestText("PUT", `${MAIN}/waiting`, PAID));
    using halfClosed = await open(0);
    await halfClosed.send(requestText("PUT", `${MAIN}/half-closed`, PAID));
    await halfClosed.end();
    await eventually(
      async () => (await client.status("r2")).peers.some(({ id, alive }) => id === "r1" && !alive),
      {
        withinMs: 30_000,
        what: "r2 sees that r1 is dead",
      },
    );
    const paths = [...WRITES.map(([path]) => path), `${MAIN}/kept`, `${MAIN}/pipelined`];
    for (const path of paths) await ask(1, requestText("PUT", path, { value: "shipped" }));

    if (pause === "SIGSTOP") cluster.resume("r1");
    else await client.expect("r1", { op: "fault", action: "heal" });
    for (const served of [waiting, halfClosed]) {
      assertMatch((await served.answer()).head, /^HTTP\/1\.1 200 OK\r\n/);
    }
    waiting[Symbol.dispose]();
    await eventually(async () => {
      using http = await open(0);
      await http.send(requestText("GET", "/metrics"));
      return /^quartet_connections\{.*protocol="http".*\} 1$/m.test((await http.answer()).body);
    }, { withinMs: 30_000, what: "r1 has closed all other connections" });
    const values: Record<string, unknown> = {};
    for (const path of paths) {
      const level = path.startsWith(MAIN) ? "?level=ALL" : "";
      values[path] = (await ask(0, requestText("GET", path + level))).value?.slice(0, 20);
    }
    assertEquals(values, Object.fromEntries(paths.map((path) => [path, "shipped"])));
  });
}
