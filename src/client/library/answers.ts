/** Decodes the answer to a call into the result of a method, or into its error. @module */
import type { Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import { type Receipt, type Reply, type Sibling, valueCountOf } from "../../protocol/reply.ts";
import type { KeyRequest, WireKey } from "../../protocol/request.ts";
import type { Answer } from "./call.ts";
import type { Reading } from "./kv_types.ts";
import { typeNameOf } from "./options.ts";
import { orThrow, QuartetError } from "./quartet_error.ts";

/**
 * Narrows an answer to a full reply. The cast is safe for any call but a get, because only gets are answered with a
 * `Found`.
 */
export function whole(answer: Answer): Result<Reply, Failure> {
  return answer as Result<Reply, Failure>;
}

export function receiptIn(answer: Answer): Receipt {
  return expected("written", answer).receipt;
}

/** The value of a key. Throws `conflict` if it has several. */
export function textOf(key: WireKey, answer: Answer): string | undefined {
  if (isMissing(answer)) return undefined;
  const reply = orThrow(answer);
  if (reply.kind === "found") return reply.value;
  const { value, siblings } = expected("value", answer);
  refuseSiblings(key, siblings);
  return value;
}

/** Throws `conflict` if the siblings have different values. */
export function refuseSiblings(key: WireKey, siblings: readonly Pick<Sibling, "value">[] | undefined): void {
  const error = siblingsError(key, siblings);
  if (error !== undefined) throw error;
}

/** The `conflict` for siblings with different values; undefined for others. */
export function siblingsError(
  key: WireKey,
  siblings: readonly Pick<Sibling, "value">[] | undefined,
): QuartetError | undefined {
  const count = valueCountOf(siblings);
  if (count <= 1) return undefined;
  const message = `key ${JSON.stringify(key)} has ${count} different values as siblings; ` +
    "read them with entry, or merge them with resolve";
  return new QuartetError({ code: "conflict", message });
}

export function readingIn(key: WireKey, answer: Answer): Reading {
  if (isMissing(answer)) return readingOf(key, answer.failure);
  const reply = orThrow(answer);
  if (reply.kind === "found" && reply.value === undefined) return readingOf(key, reply);
  if (reply.kind === "found") return { key, value: reply.value, version: reply.version };
  const { value, siblings, receipt } = expected("value", answer);
  return { ...readingOf(key, receipt), value, ...(siblings && { siblings }) };
}

export function isMissing(result: Answer): result is Extract<typeof result, { ok: false }> {
  return !result.ok && result.failure.code === "not_found";
}

/** The fields of a read result that are also present for a missing key. */
function readingOf(
  key: WireKey,
  { version, context, maybe_stale }: Pick<Failure, "version" | "context" | "maybe_stale">,
): Reading {
  return {
    key,
    ...(version && { version }),
    ...(context !== undefined && { context }),
    ...(maybe_stale && { maybe_stale }),
  };
}

/** Returns a reply of the given kind; throws `QuartetError` for a failure, and for any other kind. */
export function expected<K extends Reply["kind"]>(kind: K, answer: Answer): Extract<Reply, { kind: K }> {
  const reply = orThrow(answer);
  if (reply.kind === kind) return reply as Extract<Reply, { kind: K }>;
  throw new QuartetError({ code: "internal", message: `expected a ${kind} answer, got ${reply.kind}` });
}

/** If a put was refused because its value is not text, adds advice to the error message, such as to use `putJson`. */
export function withValueAdvice(answer: Answer, request: KeyRequest, method: "put" | "update"): Answer {
  if (answer.ok || request.op !== "put" || answer.failure.code !== "malformed_request") return answer;
  const value: unknown = request.value;
  if (!["object", "number", "boolean"].includes(typeof value)) return answer;
  const isBinary = ArrayBuffer.isView(value) || typeNameOf(value).endsWith("ArrayBuffer");
  const forBinary = method === "put" ? "use putBytes for binary data" : "return binary data as base64";
  const advice = isBinary ? forBinary : `use ${method}Json to store a value as JSON`;
  return { ok: false, failure: { ...answer.failure, message: `${answer.failure.message}; ${advice}` } };
}
