/** Tests of the event stream of `src/http/routes/watch.ts`, and of streams in `src/http/server`. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { decodeText, encodeText } from "../../src/base/bytes.ts";
import { ok, type Result } from "../../src/base/failure.ts";
import { watchRoutes } from "../../src/http/routes/watch.ts";
import { sharedBytes } from "../../src/http/server/event_stream.ts";
import { errorResponse, type HttpResponse } from "../../src/http/server/exchange.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import type { JsonParts } from "../../src/transport/codec/shared_json.ts";
import { EchoServer } from "./raw_http.ts";
import { StagedApi } from "./staged_api.ts";

const GET = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n";

function textOf(part: string | JsonParts): string {
  if (typeof part === "string") return part;
  return part.map((each) => typeof each === "string" ? each : decodeText(sharedBytes(each))).join("");
}

/** The first events of a stream. */
async function eventsOf(response: HttpResponse, count: number): Promise<string[]> {
  const end = new AbortController();
  const events: string[] = [];
  for await (const part of response.stream!.parts(end.signal)) {
    events.push(textOf(part));
    if (events.length === count) break;
  }
  end.abort();
  return events;
}

Deno.test("The event stream begins with the current values or after a cursor, and errors are responses", async () => {
  const http = new StagedApi();
  await http.ask("PUT", "/v1/keyspaces/items/keys/user:1", { body: { value: "a" } });
  const path = "/v1/keyspaces/items/watch";
  const state = await http.answer("GET", `${path}?prefix=user:&after=0`);
  assertEquals([state.status, state.type], [200, "text/event-stream; charset=utf-8"]);
  assertEquals(state.headers, { "X-Accel-Buffering": "no" }, "nginx must pass the events on at once");
  const [retry, begin, reset] = await eventsOf(state, 3);
  assertEquals(
    [retry, begin],
    ["retry: 1000\n\n", 'event: progress\nid: 0\ndata: {"changes":[],"next":"0"}\n\n'],
  );
  assertMatch(
    reset!,
    /^id: (\S+)\ndata: \{"reset":true,"changes":\[\{"key":"user:1","value":"a",.*"next":"\1"\}\n\n$/,
  );
  const cursor = /id: (\S+)/.exec(reset!)![1]!;
  await http.ask("PUT", "/v1/keyspaces/items/keys/user:2", { body: { value: "b" } });
  const later = await http.answer("GET", path, { headers: { "Last-Event-ID": cursor } });
  assertStringIncludes((await eventsOf(later, 3))[2]!, '"key":"user:2","value":"b"');
  for (
    const [target, status] of [
      ["/v1/keyspaces/none/watch", 404],
      [`${path}?after=x`, 400],
      [`${path}?wait=1`, 400],
      ["/v1/keyspaces/main/watch?prefix=a", 400],
    ] as const
  ) assertEquals((await http.ask("GET", target)).status, status, target);
});

Deno.test("A watch does not wait long after its stream was closed at once", async () => {
  const waits: (number | undefined)[] = [];
  const ask = (request: Request): Promise<Result<Reply, Failure>> => {
    assert(request.op === "watch");
    if (request.wait_ms === 0) {
      return Promise.resolve(
        ok({ kind: "changes", changes: { replica: "r1", keyspace: "items", changes: [], next: "1" } }),
      );
    }
    waits.push(request.wait_ms);
    return new Promise(() => {});
  };
  const [route] = watchRoutes({ ask });
  const request = { method: "GET", path: "", query: "", headers: new Map(), body: new Uint8Array() };
  const { stream } = await route!.answer(request, { keyspace: "items" });
  const end = new AbortController();
  const parts = stream!.parts(end.signal)[Symbol.asyncIterator]();
  await parts.next();
  await parts.next();
  const waiting = parts.next();
  end.abort();
  assertEquals(await waiting, { done: true, value: undefined });
  assertEquals(waits, [1000]);
});

Deno.test("A quiet watch sends an event well within the 5 s for which httpx waits", async () => {
  const now = performance.now;
  let waitedMs = 0;
  const ask = (request: Request): Promise<Result<Reply, Failure>> => {
    assert(request.op === "watch");
    waitedMs += request.wait_ms!;
    const changes = { replica: "r1", keyspace: "items", changes: [], next: "1" };
    return Promise.resolve(ok({ kind: "changes", changes }));
  };
  const request = { method: "GET", path: "", query: "", headers: new Map(), body: new Uint8Array() };
  const { stream } = await watchRoutes({ ask })[0]!.answer(request, { keyspace: "items" });
  performance.now = () => waitedMs;
  try {
    let lastMs = 0;
    for await (const _event of stream!.parts(new AbortController().signal)) {
      assert(waitedMs - lastMs <= 4500, `no event for ${waitedMs - lastMs} ms`);
      lastMs = waitedMs;
      if (waitedMs > 60_000) break;
    }
    assert(lastMs > 60_000, "the stream has ended");
  } finally {
    performance.now = now;
  }
});

/** A server whose response is a stream of `parts`. */
function streaming(
  parts: (signal: AbortSignal) => AsyncIterable<string | JsonParts>,
  options: Parameters<typeof EchoServer.start>[0] = {},
): Promise<EchoServer> {
  const stream = { parts, last: (reason: string) => `ended: ${reason}` };
  const answer = (): Promise<HttpResponse> =>
    Promise.resolve({ status: 200, type: "text/event-stream", body: "", stream });
  return EchoServer.start({ answer, ...options });
}

async function* untilAborted(signal: AbortSignal): AsyncGenerator<string> {
  yield "one";
  yield "two";
  await new Promise((resolve) => signal.addEventListener("abort", resolve));
}

Deno.test("A stream is sent part by part until the server stops, and leaves connections for others", async () => {
  await using echo = await streaming(untilAborted, { connectionsMax: 4 });
  const clients = [await echo.open(), await echo.open(), await echo.open()];
  for (const client of clients.slice(0, 2)) {
    await client.send(GET);
    assertEquals((await client.answer()).status, 200);
  }
  await clients[2]!.send(GET);
  const refused = await clients[2]!.answer();
  assertEquals(refused.status, 503);
  assertStringIncludes(refused.body, "too many event streams");
  clients[1]![Symbol.dispose]();
  await echo.until(() => echo.server.connectionCount === 2, "the stream of a lost client has ended");
  await clients[2]!.send(GET);
  assertEquals((await clients[2]!.answer()).status, 200);
  const stopped = echo.server.stop({ drainMs: 20_000 });
  assertEquals(await clients[0]!.ended(), "3\r\none\r\n3\r\ntwo\r\nf\r\nended: stopping\r\n0\r\n\r\n");
  clients[0]![Symbol.dispose]();
  clients[2]![Symbol.dispose]();
  await stopped;
});

Deno.test("Streams that send the same long value hold it once, so none is closed for lack of memory", async () => {
  const value = "é\u2028".repeat(20_000);
  const shared = { value, json: JSON.stringify(value) };
  const isOpen = Promise.withResolvers<void>();
  await using echo = await streaming(async function* (): AsyncGenerator<JsonParts> {
    await isOpen.promise;
    yield ["data: ", shared, "\n\n"];
  }, { heldBytesMax: 300_000 });
  using clients = new DisposableStack();
  const readers = [];
  for (let count = 0; count < 4; count++) {
    const client = clients.use(await echo.open());
    await client.send(GET);
    await client.answer();
    readers.push(client);
  }
  isOpen.resolve();
  const event = `data: "${"é\\u2028".repeat(20_000)}"\n\n`;
  const chunks = `${encodeText(event).length.toString(16)}\r\n${event}\r\n0\r\n\r\n`;
  for (const reader of readers) assert(await reader.ended() === chunks, "a stream is cut off or garbled");
});

const EVENT_SOURCE = "GET /v1/keyspaces/a/watch HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n" +
  "Last-Event-ID: 7.a\r\n\r\n";

Deno.test("An EventSource gets a failure that may pass as an event, and any other failure as a status", async () => {
  let code: Failure["code"] = "unavailable";
  const answer = (): Promise<HttpResponse> => Promise.resolve(errorResponse({ code, message: "no" }));
  await using echo = await EchoServer.start({ answer });
  using client = await echo.open();
  for (code of ["unavailable", "no_leader", "overloaded", "timeout", "memory_full"] as const) {
    await client.send(EVENT_SOURCE);
    const { status, body } = await client.answer();
    assertEquals(status, 200, code);
    assertMatch(
      body,
      new RegExp(`^retry: 1000\nid: 7.a\nevent: end\ndata: {"error":{"code":"${code}".*\n\n$`),
    );
  }
  const others = [
    ["unknown_keyspace", EVENT_SOURCE, 404],
    ["unavailable", EVENT_SOURCE.replace("text/event-stream", "*/*"), 503],
    ["unavailable", EVENT_SOURCE.replace("watch", "keys/watch"), 503],
  ] as const;
  for (const [given, request, status] of others) {
    code = given;
    await client.send(request);
    assertEquals((await client.answer()).status, status, request);
  }
});

Deno.test("An EventSource is told to try again if the server has too many streams or connections", async () => {
  await using echo = await streaming(untilAborted, { connectionsMax: 2 });
  // The clock stands still, so that the server waits for the request however slow this machine is.
  const { now } = performance;
  const nowMs = performance.now();
  performance.now = () => nowMs;
  using _clock = { [Symbol.dispose]: () => void (performance.now = now) };
  using clients = new DisposableStack();
  for (const expected of ["", "too many event streams", "limit of 2 HTTP connections"]) {
    const client = clients.use(await echo.open());
    await client.send(EVENT_SOURCE);
    const { status, body } = await client.answer();
    assertEquals(status, 200, expected);
    assertStringIncludes(body, expected);
  }
});

Deno.test("A stream waits for its reader, and ends with a reason if the client does not read", async () => {
  let count = 0;
  let overMs: number | undefined;
  // The clock stops when the stream ends. Why: the client has only `stallMs` more to read the reason, and a
  // busy machine may take longer.
  const { now } = performance;
  performance.now = () => overMs ?? now.call(performance);
  using _clock = { [Symbol.dispose]: () => void (performance.now = now) };
  const endless = async function* (signal: AbortSignal): AsyncGenerator<string> {
    signal.addEventListener("abort", () => overMs = performance.now());
    while (!signal.aborted) {
      count++;
      yield "x".repeat(64 * 1024);
      await new Promise((resolve) => setTimeout(resolve));
    }
  };
  await using echo = await streaming(endless, { timeouts: { stallMs: 300 } });
  using client = await echo.open();
  await client.send(GET);
  // The buffers of the system take some parts.
  let seen = 0;
  await echo.until(() => {
    const isStill = count === seen && count > 0;
    seen = count;
    return isStill;
  }, "the stream waits");
  assert(echo.server.heldBytes < 1024 * 1024, `${echo.server.heldBytes} bytes are held`);
  await echo.until(() => overMs !== undefined, "the server ends the stream");
  assertStringIncludes((await client.ended()).slice(-100), "ended: slow");
});

Deno.test("A stream has chunks that count bytes, except with HTTP/1.0", async () => {
  await using echo = await streaming(async function* (): AsyncGenerator<string> {
    yield* ["é", "", "a"];
  });
  for (const [version, body] of [["1.1", "2\r\né\r\n1\r\na\r\n0\r\n\r\n"], ["1.0", "éa"]] as const) {
    using client = await echo.open();
    await client.send(GET.replace("1.1", version));
    assertEquals((await client.answer()).head.includes("Transfer-Encoding: chunked"), version === "1.1");
    assertEquals(await client.ended(), body);
  }
});

Deno.test("Many changes come in short lines, from each of which a client can resume", async () => {
  const http = new StagedApi({ others: { ledger: { mode: "strong", keys: "text" } } });
  http.stage.tick(1000);
  const path = "/v1/keyspaces/ledger";
  const value = `${"é".repeat(12_000)}\u0085\u2028\u2029`;
  const read = async (
    after: string,
    count: number,
  ): Promise<{ keys: string; next: string; reset?: true }[]> => {
    const events = await eventsOf(await http.answer("GET", `${path}/watch?after=${after}`), 2 + count);
    return events.slice(2).map((event) => {
      assert(new TextEncoder().encode(event).length < 65_536 && !/[\u0085\u2028\u2029]|revision/.test(event));
      const { changes, ...rest } = JSON.parse(event.split("data: ")[1]!);
      for (const change of changes) assertEquals(change.value, value);
      return { keys: changes.map(({ key }: { key: string }) => key).join(""), ...rest };
    });
  };
  const [empty] = await read("0", 1);
  for (const keys of ["a", "bc", "d", "e"]) {
    await http.ask("POST", `${path}/txn`, {
      body: { then: [...keys].map((key) => ({ op: "put", key, value })) },
    });
  }
  const events = await read(empty!.next, 3);
  assertEquals(events.map(({ keys }) => keys), ["a", "bc", "de"], "a transaction stays together");
  assertEquals(await read(events[0]!.next, 2), events.slice(1));
  assertEquals(await read("0", 3), [
    { keys: "ab", next: "0", reset: true },
    { keys: "cd", next: "0" },
    { keys: "e", next: events[2]!.next },
  ]);
});

Deno.test("A watch takes the level LINEARIZABLE only with after=0, and only in a strong keyspace", async () => {
  const http = new StagedApi({
    others: { ledger: { mode: "strong", keys: "text" }, items: { keys: "text" } },
  });
  http.stage.tick(1000);
  const statusOf = async (keyspace: string, query: string): Promise<number> =>
    (await http.answer("GET", `/v1/keyspaces/${keyspace}/watch?${query}`)).status;
  assertEquals(await statusOf("ledger", "after=0&level=LINEARIZABLE"), 200);
  assertEquals(await statusOf("items", "after=0&level=LINEARIZABLE"), 400);
  for (const query of ["level=LINEARIZABLE", "after=0&level=ONE"]) {
    assertEquals(await statusOf("ledger", query), 400, query);
  }
});
