/**
 * Tests of `src/http/` against clients that use too many resources or try to stop the replica.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { InvariantError } from "../../../src/base/assert.ts";
import { errorResponse } from "../../../src/http/server/exchange.ts";
import { EchoServer, type RawHttp } from "../../http/raw_http.ts";

const GET = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n";
const CLOSING_GET = "GET /a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";

/** A server whose responses have this length. */
function largeAnswers(bytes: number, timeouts: Record<string, number>): Promise<EchoServer> {
  const body = "x".repeat(bytes);
  return EchoServer.start({
    timeouts,
    answer: () => Promise.resolve({ status: 200, type: "text/plain", body }),
  });
}

/** Repeats a piece until it has the given length. */
function* until(signal: AbortSignal, piece: string): Generator<string> {
  while (!signal.aborted) yield piece;
}

Deno.test("A client that does not read its responses gets no more until it does", async () => {
  await using echo = await largeAnswers(3000, {});
  using client = await echo.open();
  // Much more than the buffers of the operating system.
  const count = 6000;
  const sending = client.send(GET.repeat(count));
  await echo.until(() => echo.server.heldBytes > 64 * 1024, "answers wait");
  for (let i = 0; i < count; i++) assertEquals((await client.answer()).status, 200);
  await sending;
  await client.send(GET);
  assertEquals((await client.answer()).status, 200);
});

Deno.test("Input that arrives faster than it is answered stays in the operating system", async () => {
  let heldBytesMax = 0;
  await using echo = await EchoServer.start({
    answer: async () => {
      heldBytesMax = Math.max(heldBytesMax, echo.server.heldBytes);
      await new Promise((resolve) => setTimeout(resolve));
      return { status: 200, type: "text/plain", body: "" };
    },
  });
  using client = await echo.open();
  const count = 1000;
  const sending = client.send(
    `GET /a HTTP/1.1\r\nHost: a\r\nX: ${"x".repeat(4000)}\r\n\r\n`.repeat(count),
  );
  for (let i = 0; i < count; i++) await client.answer();
  await sending;
  assert(heldBytesMax < 512 * 1024, `${heldBytesMax} bytes of requests were kept`);
});

Deno.test("Large gets wait while unread responses fill their memory, and small ones and writes do not", async () => {
  // More than the buffers of the operating system.
  const body = "x".repeat(16 * 1024 * 1024);
  const asked: string[] = [];
  await using echo = await EchoServer.start({
    heldBytesMax: 2.5 * body.length,
    timeouts: { stallMs: 600_000 },
    answer: ({ method, path }) => {
      asked.push(method);
      return Promise.resolve({ status: 200, type: "text/plain", body: path === "/a" ? body : "small" });
    },
  });
  using stack = new DisposableStack();
  const clients: RawHttp[] = [];
  for (let count = 1; count <= 4; count++) {
    clients.push(stack.use(await echo.open()));
    await clients.at(-1)!.send(GET);
    await echo.until(() => asked.length === count, "the get has run");
  }
  assertEquals(echo.server.counters.evicted, 0);
  assert(echo.server.heldBytes < 1.1 * body.length, `${echo.server.heldBytes} bytes are held`);
  using other = await echo.open();
  await other.send("GET /small HTTP/1.1\r\nHost: a\r\n\r\nPUT /a HTTP/1.1\r\nHost: a\r\n\r\n");
  assertEquals((await other.answer()).body, "small");
  assertEquals((await other.answer()).body.length, body.length);
  // A client frees its memory by leaving, or by reading.
  clients.shift()![Symbol.dispose]();
  for (const client of clients) assertEquals((await client.answer()).body.length, body.length);
  assertEquals(asked.filter((method) => method === "PUT").length, 1);
});

Deno.test("The last response arrives complete, even if the client is slow or has closed its side", async () => {
  const bytes = 16 * 1024 * 1024;
  await using echo = await largeAnswers(bytes, { lingerMs: 1 });
  for (const isHalf of [false, true]) {
    using client = await echo.open();
    await client.send(CLOSING_GET);
    await echo.until(() => echo.server.heldBytes > 0, "the answer waits");
    if (isHalf) await client.end();
    const sinceMs = performance.now();
    await echo.until(() => performance.now() - sinceMs > 500, "the time limit for closing has passed");
    assertEquals((await client.answer()).body.length, bytes);
    assertEquals(await client.ended(), "");
  }
});

