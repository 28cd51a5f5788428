/** Encodes the head of an HTTP response. @module */
import type { HttpResponse } from "./exchange.ts";

/** The start of every response, also of one to an HTTP/1.0 request. */
export const STATUS_LINE_PREFIX = "HTTP/1.1 ";

/** Reason phrases, for people who read the response. */
const REASONS: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  409: "Conflict",
  410: "Gone",
  412: "Precondition Failed",
  413: "Content Too Large",
  414: "URI Too Long",
  415: "Unsupported Media Type",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  504: "Gateway Timeout",
  507: "Insufficient Storage",
};

let dateSecond = 0;
let date = "";

/** The value of the `Date` header, formatted at most once a second. */
function dateText(): string {
  const second = Math.floor(Date.now() / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    date = new Date(second * 1000).toUTCString();
  }
  return date;
}

/**
 * A header value may contain only printable ASCII. Why: the low byte of a non-ASCII character could be a line
 * break.
 */
const HEADER_VALUE = /^[\x20-\x7e]*$/;

/**
 * Encodes a response head in ASCII, including the final empty line. Throws `TypeError` if a value in
 * `headers` is not printable ASCII, because such a value could inject header lines.
 */
export function encodeHead(
  { status, type, headers }: HttpResponse,
  /** Undefined if the length is unknown. */
  bodyBytes: number | undefined,
  { connection }: { readonly connection: "close" | "keep-alive" | undefined },
): string {
  // A 304 response omits Content-Type and Content-Length. Why: these headers would describe the client's
  // cached copy (RFC 9110, 15.4.5).
  const length = bodyBytes === undefined ? "" : `Content-Length: ${bodyBytes}\r\n`;
  const content = status === 304 ? "" : `Content-Type: ${type}\r\n${length}`;
  let head = `${STATUS_LINE_PREFIX}${status} ${REASONS[status] ?? "Status"}\r\n${content}` +
    `Date: ${dateText()}\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n`;
  if (headers !== undefined) {
    for (const [name, value] of Object.entries(headers)) {
      if (!HEADER_VALUE.test(value)) {
        throw new TypeError(`the value of the header ${name} is not printable ASCII`);
      }
      head += `${name}: ${value}\r\n`;
    }
  }
  if (connection !== undefined) head += `Connection: ${connection}\r\n`;
  return `${head}\r\n`;
}
