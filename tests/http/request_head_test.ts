/** Tests of `src/http/server/request_head.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import * as fc from "fast-check";
import { byteString, encodeText } from "../../src/base/bytes.ts";
import { parseRequestHead } from "../../src/http/server/request_head.ts";
import { heapBytes, ownText } from "../harness/heap.ts";
import { cpuMs } from "../harness/cpu_time.ts";

const HOST = "\r\nHost: a";

function refusal(text: string): string {
  const head = parseRequestHead(text);
  assert(!head.ok, `${JSON.stringify(text)} was accepted as a request`);
  const { error } = JSON.parse(head.failure.body);
  return `${head.failure.status} ${error.message}`;
}

Deno.test("A head has the method, path and query as sent, and headers by lower-case name", () => {
  const head = parseRequestHead(
    "PUT /v1/a%2Fb/..?x=%41&y HTTP/1.1\r\nHOST: a:1\r\nX-Quartet-Level: \t two \r\nContent-Length: 12\r\n" +
      "Accept: a\r\nAccept: b\r\nEmpty:\r\nX-Forwarded-For: a\r\nX-Forwarded-For: b",
  );
  assert(head.ok);
  const { method, path, query, length, keepsAlive, expectsContinue, isOld } = head.value;
  assertEquals([method, path, query, length], ["PUT", "/v1/a%2Fb/..", "x=%41&y", 12]);
  assertEquals([keepsAlive, expectsContinue, isOld], [true, false, false]);
  assertEquals(
    [...head.value.headers],
    [
      ["host", "a:1"],
      ["x-quartet-level", "two"],
      ["content-length", "12"],
      ["accept", "a, b"],
      ["empty", ""],
      ["x-forwarded-for", "a, b"],
    ],
  );
});

Deno.test("A connection stays open by default, and in HTTP/1.0 only if the client asks for it", () => {
  const keeps = (text: string): boolean => {
    const head = parseRequestHead(text);
    assert(head.ok, text);
    return head.value.keepsAlive;
  };
  assert(keeps(`GET / HTTP/1.1${HOST}`));
  assert(!keeps(`GET / HTTP/1.1${HOST}\r\nConnection: foo, Close`));
  assert(!keeps("GET / HTTP/1.0"));
  assert(keeps("GET / HTTP/1.0\r\nConnection: Keep-Alive"));
});

Deno.test("A request that two programs could read differently is rejected", () => {
  const cases: readonly (readonly [string, string])[] = [
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: 5\r\nTransfer-Encoding: chunked`, "exclude each other"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: 5\r\nContent-Length: 5`, "Content-Length is repeated"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: 5, 5`, "not a number of bytes"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: +5`, "not a number of bytes"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: 0x5`, "not a number of bytes"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: -1`, "not a number of bytes"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Length: 9999999999999999`, "not a number of bytes"],
    [`POST / HTTP/1.1${HOST}\r\nContent-Type: a\r\nContent-Type: b`, "Content-Type is repeated"],
    [`POST / HTTP/1.1${HOST}\r\nX-Causal-Payload: a\r\nX-Causal-Payload: b`, "is repeated"],
    [`POST / HTTP/1.1${HOST}\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: identity`, "is repeated"],
    ["POST / HTTP/1.0\r\nTransfer-Encoding: chunked", "HTTP/1.0 has no Transfer-Encoding"],
    [`GET / HTTP/1.1${HOST}\r\nHost: b`, "Host is repeated"],
    [`GET / HTTP/1.1${HOST}\r\nAuthorization: a\r\nAuthorization: b`, "is repeated"],
    [`GET / HTTP/1.1${HOST}\r\nX-Quartet-Level: ONE\r\nx-quartet-level: ALL`, "is repeated"],
    ["GET / HTTP/1.1", "Host is missing"],
    ["GET / HTTP/1.1\r\nHost : a", "Name: value"],
    [`GET / HTTP/1.1${HOST}\r\nX: a\r\n b`, "Name: value"],
    [`GET / HTTP/1.1${HOST}\r\n: a`, "Name: value"],
    [`GET / HTTP/1.1${HOST}\r\nnothing`, "Name: value"],
    [`GET / HTTP/1.1${HOST}\r\nX: a\0b`, "control character"],
    [`GET / HTTP/1.1${HOST}\r\nX: a\nY: b`, "control character"],
    [`GET / HTTP/1.1${HOST}\r\nX: a\rY: b`, "control character"],
    [`GET / HTTP/1.1${HOST}\r\nExpect: wonders`, "not supported; allowed: 100-continue"],
    [`GET /a\0b HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET /a b HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET  /a HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET\t/a HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET /a#b HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET /\u00e9 HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET ftp://a/ HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET http:///a HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET http://me@a/ HTTP/1.1${HOST}`, "METHOD /path"],
    ["GET http://a/ HTTP/1.1", "Host is missing"],
    [`CONNECT a:80 HTTP/1.1${HOST}`, "METHOD /path"],
    [`OPTIONS * HTTP/1.1${HOST}`, "METHOD /path"],
    [`GET / HTTP/2.0${HOST}`, "METHOD /path"],
    [`GET / HTTP/1.1 ${HOST}`, "METHOD /path"],
    ["PRI * HTTP/2.0", "METHOD /path"],
    ['{"id":1,"op":"status"}', "METHOD /path"],
    ["", "METHOD /path"],
  ];
  for (const [text, problem] of cases) {
    assertStringIncludes(refusal(text), problem);
    assertEquals(refusal(text).slice(0, 3), "400");
  }
});

Deno.test("The host of an absolute target replaces the Host header", () => {
  const cases: readonly (readonly [string, readonly [string, string, string]])[] = [
    ["http://b:1/v1/a%2Fb?x=y", ["b:1", "/v1/a%2Fb", "x=y"]],
    ["HTTPS://b", ["b", "/", ""]],
    ["http://[::1]:80?x", ["[::1]:80", "/", "x"]],
    ["http://b//c", ["b", "//c", ""]],
    ["//b/c", ["a", "//b/c", ""]],
  ];
  for (const [target, expected] of cases) {
    const head = parseRequestHead(`GET ${target} HTTP/1.1${HOST}`);
    assert(head.ok, target);
    const { headers, path, query } = head.value;
    assertEquals([headers.get("host")!, path, query], expected);
  }
});

Deno.test("Headers that this server does not use may be repeated", () => {
  const twice = ["X-Request-Id", "Sec-WebSocket-Protocol", "Link", "Baggage", "If-None-Match"];
  const head = parseRequestHead(
    `GET / HTTP/1.1${HOST}${twice.map((name) => `\r\n${name}: a\r\n${name}: b`).join("")}`,
  );
  assert(head.ok);
  for (const name of twice) assertEquals(head.value.headers.get(name.toLowerCase()), "a, b");
});

Deno.test("An unknown Transfer-Encoding is 501", () => {
  for (const coding of ["xchunked", "gzip, chunked", "identity"]) {
    assertStringIncludes(
      refusal(`POST / HTTP/1.1${HOST}\r\nTransfer-Encoding: ${coding}`),
      `501 Transfer-Encoding: ${coding}`,
    );
  }
});

Deno.test("A head of blanks is parsed in linear time", () => {
  // Quadratic time would be more than 10^11 steps: minutes, not seconds.
  const blanks = " ".repeat(640_000);
  const beganMs = cpuMs();
  const head = parseRequestHead(`GET / HTTP/1.1${HOST}\r\nX: \t a${blanks}b \t`);
  assert(head.ok);
  assertEquals(head.value.headers.get("x"), `a${blanks}b`);
  assert(cpuMs() - beganMs < 10_000, "the time is not quadratic");
});

Deno.test("HTTP/1.0 clients get no 100 Continue", () => {
  const expects = (version: string): boolean => {
    const head = parseRequestHead(`PUT / HTTP/${version}${HOST}\r\nExpect: 100-Continue`);
    assert(head.ok);
    return head.value.expectsContinue;
  };
  assertEquals([expects("1.1"), expects("1.0")], [true, false]);
});

Deno.test("Too many headers are rejected", () => {
  const fields = (count: number): string => `GET / HTTP/1.1${HOST}${"\r\nX-A: b".repeat(count)}`;
  assertStringIncludes(refusal(fields(100)), "431 the request has 101 headers; at most 100");
});

Deno.test("Random input never causes an exception", () => {
  fc.assert(fc.property(fc.array(fc.string({ unit: "binary" })), (parts) => {
    const head = parseRequestHead(parts.join("\r\n"));
    return head.ok || head.failure.status >= 400;
  }));
});

Deno.test("A query that is kept does not keep the headers in memory", () => {
  const before = heapBytes();
  const queries = Array.from({ length: 1000 }, (_, index) => {
    const text = `PUT /a?value=${"v".repeat(20)}${index} HTTP/1.1\r\nHost: a\r\nCookie: ${ownText(10_000)}`;
    const head = parseRequestHead(byteString(encodeText(text)));
    assert(head.ok);
    return head.value.query;
  });
  const bytes = heapBytes() - before;
  assert(bytes < 2_000_000, `${queries.length} queries take ${bytes} bytes`);
});
