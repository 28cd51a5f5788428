/** Patterns of HTTP requests, some of which are invalid, ambiguous, incomplete, or slow to parse. @module */
import type { Random } from "../../src/base/random.ts";
import { between, draw, drawText, maybe, oneOf, type Pattern, repeat, text } from "./pattern.ts";
import { LARGE_BYTE_KEY, LEVEL, SMALL_BYTE_KEY } from "./wire.ts";
import { nested } from "./mutation.ts";

const VALUE = oneOf("", "x", "né", "😀", '"\\', "a\r\nHTTP/1.1 200 OK", "v".repeat(200));
const TEXT_KEY = text("k", between(0, 63));
const QUERY = oneOf("", text("?level=", LEVEL));
const ITEM = text("/items/", TEXT_KEY, QUERY);
const TEXT_PATH = text("/v1/keyspaces/items/keys/", TEXT_KEY, QUERY);
const BYTE_PATH = text("/v1/keyspaces/main/keys/", SMALL_BYTE_KEY);
const ANY_VALUE = oneOf(VALUE, [VALUE, 1, false, null], { x: { a: 0.5 } }, 1e21);

const FORM = "application/x-www-form-urlencoded";
const FORM_BODY = oneOf("causal_payload=", "val=n%C3%A9&causal_payload=");
const ODD_PATH = oneOf(
  ...["/%2e%2e/healthz", "//healthz", "/v1/keyspaces/items/keys/%2F..%2f", "/items/%00?level=%00"],
  ...["/v1/keyspaces/__proto__/keys/1", "/items/%ED%A0%80", "/items/%c0%af", "/nothing"],
  "/kv-store/constructor?__proto__=1",
);

/** Requests that need no secret. */
export const OPEN = { method: "GET", path: oneOf("/healthz", "/readyz", "/docs", "/openapi.json") };
/** Requests that a replica rejects without the secret, if the cluster has one. */
export const GUARDED = oneOf(
  { method: oneOf("GET", "HEAD"), path: oneOf("/metrics", "/peers", "/peers/healthcheck", "/v1/status") },
  { method: oneOf("GET", "DELETE"), path: oneOf(ITEM, TEXT_PATH, BYTE_PATH) },
  { method: "PUT", path: ITEM, type: "application/json", body: text({ value: ANY_VALUE }) },
  { method: "PUT", path: TEXT_PATH, type: "text/plain", body: VALUE },
  { method: "PUT", path: BYTE_PATH, type: "application/json", body: text({ value: VALUE, level: LEVEL }) },
  { method: oneOf("GET", "PUT"), path: text("/kv-store/", TEXT_KEY), type: FORM, body: FORM_BODY },
  { method: oneOf("GET", "POST", "PUT", "DELETE", "OPTIONS", "ALL", "TRACE"), path: ODD_PATH },
);

/** The `Authorization` header line for the secret; empty if there is no secret. */
export function proofOf(secret: string | undefined): string {
  return secret === undefined ? "" : `Authorization: Bearer ${secret}\r\n`;
}

/** Generates one complete HTTP request. `proof` is an `Authorization` header line, or empty. */
export function drawHttp(random: Random, request: Pattern, proof: string): string {
  const { method, path, type, body = "" } = draw(random, request) as Readonly<Record<string, string>>;
  const fields = text(
    `${method} ${path} HTTP/1.1\r\nHost: `,
    oneOf("localhost", "127.0.0.1:80", "LOCALHOST", "[::1]:8411"),
    `\r\n${proof}${type === undefined ? "" : `Content-Type: ${type}\r\n`}`,
    maybe(100, "X-Quartet-Level: ONE\r\n"),
    maybe(50, text("X-Filler: ", repeat("x", 20_000), "\r\n")),
    maybe(50, "Expect: 100-continue\r\n"),
    maybe(50, "Connection: close\r\n"),
  );
  return drawText(random, fields) + framed(random, body);
}

/**
 * The last headers, and the body, if any. The body has a `Content-Length` or is chunked, and no chunk ends
 * within a character.
 */
