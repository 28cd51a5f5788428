/**
 * Conditional requests with `If-Match`, `If-None-Match` and `ETag`. The ETag of a key is its version, and a
 * read may send the version that the client already has.
 *
 * Conditional writes are allowed only in strong keyspaces. Why: other keyspaces do not check the current
 * version before a write, so the write could replace a version that the client has not seen.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Expectation } from "../../protocol/request.ts";
import { type HttpRequest, type HttpResponse, malformed } from "../server/exchange.ts";

const CONDITIONS = { "if-match": "If-Match", "if-none-match": "If-None-Match" } as const;

/** Maximum number of characters of a header or a name that an error message shows. */
const SHOWN_CHARS = 64;

/**
 * Returns an error if the request has a conditional header, except for `If-None-Match` on a GET. The error
 * message is the header name followed by `why`.
 */
export function conditionProblem(
  { method, headers }: Pick<HttpRequest, "method" | "headers">,
  why: string,
): HttpResponse | undefined {
  for (const [name, shown] of Object.entries(CONDITIONS)) {
    const isHarmless = method === "GET" && name === "if-none-match";
    if (headers.has(name) && !isHarmless) return malformed(`${shown} ${why}`);
  }
  return undefined;
}

/** Explains that a keyspace does not support conditional writes, and suggests an alternative. */
export function needsStrong(
  keyspace: string,
  hint = "leave it out, or send X-Quartet-Context to replace known versions",
): string {
  return `is only for writes to strong keyspaces, and "${
    keyspace.slice(0, SHOWN_CHARS)
  }" is not strong; ${hint}`;
}

/** The condition of a write to a strong keyspace; empty if the request has none. */
export function readCondition(
  { headers }: Pick<HttpRequest, "headers">,
): Result<{ expect?: Expectation }, HttpResponse> {
  const match = headers.get("if-match")?.trim();
  const none = headers.get("if-none-match")?.trim();
  if (match !== undefined && none !== undefined) {
    return fail(malformed("If-Match and If-None-Match cannot be combined; send one of them"));
  }
  if (none !== undefined) {
    if (none === "*") return ok({ expect: { absent: true } });
    return fail(malformed(`If-None-Match is ${shownOf(none)}; allowed: * for a key that does not exist`));
  }
  if (match === undefined) return ok({});
  // Accept a weak ETag too, because a proxy that compresses a response weakens the tag: nginx turns "5" into W/"5". The
  // ETag of a key in an eventual keyspace is still refused, because it has the form W/"STAMP-WRITER".
  const version = Number(/^(?:W\/)?"(\d{1,16})"$/.exec(match)?.[1] ?? NaN);
  if (Number.isSafeInteger(version)) return ok({ expect: { version } });
  return fail(malformed(`If-Match is ${shownOf(match)}; allowed: one ETag of a key in a strong keyspace`));
}

/**
 * Adds the key's current version, if known, as the ETag of the response to a write in a strong keyspace. A
 * failed condition gets status 412.
 */
export function withWriteTag(
  response: HttpResponse,
  result: Result<Reply, Failure>,
  { hasCondition }: { readonly hasCondition: boolean },
): HttpResponse {
  const isConflict = !result.ok && result.failure.code === "conflict";
  const status = isConflict && hasCondition ? 412 : response.status;
  const stamp = stampAfterWrite(result);
  const tag: Record<string, string> = stamp === undefined ? {} : { ETag: `"${stamp}"` };
  return { ...response, status, headers: { ...response.headers, ...tag } };
}

/** The stamp of the version that a write has stored, or of the version with which it was in conflict. */
function stampAfterWrite(result: Result<Reply, Failure>): number | undefined {
  if (result.ok) return "receipt" in result.value ? result.value.receipt.version?.stamp : undefined;
  return result.failure.code === "conflict" ? result.failure.version?.stamp : undefined;
}

/**
 * Adds the value's version as the ETag of the response to a read, unless the key has siblings (concurrent versions).
 * The status becomes 304 if the read found a value and `If-None-Match` contains that ETag or `*`.
 *
 * Only strong keyspaces support conditional writes. In other keyspaces the ETag is weak, which tells clients not to
 * use it in `If-Match` (RFC 9110, 13.1.1).
 */
export function withReadTag(
  { headers }: Pick<HttpRequest, "headers">,
  response: HttpResponse,
  result: Result<Reply, Failure>,
  { isStrong }: { readonly isStrong: boolean },
): HttpResponse {
  if (!result.ok || result.value.kind !== "value" || response.status !== 200) return response;
  const { receipt: { version, maybe_stale }, siblings } = result.value;
  // A key with several concurrent versions has no ETag.
  let tag: string | undefined;
  if (version !== undefined && siblings === undefined) {
    tag = isStrong ? `"${version.stamp}"` : `W/"${version.stamp}-${version.origin}"`;
  }
  const tagged = tag === undefined ? response : { ...response, headers: { ...response.headers, ETag: tag } };
  const known = (headers.get("if-none-match") ?? "").split(",").map((each) =>
    each.trim().replace(/^W\//, "")
  );
  const isTagKnown = tag !== undefined && known.includes(tag.replace(/^W\//, ""));
  const isKnown = known.includes("*") || isTagKnown;
  // A value that may be stale gets no 304. Why: a 304 could not report that the value may be stale.
  return isKnown && !maybe_stale ? { ...tagged, status: 304, body: "", bytes: undefined } : tagged;
}

function shownOf(value: string): string {
  return value.slice(0, SHOWN_CHARS);
}
