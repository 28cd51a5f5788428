/** Server-sent events (HTML standard, 9.2): the parts of an event stream that the server itself needs. @module */
import { encodeText } from "../../base/bytes.ts";
import type { SharedJson } from "../../transport/codec/shared_json.ts";
import type { HttpRequest, HttpResponse } from "./exchange.ts";

/** The head of an event stream. Without `X-Accel-Buffering`, nginx holds events back until its buffer is full. */
export const EVENT_STREAM = {
  status: 200,
  // Without the charset, Python's `requests` decodes the events as Latin-1.
  type: "text/event-stream; charset=utf-8",
  headers: { "X-Accel-Buffering": "no" },
} as const;

/** Makes an `EventSource` wait for a second before it connects again. */
export const RETRY_LINE = "retry: 1000\n";

/** The statuses of temporary failures, such as a full disk or an election. */
const TEMPORARY: ReadonlySet<number> = new Set([503, 504, 507]);

const WATCH_PATH = /^\/v1\/keyspaces\/[^/]+\/watch$/;

/** Escapes the characters in JSON at which Python's `splitlines` and Java's `Scanner` would end the line. */
export function oneLine(json: string): string {
  return json.replace(
    /[\u0085\u2028\u2029]/g,
    (end) => `\\u${end.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

const SHARED_BYTES = new WeakMap<SharedJson, Uint8Array>();

/** A shared value as it appears in an event. All streams get the same array. */
export function sharedBytes(shared: SharedJson): Uint8Array {
  return SHARED_BYTES.getOrInsertComputed(shared, ({ json }) => encodeText(oneLine(json)));
}

/** The last event of a stream. `error` is the JSON body of an error response. */
export function endEvent(error: string): string {
  return `event: end\ndata: ${oneLine(error)}\n\n`;
}

/**
 * Converts a temporary failure to a stream with only an `end` event, if the request is from an `EventSource`.
 * An `EventSource` connects again when a stream ends, but gives up for good after any status other than 200.
 */
export function forEventSource(
  response: HttpResponse,
  { method, path = "", headers }: Partial<Pick<HttpRequest, "method" | "path" | "headers">>,
): HttpResponse {
  if (!TEMPORARY.has(response.status) || method !== "GET" || !WATCH_PATH.test(path)) return response;
  if (!headers?.get("accept")?.toLowerCase().includes("text/event-stream")) return response;
  // Send the client's last event id back, because by the standard an event without an id would clear its cursor.
  const id = headers.get("last-event-id");
  const idLine = id === undefined ? "" : `id: ${id}\n`;
  return { ...EVENT_STREAM, body: `${RETRY_LINE}${idLine}${endEvent(response.body)}` };
}