function framed(random: Random, body: string): string {
  const size = (part: string): number => new TextEncoder().encode(part).length;
  if (body === "") return "\r\n";
  if (!random.chance(300)) return `Content-Length: ${size(body)}\r\n\r\n${body}`;
  const extension = random.pick(["", ";a=b"]);
  const chunks = Array.from(body, (part) => `${size(part).toString(16)}${extension}\r\n${part}\r\n`);
  const trailer = random.chance(200) ? "X-Trailer: y\r\n" : "";
  return `Transfer-Encoding: chunked\r\n\r\n${chunks.join("")}0\r\n${trailer}\r\n`;
}

export const HEALTH = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n";

/** Headers after which the replica must close the connection. */
const ENDING_HEADERS = [
  `Content-Length: ${HEALTH.length}\r\nTransfer-Encoding: chunked`,
  "Transfer-Encoding: chunked\r\nContent-Length: 0",
  `Content-Length: 0\r\nContent-Length: ${HEALTH.length}`,
  ...[`Content-Length: 0, ${HEALTH.length}`, `Content-Length: +${HEALTH.length}`, "Content-Length: 0x0"],
  ...["Content-Length: 0\n", "Content-Length : 0", "Content-Length: 0\r\n folded", "X: a\nContent-Length: 0"],
  ...["X: a\rContent-Length: 0", "X: a\0", "Transfer-Encoding: identity", "Transfer-Encoding: xchunked"],
  ...["Transfer-Encoding: chunked, identity", "Transfer-Encoding: \x0bchunked"],
  "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked",
];

/**
 * A request after which the replica must close the connection, followed by a second request. An answer to the
 * second request is a violation.
 */
export const SMUGGLED = text(
  oneOf(
    ...ENDING_HEADERS.map((headers) => `POST / HTTP/1.1\r\n${headers}`),
    ...["POST / HTTP/1.0\r\nTransfer-Encoding: chunked", "POST http://me@localhost/ HTTP/1.1"],
    ...["CONNECT localhost:80 HTTP/1.1", "GET / HTTP/1.1 ", "GET /\t HTTP/1.1", "GET / HTTP/2.0", "GET /"],
  ),
  "\r\nHost: localhost\r\n\r\n",
  oneOf("0\r\n\r\n", "", "zz\r\n"),
  HEALTH,
);

/** Requests that would cost a naive parser a lot of time or memory. */
export function costly(proof: string): Pattern {
  const head = (line: string): string => `${line} HTTP/1.1\r\nHost: localhost\r\n${proof}`;
  const put = (body: Pattern): Pattern => (random) => {
    const drawn = drawText(random, body);
    return `${head("PUT /items/deep")}Content-Length: ${drawn.length}\r\n\r\n${drawn}`;
  };
  const chunk = `1;${"e".repeat(500)}\r\na\r\n`;
  return oneOf(
    `${head("GET /peers")}X: a${" \t".repeat(30_000)}b\r\n\r\n`,
    text(head("GET /peers"), oneOf(...[90, 200, 9000].map((count) => "a: b\r\n".repeat(count))), "\r\n"),
    put(text('{"value":', nested('{"0":[', "1", "]}"), "}")),
    put(text('{"value":1,"level":', nested("[", "", "]"), "}")),
    `${head(`GET /items/k?${"level=ONE&".repeat(6000)}`)}\r\n`,
    `${head("PUT /items/k")}Transfer-Encoding: chunked\r\n\r\n${chunk.repeat(200)}0\r\n\r\n`,
  );
}

/** A get of a key with a large value. */
export const largeGet = (proof: string): Pattern =>
  text("GET /v1/keyspaces/main/keys/", LARGE_BYTE_KEY, ` HTTP/1.1\r\nHost: localhost\r\n${proof}\r\n`);

/** A put with an incomplete body. */
export const halfBody = (proof: string): Pattern =>
  text(
    `PUT /items/half HTTP/1.1\r\nHost: localhost\r\n${proof}Content-Length: 1000000\r\n\r\n`,
    oneOf("", repeat("h", 100_000)),
  );