Deno.test("A client that reads slowly and steadily gets the complete response", async () => {
  const bytes = 16 * 1024 * 1024;
  await using echo = await largeAnswers(bytes, { stallMs: 2000 });
  using client = await echo.open();
  await client.send(GET);
  const beganMs = performance.now();
  assertEquals((await client.answer({ pauseMs: 15 })).body.length, bytes);
  assert(performance.now() - beganMs > 3500, "the response took longer than the timeout without reading");
});

Deno.test("A body that stops arriving times out before the time for a complete one", async () => {
  await using echo = await EchoServer.start({ timeouts: { bodyMs: 100, bodyBytesPerSecond: 1000 } });
  for (const framing of ["Content-Length: 60000", "Transfer-Encoding: chunked"]) {
    using client = await echo.open();
    await client.send(`PUT /a HTTP/1.1\r\nHost: a\r\n${framing}\r\n\r\n1\r\n`);
    assertEquals((await client.answer()).status, 408);
  }
  using steady = await echo.open();
  await steady.send("PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 3000\r\nExpect: 100-continue\r\n\r\n");
  assertEquals((await steady.answer()).status, 100);
  // The first piece adds two seconds to the timeout. Why: a busy machine may delay any of the others.
  await steady.sendSlowly(["x".repeat(2000), ...Array<string>(20).fill("x".repeat(50))], 40);
  assertEquals(JSON.parse((await steady.answer()).body).bytes, 3000);
});

Deno.test("A head that arrives byte by byte has the same timeout as any other", async () => {
  await using echo = await EchoServer.start({ timeouts: { headMs: 300 } });
  using dripping = await echo.open();
  await dripping.send("GET /");
  const stop = new AbortController();
  const drip = dripping.sendSlowly(until(stop.signal, "a"), 20);
  assertEquals((await dripping.answer()).status, 408);
  stop.abort();
  await drip;
  await using patient = await EchoServer.start();
  using endless = await patient.open();
  await endless.send(`GET /${"a".repeat(70_000)}`);
  assertEquals((await endless.answer()).status, 414);
});

Deno.test("A connection without a request is closed early, an idle one after a request stays", async () => {
  await using echo = await EchoServer.start({ timeouts: { headMs: 300, idleMs: 60_000 } });
  using polite = await echo.open();
  await polite.send(GET);
  await polite.answer();
  using silent = await echo.open();
  using chatty = await echo.open();
  const stop = new AbortController();
  const chatting = chatty.sendSlowly(until(stop.signal, "\r\n"), 20);
  assertEquals(await silent.ended(), "");
  assertEquals(await chatty.ended(), "");
  stop.abort();
  await chatting;
  await polite.send(GET);
  assertEquals((await polite.answer()).status, 200);
});

Deno.test("Idle connections make room for new clients", async () => {
  await using echo = await EchoServer.start({
    connectionsMax: 2,
    timeouts: { displaceMs: 100 },
    isHolding: true,
  });
  using busy = await echo.open();
  await busy.send(GET);
  await echo.until(() => echo.asked.length === 1, "the request has arrived");
  using idle = await echo.open();
  await echo.until(() => echo.server.connectionCount === 2, "all connections are in use");
  const sinceMs = performance.now();
  await echo.until(() => performance.now() - sinceMs > 150, "it is idle for long enough");
  using asking = await echo.open();
  await asking.send(GET);
  assertEquals(await idle.ended(), "");
  await echo.until(() => echo.asked.length === 2, "the other request has arrived");
  assertEquals([echo.server.counters.displaced, echo.server.counters.refused], [1, 0]);
  using late = await echo.open();
  assertEquals((await late.answer()).status, 503, "a connection that waits for a response is not closed");
  echo.release();
  assertEquals((await busy.answer()).status, 200);
  assertEquals((await asking.answer()).status, 200);
});

Deno.test("A client that still reads its last responses makes no room for others", async () => {
  let count = 0;
  let onRequest = (): void => {};
  const body = "x".repeat(30_000);
  await using echo = await EchoServer.start({
    connectionsMax: 1,
    timeouts: { displaceMs: 0 },
    answer: () => {
      onRequest();
      return Promise.resolve({ status: 200, type: "text/plain", body: `${++count} ${body}` });
    },
  });
  using slow = await echo.open();
  // The server holds output when the buffers of the operating system are full.
  while (echo.server.heldBytes === 0) {
    const arrived = new Promise<void>((resolve) => onRequest = resolve);
    await slow.send(GET);
    await arrived;
  }
  using late = await echo.open();
  assertEquals((await late.answer()).status, 503);
  for (let i = 1; i <= count; i++) assertEquals((await slow.answer()).body, `${i} ${body}`);
});

