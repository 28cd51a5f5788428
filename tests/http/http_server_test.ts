/**
 * Tests of `src/http/server/http_server.ts` and its connections over real loopback sockets: limits, timeouts
 * and the order of responses.
 * @module
 */
import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { encodeHead } from "../../src/http/server/response_head.ts";
import { AnswerTurns } from "../../src/transport/connection/answer_turns.ts";
import { SweepClock } from "../harness/sweep_clock.ts";
import { EchoServer, type RawHttp } from "./raw_http.ts";

const GET = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n";

Deno.test("Requests of one connection are answered in order, however their bytes are split", async () => {
  await using echo = await EchoServer.start();
  using client = await echo.open();
  await client.send(
    `${GET}PUT /b?c=%20 HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc` +
      "PUT /d HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n" +
      "\r\nGET /e HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nxy",
  );
  const answers = [
    await client.answer(),
    await client.answer(),
    await client.answer(),
    await client.answer(),
  ];
  assertEquals(answers.map(({ status, body }) => [status, JSON.parse(body)]), [
    [200, { method: "GET", path: "/a", query: "", bytes: 0 }],
    [200, { method: "PUT", path: "/b", query: "c=%20", bytes: 3 }],
    [200, { method: "PUT", path: "/d", query: "", bytes: 3 }],
    [200, { method: "GET", path: "/e", query: "", bytes: 2 }],
  ]);
  for (const byte of "PUT /f HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nabcd") await client.send(byte);
  assertEquals(JSON.parse((await client.answer()).body), { method: "PUT", path: "/f", query: "", bytes: 4 });
});

