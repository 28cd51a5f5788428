/** The responses of routes in the OpenAPI document: their statuses, descriptions and schemas. @module */
import { ERRORS } from "../../protocol/error_codes.ts";
import { BYTES_BODY, type JsonObject } from "./openapi_fields.ts";

/** The description of each HTTP status. A status with several error codes describes each code. */
const DESCRIPTIONS: Readonly<Record<number, string>> = {
  200: "success",
  201: "success: the coordinator had no value of the key before",
  400:
    "`malformed_request`: the request is invalid, and the message says why. `key_out_of_range`: the keyspace cannot have this key",
  401: "the secret or the token is missing, wrong or revoked; send `Authorization: Bearer SECRET`",
  403: "the request comes from a web page of another site that is not in `http_origins`",
  404:
    "`not_found`: the key does not exist, was deleted or has expired. `unknown_keyspace`: the cluster has no such keyspace",
  408: "the request took too long to arrive",
  409:
    "rejected, nothing was written: the key has too many concurrent versions; write with the `context` of a read to replace them",
  412:
    "rejected, nothing was written: `If-Match` or `If-None-Match` does not hold. `ETag` is the current version, if the key exists",
  413: "the value, the key or the body is too large",
  414: "the URL is too long",
  415: "the body has an unsupported media type, or is compressed",
  431: "the request has too many headers, or the headers are too large",
  500: "an internal error; check the log of the replica",
  501: "the method or the `Transfer-Encoding` is unknown",
  503:
    "rejected; nothing happened, unless `definite` is false. `unavailable`: too few replicas are live for the level, or this replica is not ready or is stopping. `no_leader`: the strong keyspace has no leader; if `Retry-After` is set, a leader is expected soon. `overloaded`: the replica has reached a limit. `clock_skew`: its clock is too far ahead, or it has heard too few clocks to set a TTL",
  504:
    "`timeout`: too few replicas answered in time. A write may have happened, or may still happen, even if a read misses it",
  507:
    "rejected; nothing was written, unless `definite` is false. `disk_full`, `memory_full`: the replica has no room for the value",
};

/** The description of status 404 for operations that do not require the key to exist. */
export const NO_KEYSPACE = { 404: "`unknown_keyspace`: the cluster has no such keyspace" };

/** Statuses of errors that the server sends before passing the request to a route. */
const HEAD_ERRORS: readonly number[] = [408, 414, 431, 501];

/** Statuses of the errors of a write without `If-Match` and `If-None-Match`. */
const WRITE_ERRORS = [...new Set([...Object.values(ERRORS).map(({ status }) => status), 415, ...HEAD_ERRORS])]
  // Over HTTP only a watch can fail with `compacted`, and the event stream handles that error itself.
  .filter((status) => status !== ERRORS.compacted.status).sort((a, b) => a - b);

/** Statuses of all errors of a read. Only a read of a bare value can have a conflict. */
const READ_ERRORS = WRITE_ERRORS.filter((status) => status !== 409);

/** A reference to a schema of the document. */
export function schemaOf(name: string): JsonObject {
  return { $ref: `#/components/schemas/${name}` };
}

/** A JSON body with this schema. */
export function jsonBody(name: string): { readonly content: JsonObject } {
  return { content: { "application/json": { schema: schemaOf(name) } } };
}

/** Descriptions by HTTP status that override the default descriptions for one path. */
export type Reasons = Readonly<Record<number, string>>;

/** Responses by status. `schemas` has the name of the schema for each status. */
export function responsesOf(schemas: Readonly<Record<number, string>>, reasons: Reasons = {}): JsonObject {
  return Object.fromEntries(
    Object.entries(schemas).map(([status, name]) => [status, {
      description: reasons[Number(status)] ?? DESCRIPTIONS[Number(status)],
      ...jsonBody(name),
    }]),
  );
}

/** A text response in one of these media types. */
export function textResponse(description: string, ...types: readonly string[]): JsonObject {
  const content = Object.fromEntries(types.map((type) => [type, { schema: { type: "string" } }]));
  return { 200: { description, content } };
}

/** A success response with the schema `name`, and an error response for each status in `errors`. */
export function responsesWith(name: string, errors: readonly number[], reasons?: Reasons): JsonObject {
  const errorSchemas = errors.map((status) => [status, name.startsWith("Kv") ? kvErrorOf(status) : "Error"]);
  return responsesOf({ 200: name, ...Object.fromEntries(errorSchemas) }, reasons);
}

/**
 * The schema name for an error of `/kv-store`. Errors that the HTTP server sends before routing a request use
 * the standard error format.
 */
function kvErrorOf(status: number): string {
  if (HEAD_ERRORS.includes(status)) return "Error";
  return [400, 413, 500].includes(status) ? "KvErrorOrError" : "KvError";
}

function withTag(responses: JsonObject, description: string): JsonObject {
  const headers = { ETag: { description, schema: { type: "string" } } };
  return { ...responses, 200: { ...(responses[200] as JsonObject), headers } };
}

/** The responses to a read. */
export function readResponses(name: string, reasons?: Reasons): JsonObject {
  return responsesWith(name, READ_ERRORS, reasons);
}

/** The responses to a conditional read. If `hasBytes` is set, the body may also be the raw value. */
export function conditionalReadResponses(
  name: string,
  { hasBytes = false }: { readonly hasBytes?: boolean } = {},
): JsonObject {
  const responses = hasBytes
    ? responsesWith(name, WRITE_ERRORS, { 409: "with `as=raw` or `as=binary`: the key has several values" })
    : readResponses(name);
  const { description, content } = responses[200] as { description: string; content: JsonObject };
  const success = {
    description,
    content: {
      ...content,
      ...(hasBytes &&
        { "application/octet-stream": BYTES_BODY, "text/plain": { schema: { type: "string" } } }),
    },
  };
  return {
    ...withTag(
      { ...responses, 200: success },
      "the version, for `If-None-Match`, and for `If-Match` in strong keyspaces",
    ),
    304: { description: "the key still has the version given in `If-None-Match`" },
  };
}

/** The responses to a change of an expiry time. */
export const EXPIRE_RESPONSES = responsesWith("Receipt", WRITE_ERRORS, {
  404: "the key or the keyspace does not exist",
  409: "rejected, nothing was written: other clients keep writing the key",
});

/** The responses to a write that may have conditions. */
export const WRITE_RESPONSES = withTag(
  responsesWith("Receipt", [...WRITE_ERRORS, 412], NO_KEYSPACE),
  "in strong keyspaces: the version, for `If-Match`",
);

/** The responses to a transaction or an increment. */
export function transactionResponses(
  name: string,
  conflict = "rejected, nothing was written: a value is not an integer, or would become too large",
): JsonObject {
  return responsesWith(name, WRITE_ERRORS, {
    ...NO_KEYSPACE,
    409: conflict,
  });
}
