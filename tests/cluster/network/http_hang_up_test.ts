/**
 * HTTP writes whose client hangs up during a pause: on whole replicas, and on `src/http/server/hang_up_check.ts`
 * alone, over real loopback sockets.
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import { createSecureContext } from "node:tls";
import { jsonResponse } from "../../../src/http/server/exchange.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { authorityCertificate, replicaCertificate } from "../../../src/transport/tls/issue.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { clusterTest } from "../../harness/processes.ts";
import { EchoServer, RawHttp } from "../../http/raw_http.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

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

const GET = "GET /get HTTP/1.1\r\nHost: a\r\n\r\n";
const SECRET = "the secret of the tests of hang-ups";

function put(path: string, { version = "1.1", body = "paid" } = {}): string {
  return `PUT ${path} HTTP/${version}\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

function writtenPaths(echo: EchoServer): string[] {
  return echo.asked.filter(({ method }) => method === "PUT").map(({ path }) => path);
}

function allClosed(echo: EchoServer): Promise<void> {
  return echo.until(() => echo.server.connectionCount === 0, "all connections are closed");
}

for (const isSecure of [false, true]) {
  const kind = isSecure ? "with TLS" : "without TLS";
  const start = async (): Promise<{ echo: EchoServer; open(): Promise<RawHttp> }> => {
    const order = { id: "r1", hosts: ["127.0.0.1"], nowMs: Date.now() };
    const { certificate, key } = await replicaCertificate(SECRET, order);
    const authority = await authorityCertificate(SECRET);
    const context = createSecureContext({ cert: certificate, key });
    const echo = await EchoServer.start({ secureContext: () => context });
    const open = async (): Promise<RawHttp> => {
      const client = isSecure ? await RawHttp.openSecure(echo.server.port, authority) : await echo.open();
      // The client reads all that the server has sent. Otherwise its close would be a reset, which needs no check.
      await client.send(GET);
      await client.answer();
      return client;
    };
    return { echo, open };
  };

  Deno.test(`After a pause, the writes of a client that has hung up are dropped, ${kind}`, async () => {
    const { echo, open } = await start();
    await using _echo = echo;
    const body = "a".repeat(40_000);
    for (
      const text of [put("/a"), put("/a", { version: "1.0" }), GET + put("/a"), put("/a", { body }).repeat(3)]
    ) {
      for (const endsFirst of [false, true]) {
        {
          using client = await open();
          echo.server.pause();
          await client.send(text);
          if (endsFirst) await client.end();
        }
        echo.server.resume();
        await allClosed(echo);
        assertEquals(writtenPaths(echo), []);
      }
    }
  });

  Deno.test(`After a pause, a client that has only ended its input gets the usual responses, ${kind}`, async () => {
    const { echo, open } = await start();
    await using _echo = echo;
    const outputs: string[] = [];
    for (const isPaused of [false, true]) {
      using client = await open();
      if (isPaused) echo.server.pause();
      await client.send(put("/a") + put("/b") + put("/c", { version: "1.0" }));
      await client.end();
      if (isPaused) echo.server.resume();
      outputs.push((await client.ended()).replaceAll(/Date: .*/g, ""));
    }
    assertEquals(writtenPaths(echo), ["/a", "/b", "/c", "/a", "/b", "/c"]);
    assertMatch(outputs[0]!, /^(HTTP\/1\.1 200 OK\r\n[^]*){3}$/);
    assertEquals(outputs[1], outputs[0]);
  });
}

Deno.test("Without a pause, a write is carried out although its client has hung up", async () => {
  await using echo = await EchoServer.start();
  // A stall of the test process counts as a pause, so the write is sent until one arrives without a stall.
  await eventually(async () => {
    const client = await echo.open();
    await echo.until(() => echo.server.connectionCount === 1, "the client is accepted");
    await client.send(put("/a"));
    client[Symbol.dispose]();
    await allClosed(echo);
    return writtenPaths(echo).length > 0;
  }, { withinMs: 30_000, what: "a write is carried out" });
});

Deno.test("A pipelined write is served if the response before it is sent during a pause", async () => {
  const release = Promise.withResolvers<void>();
  let gone: AbortSignal | undefined;
  await using echo = await EchoServer.start({
    answer: async (request) => {
      gone = request.gone;
      await release.promise;
      return jsonResponse(200, request.path);
    },
  });
  using client = await echo.open();
  await client.send(GET + put("/a"));
  await client.end();
  await echo.until(() => gone?.aborted === true, "the server has read the end of the input");
  echo.server.pause();
  release.resolve();
  assertEquals((await client.answer()).body, '"/get"');
  echo.server.resume();
  assertEquals((await client.answer()).body, '"/a"');
});