Deno.test("Connections that never sent a request make room first, the oldest before the others", async () => {
  await using echo = await EchoServer.start({ connectionsMax: 3 });
  using pooled = await echo.open();
  await pooled.send(GET);
  assertEquals((await pooled.answer()).status, 200);
  using oldest = await echo.open();
  using second = await echo.open();
  await echo.until(() => echo.server.connectionCount === 3, "all connections are in use");
  using asking = await echo.open();
  await asking.send(GET);
  assertEquals((await asking.answer()).status, 200);
  assertEquals(await oldest.ended(), "");
  for (const client of [pooled, second]) {
    await client.send(GET);
    assertEquals((await client.answer()).status, 200);
  }
});

Deno.test("Every client beyond the limit gets an error, however many there are", async () => {
  await using echo = await EchoServer.start({
    connectionsMax: 1,
    timeouts: { lingerMs: 60_000 },
    isHolding: true,
  });
  using busy = await echo.open();
  await busy.send(GET);
  await echo.until(() => echo.asked.length === 1, "the request has arrived");
  // The first clients connect all at once, the others one by one.
  const beyond = await Promise.all(Array.from({ length: 70 }, () => echo.open()));
  for (let i = 0; i < 70; i++) beyond.push(await echo.open());
  const words = await Promise.all(beyond.map((client) => client.ended()));
  assertEquals([...words.entries()].filter(([, text]) => !text.startsWith("HTTP/1.1 503 ")), []);
  for (const client of beyond) client[Symbol.dispose]();
});

Deno.test("A client without access is rejected before its body is read", async () => {
  const message = "the cluster's secret is missing";
  await using echo = await EchoServer.start({
    valueBytesMax: 1024 * 1024,
    refusal: ({ path, headers }) =>
      path === "/open" || headers.has("authorization")
        ? undefined
        : errorResponse({ code: "unauthorized", message }),
  });
  for (
    const head of [
      "PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 3000000",
      "PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 3000000\r\nExpect: 100-continue",
      "PUT /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked",
      "PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 9000000",
    ]
  ) {
    using client = await echo.open();
    await client.send(`${head}\r\n\r\n`);
    const answer = await client.answer();
    assertEquals([answer.status, JSON.parse(answer.body).error.message], [401, message]);
    assertEquals(await client.ended(), "");
  }
  assertEquals(echo.asked, []);
  using client = await echo.open();
  await client.send(
    "PUT /a HTTP/1.1\r\nHost: a\r\nAuthorization: x\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n",
  );
  assertEquals((await client.answer()).status, 100);
  await client.send("ab");
  assertEquals((await client.answer()).status, 200);
});

Deno.test("An exception becomes a 500 and a log message; a false invariant stops the replica", async () => {
  const errors: unknown[] = [];
  const halts: unknown[] = [];
  let cause: Error = new RangeError("a bug");
  await using echo = await EchoServer.start({
    answer: ({ path }) =>
      path === "/bug"
        ? Promise.reject(cause)
        : Promise.resolve({ status: 200, type: "text/plain", body: "well" }),
    onError: (error) => void errors.push(error),
    halt: (error) => void halts.push(error),
  });
  using client = await echo.open();
  await client.send(`GET /bug HTTP/1.1\r\nHost: a\r\n\r\n${GET}`);
  const { status, body } = await client.answer();
  const { code, definite, message } = JSON.parse(body).error;
  assertEquals([status, code, definite], [500, "internal", false]);
  assertMatch(message, /log of the replica/);
  assertEquals((await client.answer()).body, "well");
  assertEquals([errors, halts, echo.server.counters.internalErrors], [[cause], [], 1]);
  cause = new InvariantError("a replica that is wrong in itself");
  await client.send("GET /bug HTTP/1.1\r\nHost: a\r\n\r\n");
  await echo.until(() => halts.length === 1, "the replica stops");
  assertEquals([errors.length, halts], [1, [cause]]);
});

Deno.test("The server listens on IPv6", async () => {
  await using echo = await EchoServer.start({ place: { host: "::1", port: 0 } });
  using client: RawHttp = await echo.open("::1");
  await client.send(GET);
  assertEquals((await client.answer()).status, 200);
});
