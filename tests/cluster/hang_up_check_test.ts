/** Tests of `src/http/server/hang_up_check.ts` over real loopback sockets. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { createSecureContext } from "node:tls";
import { jsonResponse } from "../../src/http/server/exchange.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { authorityCertificate, replicaCertificate } from "../../src/transport/tls/issue.ts";
import { EchoServer, RawHttp } from "../http/raw_http.ts";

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
