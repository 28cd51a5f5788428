/**
 * Parses the head of an HTTP/1 request strictly (RFC 9112). Why: if a proxy and this server read a head
 * differently, a client can smuggle a request past the proxy.
 * @module
 */
import { byteString, encodeText } from "../../base/bytes.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { HTTP_FIELDS_MAX } from "../../protocol/limits.ts";
import { type HttpResponse, malformed } from "./exchange.ts";

/** The head of a valid request. */
export interface RequestHead {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  /** The headers, keyed by lowercase name. The values of a repeated header are joined with commas. */
  readonly headers: ReadonlyMap<string, string>;
  /** Length of the body in bytes, or `chunked`. */
  readonly length: number | "chunked";
  /** Whether the client may wait for `100 Continue` before sending the body. */
  readonly expectsContinue: boolean;
  /** Whether more requests may follow on the connection. */
  readonly keepsAlive: boolean;
  /** Whether the request uses HTTP/1.0: the response must then say whether the connection stays open. */
  readonly isOld: boolean;
}

/** The request line, in printable ASCII. The API checks the method. */
const REQUEST_LINE = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+) ([!"$-~]+) HTTP\/1\.([01])$/;
/** A request target in absolute form, which includes the host. Clients send this form to proxies. */
const ABSOLUTE_FORM = /^https?:\/\/([^/?@]+)([/?].*)?$/i;
const FIELD_NAME = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;
// deno-lint-ignore no-control-regex -- Why: these characters are not allowed.
const NOT_IN_VALUE = /[\x00-\x08\x0a-\x1f\x7f]/;
/** Headers that must not be repeated, because a proxy and this server might use different values. */
const SINGLE = new Set([
  "authorization",
  "content-encoding",
  "content-length",
  "content-range",
  "content-type",
  "expect",
  "host",
  "transfer-encoding",
  "x-causal-payload",
  "x-quartet-context",
  "x-quartet-level",
  "x-quartet-session",
]);

/** Parses a request head without its final empty line. On failure, returns the error response to send. */
export function parseRequestHead(text: string): Result<RequestHead, HttpResponse> {
  const lines = text.split("\r\n");
  const line = REQUEST_LINE.exec(lines[0]!);
  // The target is copied. Why: a value from the query may be stored, and a substring would keep the whole
  // head in memory.
  const target = line === null ? undefined : parseTarget(byteString(encodeText(line[2]!)));
  if (line === null || target === undefined) return refuse(requestLineProblem(lines[0]!));
  if (lines.length - 1 > HTTP_FIELDS_MAX) {
    const count = lines.length - 1;
    return fail(malformed(`the request has ${count} headers; at most ${HTTP_FIELDS_MAX} are allowed`, 431));
  }
  const [, method = "", , minor] = line;
  const headers = new Map<string, string>();
  for (let i = 1; i < lines.length; i++) {
    const problem = addHeader(headers, lines[i]!);
    if (problem !== undefined) return refuse(problem);
  }
  const isOld = minor === "0";
  if (!isOld && !headers.has("host")) return refuse("the header Host is missing");
  // A host in the request target overrides the Host header (RFC 9112, 3.2.2).
  if (target.host !== undefined) headers.set("host", target.host);
  const length = bodyLength(headers, isOld);
  if (!length.ok) return length;
  const expect = headers.get("expect")?.toLowerCase();
  if (expect !== undefined && expect !== "100-continue") {
    return refuse(`Expect: ${expect.slice(0, 40)} is not supported; allowed: 100-continue`);
  }
  const connection = headers.get("connection")?.toLowerCase().split(",").map((word) => word.trim()) ?? [];
  return ok({
    method,
    path: target.path,
    query: target.query,
    headers,
    length: length.value,
    expectsContinue: expect !== undefined && !isOld,
    keepsAlive: isOld ? connection.includes("keep-alive") : !connection.includes("close"),
    isOld,
  });
}

function refuse(message: string): Result<never, HttpResponse> {
  return fail(malformed(message));
}

/** The host, path and query of a target; undefined if the target is invalid. */
function parseTarget(target: string): { host?: string; path: string; query: string } | undefined {
  const absolute = ABSOLUTE_FORM.exec(target);
  if (absolute === null && !target.startsWith("/")) return undefined;
  const [, host, rest = ""] = absolute ?? [target, undefined, target];
  const mark = rest.indexOf("?");
  const path = mark < 0 ? rest : rest.slice(0, mark);
  const query = mark < 0 ? "" : rest.slice(mark + 1);
  return { host, path: path === "" ? "/" : path, query };
}

function requestLineProblem(line: string): string {
  const shown = JSON.stringify(line.slice(0, 60));
  return `the request begins with ${shown}; allowed: METHOD /path HTTP/1.1, in printable ASCII with percent-escapes`;
}

/**
 * Adds one header line. Returns an error message if the line is invalid, or repeats a header that must not be
 * repeated.
 */
function addHeader(headers: Map<string, string>, line: string): string | undefined {
  const colon = line.indexOf(":");
  const name = line.slice(0, Math.max(0, colon));
  // Folded headers, which are obsolete, are rejected too: their second line begins with a space or tab.
  if (!FIELD_NAME.test(name)) {
    return `a header line begins with ${JSON.stringify(line.slice(0, 40))}; allowed: Name: value`;
  }
  const value = withoutBlanks(line, colon + 1);
  if (NOT_IN_VALUE.test(value)) return `the header ${name} has a control character`;
  const key = name.toLowerCase();
  const held = headers.get(key);
  if (held !== undefined && SINGLE.has(key)) return `the header ${name} is repeated; send it once`;
  headers.set(key, held === undefined ? value : `${held}, ${value}`);
  return undefined;
}

/**
 * The rest of a line without the spaces and tabs around it. Uses no regular expression. Why: `[ \t]+$` can
 * take quadratic time.
 */
function withoutBlanks(line: string, begin: number): string {
  const isBlank = (at: number): boolean => line[at] === " " || line[at] === "\t";
  let end = line.length;
  while (begin < end && isBlank(begin)) begin++;
  while (end > begin && isBlank(end - 1)) end--;
  return line.slice(begin, end);
}

/**
 * The length of the body. Ambiguous lengths are rejected. Why: request smuggling uses them (RFC 9112, 6.3).
 */
function bodyLength(
  headers: ReadonlyMap<string, string>,
  isOld: boolean,
): Result<number | "chunked", HttpResponse> {
  const coding = headers.get("transfer-encoding");
  const length = headers.get("content-length");
  if (coding !== undefined) {
    if (length !== undefined) {
      return refuse("Content-Length and Transfer-Encoding exclude each other; send one of them");
    }
    if (isOld) return refuse("HTTP/1.0 has no Transfer-Encoding; send Content-Length");
    if (coding.toLowerCase() === "chunked") return ok("chunked");
    return fail(
      malformed(`Transfer-Encoding: ${coding.slice(0, 40)} is not supported; allowed: chunked`, 501),
    );
  }
  if (length === undefined) return ok(0);
  return /^[0-9]{1,15}$/.test(length)
    ? ok(Number(length))
    : refuse(`Content-Length: ${length.slice(0, 40)} is not a number of bytes`);
}
