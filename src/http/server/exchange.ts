/** HTTP requests and responses as plain values. @module */
import type { Result } from "../../base/failure.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Request } from "../../protocol/request.ts";
import type { TraceStep } from "../../protocol/trace.ts";
import type { JsonParts } from "../../transport/codec/shared_json.ts";
import { stepText } from "../../view/steps.ts";

/** A complete request. */
export interface HttpRequest {
  /** The method, such as `GET`. */
  readonly method: string;
  /** The path. Percent-escapes are not decoded, and `.` and `..` are not resolved. */
  readonly path: string;
  /** The query without its `?`, not decoded; empty if there is none. */
  readonly query: string;
  /** The headers, keyed by lowercase name. */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: Uint8Array;
  /** Absent if the request has not come over a socket. */
  readonly from?: Sender;
  /** Aborted when the client has closed its side of the connection, or with `STOPPING` when the server stops. */
  readonly gone?: AbortSignal;
  /** For a route whose response may be large. Absent if the request has not come over a socket. */
  readonly reservation?: Reservation;
}

/** Sends a request to the replica. */
export type Ask = (request: Request) => Promise<Result<Reply, Failure>>;

/** The memory that is reserved for one response; see `response_memory.ts`. */
export interface Reservation {
  /** See `ResponseMemory.read`. By default, the answer is expected to be like the connection's last ones. */
  read(ask: Ask, request: Request, expectedChars?: number): ReturnType<Ask>;
  /** Raises the reservation to `bytes`, if that is possible without waiting. */
  tryRaise(bytes: number): boolean;
  /** Waits until the reservation is raised to `bytes`. It is released instead if the connection closes. */
  raise(bytes: number): Promise<"reserved" | "released">;
}

/** The other side of a connection. */
export interface Sender {
  readonly host: string;
  readonly isSecure: boolean;
}

/** What is known of a request before its body arrives. */
export type HttpHead = Pick<HttpRequest, "path" | "headers" | "from">;

/** A response. */
export interface HttpResponse {
  readonly status: number;
  /** The media type of the body. */
  readonly type: string;
  readonly body: string;
  /** A binary body. If set, `body` is empty. */
  readonly bytes?: Uint8Array | undefined;
  /** Additional headers. Their names are sent unchanged. */
  readonly headers?: Readonly<Record<string, string>>;
  /** A streamed body. The connection closes after the last part. */
  readonly stream?: HttpStream;
  /** Set if the request has written nothing, although its method allows that. It may then be run again. */
  readonly isReadOnly?: boolean;
  /** Set if the replica has withheld values of this length. The response is not sent, and the request runs again. */
  readonly withheldChars?: number;
}

/** A response body that is streamed in parts. */
export interface HttpStream {
  /** Yields the parts of the body, of which some may have shared values. Stops early if the signal is aborted. */
  parts(signal: AbortSignal): AsyncIterable<string | JsonParts>;
  /** The last part to send when the server ends the stream. `slow` means that the client stopped reading. */
  last(reason: "slow" | "stopping"): string;
}

const JSON_TYPE = "application/json";

/** Wraps `ask` for a read. Requires: a failure with `withheld_chars` is answered with its `errorResponse`. */
export function askToRead(ask: Ask, { reservation }: HttpRequest, expectedChars?: number): Ask {
  return reservation === undefined ? ask : (request) => reservation.read(ask, request, expectedChars);
}

/** Whether a read must run again when there is memory for its values. */
export function isWithheld(
  result: Result<unknown, Failure>,
): result is { readonly ok: false; readonly failure: Failure & { readonly withheld_chars: number } } {
  return !result.ok && result.failure.withheld_chars !== undefined;
}

/** A JSON response. */
export function jsonResponse(status: number, body: unknown): HttpResponse {
  return { status, type: JSON_TYPE, body: JSON.stringify(body) };
}

/** A JSON response from text that is already JSON. */
export function jsonTextResponse(status: number, body: string): HttpResponse {
  return { status, type: JSON_TYPE, body };
}

/** A response with further headers. */
export function withHeaders(response: HttpResponse, headers: HttpResponse["headers"]): HttpResponse {
  return headers === undefined ? response : { ...response, headers: { ...response.headers, ...headers } };
}

/** Converts a failure to the JSON error object, which always includes `definite`. */
export function errorBody(failure: Failure): Omit<Failure, "definite"> & { readonly definite: boolean } {
  const { code, message, definite: _, ...details } = failure;
  return { code, message, definite: isDefinite(failure), ...withStepTexts(details) };
}

/** Adds a human-readable `text` to each step of a trace. */
export function withStepTexts<T extends { readonly trace?: readonly TraceStep[] }>(traced: T): T {
  return traced.trace
    ? { ...traced, trace: traced.trace.map((step) => ({ ...step, text: stepText(step) })) }
    : traced;
}

/** Converts a failure to a response. `status` overrides the default HTTP status of the error code. */
export function errorResponse(failure: Failure, status: number = ERRORS[failure.code].status): HttpResponse {
  const { code, live, required, withheld_chars: withheldChars } = failure;
  const response = jsonResponse(status, { error: errorBody(failure) });
  if (withheldChars !== undefined) return { ...response, withheldChars };
  // Send `Retry-After` if a majority is alive, because an election then usually takes only a moment.
  const isElecting = code === "no_leader" && (live ?? 0) >= (required ?? 1);
  return isElecting ? { ...response, headers: { "Retry-After": "1" } } : response;
}

/** The response to an invalid request. */
export function malformed(message: string, status = 400): HttpResponse {
  return errorResponse({ code: "malformed_request", message }, status);
}