Deno.test("A connection ends with Connection: close, and in HTTP/1.0 unless the client asks to keep it", async () => {
  await using echo = await EchoServer.start();
  using last = await echo.open();
  await last.send("GET /a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
  assertMatch((await last.answer()).head, /\r\nConnection: close$/);
  assertEquals(await last.ended(), "");
  using old = await echo.open();
  await old.send("GET /a HTTP/1.0\r\nConnection: keep-alive\r\n\r\nGET /a HTTP/1.0\r\n\r\n");
  assertMatch((await old.answer()).head, /\r\nConnection: keep-alive$/);
  assertMatch((await old.answer()).head, /\r\nConnection: close$/);
  assertEquals(await old.ended(), "");
  using half = await echo.open();
  await half.send(GET);
  await half.end();
  assertEquals((await half.answer()).status, 200);
  assertEquals(await half.ended(), "");
});

Deno.test("A connection is closed after the response if the client has closed its side", async () => {
  await using echo = await EchoServer.start({ isHolding: true });
  using client = await echo.open();
  await client.send(GET);
  await client.end();
  const sinceMs = performance.now();
  await echo.until(
    () => echo.asked.length === 1 && performance.now() - sinceMs > 100,
    "the client has closed its side",
  );
  echo.release();
  assertEquals((await client.answer()).status, 200);
  assertEquals(await client.ended(), "");
  await echo.until(() => echo.server.connectionCount === 0, "none is left");
});

Deno.test("HEAD gets no body, and 100 Continue is sent before a body that will be read", async () => {
  await using echo = await EchoServer.start();
  using client = await echo.open();
  await client.send("HEAD /a HTTP/1.1\r\nHost: a\r\n\r\n");
  const { head } = await client.answer({ isHead: true });
  assertMatch(head, /Content-Length: [1-9]/);
  await client.send("PUT /a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
  assertEquals((await client.answer()).status, 100);
  await client.send("ab");
  assertEquals((await client.answer()).status, 200);
  for (const rest of ["Content-Length: 0\r\n\r\n", "Content-Length: 2\r\n\r\nab"]) {
    await client.send(`PUT /a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\n${rest}`);
    assertEquals((await client.answer()).status, 200, "no 100 Continue if the body has already arrived");
  }
  await client.send("PUT /a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 9999999\r\n\r\n");
  assertEquals((await client.answer()).status, 413);
});

Deno.test("HEAD of a response in parts has no length, like GET", async () => {
  const stream = { parts: async function* (): AsyncGenerator<string> {}, last: () => "" };
  await using echo = await EchoServer.start({
    answer: () => Promise.resolve({ status: 200, type: "text/event-stream", body: "", stream }),
  });
  using client = await echo.open();
  await client.send("HEAD /a HTTP/1.1\r\nHost: a\r\n\r\n");
  assert(!(await client.answer({ isHead: true })).head.includes("Content-Length"));
});

Deno.test("An error for HEAD has no body either", async () => {
  using clock = new SweepClock();
  await using echo = await EchoServer.start({ timeouts: { headMs: 300 }, repeat: clock.repeat });
  for (
    const [text, status] of [
      ["HEAD /a HTTP/1.1\r\n\r\n", 400],
      [`HEAD /a HTTP/1.1\r\nHost: a\r\nX: ${"a".repeat(70_000)}\r\n\r\n`, 431],
      [`HEAD /${"a".repeat(70_000)}`, 414],
      ["HEAD /a HTTP/1.1\r\nHost: a\r\n", 408],
      ["HEAD /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", 400],
    ] as const
  ) {
    using client = await echo.open();
    await client.send(text);
    if (status === 408) {
      await echo.until(
        () => echo.server.connectionCount === 1 && echo.server.heldBytes > 0,
        "the head has begun",
      );
      clock.advance(301);
    }
    assertEquals((await client.answer({ isHead: true })).status, status);
    assertEquals(await client.ended(), "");
  }
});

Deno.test("A 304 has no body and no headers that describe one", async () => {
  await using echo = await EchoServer.start({
    answer: () =>
      Promise.resolve({ status: 304, type: "application/json", body: "", headers: { ETag: '"1"' } }),
  });
  using client = await echo.open();
  await client.send(GET + GET);
  for (let i = 0; i < 2; i++) {
    const { status, head } = await client.answer();
    assertEquals(status, 304);
    assertMatch(head, /^HTTP\/1.1 304 Not Modified\r\n[^]*ETag: "1"/);
    assert(!/\r\nContent-/.test(head), head);
  }
});

Deno.test("After an ambiguous request nothing more is read, and its error arrives", async () => {
  await using echo = await EchoServer.start();
  const cases: readonly (readonly [string, number, string])[] = [
    [
      "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
      400,
      "malformed_request",
    ],
    [
      "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nContent-Length: 40\r\n\r\n",
      400,
      "malformed_request",
    ],
    ["POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", 400, "malformed_request"],
    ["GET / HTTP/1.1\nHost: a\n\n\r\n\r\n", 400, "malformed_request"],
    ["\u0016\u0003\u0001\r\n\r\n", 400, "malformed_request"],
    [`PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n${"x".repeat(100_000)}`, 413, "too_large"],
    [
      `PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nfffff\r\n${"x".repeat(100_000)}`,
      413,
      "too_large",
    ],
    [`GET /${"a".repeat(70_000)}`, 414, "too_large"],
    [`GET /${"a".repeat(70_000)} HTTP/1.1\r\nHost: a\r\n\r\n`, 414, "too_large"],
    [`GET / HTTP/1.1\r\nHost: a\r\nX: ${"a".repeat(70_000)}\r\n\r\n`, 431, "too_large"],
  ];
  for (const [text, status, code] of cases) {
    using client = await echo.open();
    await client.send(text + GET);
    const answer = await client.answer();
    assertEquals([answer.status, JSON.parse(answer.body).error.code], [status, code]);
    assertMatch(answer.head, /\r\nConnection: close$/);
    assertEquals(await client.ended(), "");
  }
  assertEquals(echo.asked, []);
});

Deno.test("A head with a bare line feed is rejected at once", async () => {
  await using echo = await EchoServer.start();
  for (const text of ["GET / HTTP/1.1\nHost: a\n\n", "GET / HTTP/1.1\r\nHost: a\n"]) {
    using client = await echo.open();
    await client.send(text);
    const { status, body } = await client.answer();
    assertEquals([status, JSON.parse(body).error.code], [400, "malformed_request"]);
    assertEquals(await client.ended(), "");
  }
  assertEquals(echo.asked, []);
});

Deno.test("A client that is too slow with a head or a body gets an error and is disconnected", async () => {
  using clock = new SweepClock();
  await using echo = await EchoServer.start({
    repeat: clock.repeat,
    timeouts: { headMs: 100, bodyMs: 100, bodyBytesPerSecond: 1e9, idleMs: 400, lingerMs: 100 },
  });
  const expectNoneLeft = (): Promise<void> =>
    echo.until(() => {
      clock.advance(101);
      return echo.server.connectionCount === 0;
    }, "none is left");
  for (const text of ["GET /a HT", "PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nabc"]) {
    using client = await echo.open();
    await client.send(text);
    await echo.until(
      () => echo.server.connectionCount === 1 && echo.server.heldBytes > 0,
      "the request has begun",
    );
    clock.advance(101);
    const { status, body } = await client.answer();
    assertEquals(status, 408);
    assertMatch(JSON.parse(body).error.message, /did not arrive within/);
    assertEquals(await client.ended(), "");
    await expectNoneLeft();
  }
  using silent = await echo.open();
  await echo.until(() => echo.server.connectionCount === 1, "the silent client is there");
  clock.advance(101);
  assertEquals(await silent.ended(), "");
  await expectNoneLeft();
  using polite = await echo.open();
  await polite.send(GET);
  assertEquals((await polite.answer()).status, 200);
  await echo.until(() => echo.server.heldBytes === 0, "the response is sent");
  clock.advance(401);
  assertEquals(await polite.ended(), "", "it was idle for long enough");
  await expectNoneLeft();
});

Deno.test("A client that never reads its responses is disconnected", async () => {
  const body = "x".repeat(4 * 1024 * 1024);
  const heldBytes: number[] = [];
  using clock = new SweepClock();
  await using echo = await EchoServer.start({
    repeat: clock.repeat,
    timeouts: { stallMs: 300 },
    answer: () => {
      heldBytes.push(echo.server.heldBytes);
      return Promise.resolve({ status: 200, type: "text/plain", body });
    },
  });
  using client = await echo.open();
  await client.send(GET.repeat(8));
  assertEquals((await client.answer()).body.length, body.length);
  await echo.until(() => echo.server.heldBytes > 0, "an answer waits");
  await echo.until(() => {
    clock.advance(301);
    return echo.server.connectionCount === 0;
  }, "the connection is closed");
  assert(heldBytes.length > 1 && heldBytes.length < 8, `${heldBytes.length} were answered`);
  assert(
    Math.max(...heldBytes) < 128 * 1024,
    "the next request waits until the client has read the response",
  );
});

Deno.test("A client beyond the limit of connections gets an error, and the others continue", async () => {
  await using echo = await EchoServer.start({
    connectionsMax: 2,
    timeouts: { lingerMs: 100, displaceMs: 60_000 },
  });
  using one = await echo.open();
  using two = await echo.open();
  await one.send(GET);
  await two.send(GET);
  await one.answer();
  await two.answer();
  using three = await echo.open();
  const { status, body } = await three.answer();
  assertEquals([status, JSON.parse(body).error.code], [503, "overloaded"]);
  assertEquals(echo.server.counters.refused, 1);
  await one.send(GET);
  assertEquals((await one.answer()).status, 200);
  two[Symbol.dispose]();
  await echo.until(() => echo.server.connectionCount === 1, "a place is free");
  using four = await echo.open();
  await four.send(GET);
  assertEquals((await four.answer()).status, 200);
});

Deno.test("Memory for clients is limited: the connection that uses the most is closed", async () => {
  await using echo = await EchoServer.start({ valueBytesMax: 1024 * 1024, heldBytesMax: 4 * 1024 * 1024 });
  using early = await echo.open();
  await early.send(`PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n${"x".repeat(50_000)}`);
  await echo.until(() => echo.server.heldBytes > 0, "half of a body is there");
  const flood: RawHttp[] = [];
  for (let i = 0; i < 8; i++) {
    const client = await echo.open();
    flood.push(client);
    // The server closes this connection while the client sends, so an error is expected.
    await client.send(
      `PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 3000000\r\n\r\n${"x".repeat(1024 * 1024)}`,
    ).catch(() => {});
  }
  await echo.until(() => echo.server.counters.evicted >= 4, "most are closed");
  assert(echo.server.heldBytes <= 4 * 1024 * 1024);
  using polite = await echo.open();
  await polite.send(`PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n${"x".repeat(100_000)}`);
  assertEquals(JSON.parse((await polite.answer()).body).bytes, 100_000);
  await early.send("x".repeat(50_000));
  assertEquals((await early.answer()).status, 200, "a connection that uses less memory stays open");
  for (const client of flood) client[Symbol.dispose]();
});

Deno.test("A response that its client leaves unread does not hold up the next large one", async () => {
  using clock = new SweepClock();
  // The response is larger than the kernel's buffers, and takes all the memory for large responses.
  const body = "x".repeat(12 * 1024 * 1024);
  await using echo = await EchoServer.start({
    repeat: clock.repeat,
    memoryLimitBytes: () => 16 * body.length,
    answer: ({ path }) =>
      Promise.resolve({
        status: 200,
        type: "text/plain",
        body: path === "/a" ? body : body.slice(0, 100_000),
      }),
    timeouts: { stallMs: 3_600_000 },
  });
  using unread = await echo.open();
  await unread.send(GET);
  await echo.until(() => echo.server.heldBytes > 0, "the response waits for its client");
  using next = await echo.open();
  await next.send(GET.replace("/a", "/b"));
  clock.advance(2000);
  assertEquals((await next.answer()).body.length, 100_000);
});

Deno.test("In a burst past the connection limit, a request that loses its place gets 503", async () => {
  using clock = new SweepClock();
  await using echo = await EchoServer.start({ connectionsMax: 1, repeat: clock.repeat });
  using first = await echo.open();
  using _second = await echo.open();
  await echo.until(() => echo.server.counters.displaced === 1, "the first has made room");
  await first.send(GET);
  assertEquals([(await first.answer()).status, echo.asked], [503, []]);
});

Deno.test("Of a burst of gets on connections that have had small responses, only 64 start in one turn", async () => {
  const wakes: (() => void)[] = [];
  let isManual = false;
  const turns = new AnswerTurns((wake) => isManual ? void wakes.push(wake) : queueMicrotask(wake));
  await using echo = await EchoServer.start({ turns });
  using stack = new DisposableStack();
  const clients: RawHttp[] = [];
  while (clients.length < 80) {
    const client = stack.use(await echo.open());
    await client.send(GET);
    await client.answer();
    clients.push(client);
  }
  isManual = true;
  let enteredCount = 0;
  const enter = turns.enter.bind(turns);
  turns.enter = (...given) => {
    enteredCount++;
    return enter(...given);
  };
  echo.asked.length = 0;
  for (const client of clients) await client.send(GET);
  await echo.until(() => enteredCount === 80, "all gets have arrived");
  assert(echo.asked.length <= 65, `${echo.asked.length} gets have started`);
  for (const wake of wakes.splice(0)) wake();
  assertEquals(echo.asked.length, 80);
});

Deno.test("An idle connection outlasts the period of a job, or is closed well before its next request", async () => {
  using clock = new SweepClock();
  await using echo = await EchoServer.start({ repeat: clock.repeat });
  using client = await echo.open();
  await client.send(GET);
  await client.answer();
  // Short steps, because the server takes a longer one for a pause of its process.
  const idleFor = (seconds: number): void => {
    for (let step = 0; step < 10 * seconds; step++) clock.advance(100);
  };
  for (const periodSeconds of [30, 60, 90]) {
    idleFor(periodSeconds + 2);
    await client.send(GET);
    assertEquals((await client.answer()).status, 200, `after ${periodSeconds} s`);
  }
  idleFor(100 - 2);
  await client.send(GET);
  await assertRejects(() => client.answer());
});

Deno.test("A paused server reads nothing, closes no connection, and then continues", async () => {
  using clock = new SweepClock();
  await using echo = await EchoServer.start({ timeouts: { headMs: 400, idleMs: 500 }, repeat: clock.repeat });
  using client = await echo.open();
  using other = await echo.open();
  await other.send(GET);
  await other.answer();
  echo.server.pause();
  await client.send(GET);
  await other.send(GET);
  await other.end();
  using late = await echo.open();
  await late.send("GET /a HT");
  await echo.until(() => echo.server.connectionCount === 3, "all are there");
  await echo.until(() => echo.server.heldBytes >= 2 * GET.length + 9, "all requests have arrived");
  clock.advance(501);
  assertEquals([echo.asked.length, echo.server.connectionCount], [1, 3]);
  echo.server.resume();
  clock.advance(0);
  await late.send("TP/1.1\r\nHost: a\r\n\r\n");
  assertEquals((await late.answer()).status, 200);
  assertEquals((await client.answer()).status, 200);
  assertEquals((await other.answer()).status, 200);
  assertEquals(await other.ended(), "");
});

Deno.test("A stop finishes requests in flight, accepts no more, and closes all connections", async () => {
  const echo = await EchoServer.start({ isHolding: true });
  using busy = await echo.open();
  using idle = await echo.open();
  await idle.send(GET);
  await echo.until(() => echo.asked.length === 1, "the first is asked");
  echo.release();
  await idle.answer();
  await busy.send(GET + GET);
  await echo.until(() => echo.asked.length === 2, "the second is asked");
  const { port } = echo.server;
  const stopped = echo.server.stop({ drainMs: 10_000 });
  assertEquals(await idle.ended(), "");
  await assertRejects(() => Deno.connect({ port }).then((conn) => conn.close()));
  echo.release();
  const answer = await busy.answer();
  assertMatch(answer.head, /\r\nConnection: close$/);
  assertEquals(await busy.ended(), "");
  await stopped;
  assertEquals([echo.asked.length, echo.server.connectionCount, echo.server.heldBytes], [2, 0, 0]);
});

Deno.test("A stop answers one more request on each open connection, and announces the close", async () => {
  await using echo = await EchoServer.start();
  using fresh = await echo.open();
  using begun = await echo.open();
  using kept = await echo.open();
  await begun.send(GET.slice(0, 9));
  await kept.send(GET);
  await kept.answer();
  const stopped = echo.server.stop({ drainMs: 10_000 });
  for (const [client, rest] of [[kept, GET], [fresh, GET], [begun, GET.slice(9)]] as const) {
    await client.send(rest);
    assertMatch((await client.answer()).head, /^HTTP\/1.1 200 [^]*\r\nConnection: close$/);
  }
  await stopped;
});

Deno.test("A stop ends in time although a request is incomplete and another gets no answer", async () => {
  await using echo = await EchoServer.start({ isHolding: true });
  using begun = await echo.open();
  using held = await echo.open();
  await begun.send(GET.slice(0, 9));
  await held.send(GET);
  await echo.until(() => echo.asked.length === 1, "one is asked");
  await echo.server.stop({ drainMs: 100 });
  assertEquals([await begun.ended(), await held.ended()], ["", ""]);
});

Deno.test("A stop answers no further request of a client that still reads a large response", async () => {
  const asked: string[] = [];
  await using echo = await EchoServer.start({
    answer: ({ path }) => {
      asked.push(path);
      return Promise.resolve({ status: 200, type: "text/plain", body: "x".repeat(20_000_000) });
    },
  });
  using client = await echo.open();
  await client.send(`${GET}${GET.replace("/a", "/b")}`);
  await echo.until(() => echo.server.heldBytes > 64 * 1024, "the response is only partly sent");
  const stopped = echo.server.stop({ drainMs: 10_000 });
  assertEquals((await client.answer()).body.length, 20_000_000);
  assertEquals((await client.ended()).length, 0);
  await stopped;
  assertEquals(asked, ["/a"]);
});

Deno.test("All requests of one connection count as those of one client", async () => {
  const clients = new Set<unknown>();
  class Turns extends AnswerTurns {
    override enter(...given: Parameters<AnswerTurns["enter"]>): boolean {
      clients.add(given[1]);
      return super.enter(...given);
    }
  }
  await using echo = await EchoServer.start({ turns: new Turns((wake) => void setTimeout(wake)) });
  using client = await echo.open();
  using other = await echo.open();
  for (const each of [client, client, other]) {
    await each.send(GET);
    assertEquals((await each.answer()).status, 200);
  }
  assertEquals(clients.size, 2);
});

Deno.test("A header value with a control character or a character outside of ASCII is never sent", () => {
  const head = (value: string): string =>
    encodeHead({ status: 200, type: "text/plain", body: "", headers: { "X-A": value } }, 0, {
      connection: undefined,
    });
  assertMatch(head('W/"1-a", ~'), /\r\nX-A: W\/"1-a", ~\r\n/);
  // The last one would become CR and LF, because only the low byte of each character is sent.
  for (const value of ["a\r\nX-B: 1", "a\n", "\0", "\x7f", "\u010d\u010aX-B: 1"]) {
    assertThrows(() => head(value), TypeError, "X-A");
  }
});

Deno.test("An address in use is reported as AddrInUse", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const place = { host: "127.0.0.1", port: listener.addr.port };
  await assertRejects(() => EchoServer.start({ place }), Deno.errors.AddrInUse);
});
