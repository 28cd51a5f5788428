/**
 * `/v1/keyspaces/{keyspace}/keys/{key}`: the keys of all keyspaces, with the fields of the wire protocol.
 * @module
 */
import { changeExpiry } from "../../client/expire.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import { wrongField } from "../../protocol/fields.ts";
import { parseStrictRequest } from "../../transport/codec/strict_request.ts";
import { parseTtl } from "../../transport/codec/ttl.ts";
import { AS, BYTES_BODY, LEVEL, parametersOf, SESSION, TTL, TTL_MS } from "../pages/openapi_fields.ts";
import { EXPIRE_RESPONSES, jsonBody } from "../pages/openapi_responses.ts";
import { errorResponse, type HttpRequest, malformed } from "../server/exchange.ts";
import { readFields } from "../server/fields.ts";
import { conditionProblem } from "./condition.ts";
import {
  answerKey,
  integerOf,
  KEY_RULES,
  type KeyOp,
  PUT_RULES,
  replyResponse,
  routesOfKey,
} from "./key_request.ts";
import type { Backend, Route } from "./route.ts";
import { binaryReply, encodeJsonValue, jsonReply, nonTextFailure, rawReply } from "./value_forms.ts";

/** The value formats (`as`), each with the body types that a put accepts and its response function. */
const FORMS = {
  text: { body: ["json", "text", "bytes"], respond: replyResponse },
  json: { body: ["json"], respond: jsonReply },
  binary: { body: ["bytes"], respond: binaryReply },
  raw: { body: ["text"], respond: rawReply },
} as const;

const BYTES = "application/octet-stream";

const NEW_TTL = {
  ...TTL,
  description: "the new time to live, such as `60s` or `7d`, or `never`; `ttl_ms` may be sent in its place",
  isRequired: true,
  schema: { type: "string" },
} as const;

/** The routes for the keys of all keyspaces. */
export function keyRoutes(backend: Backend): Route[] {
  return [...valueRoutes(backend), expireRoute(backend)];
}

function expireRoute({ ask }: Backend): Route {
  const fields = [NEW_TTL, TTL_MS, LEVEL, SESSION];
  return {
    method: "POST",
    path: "/v1/keyspaces/{keyspace}/keys/{key}/expire",
    described: {
      summary: "Change or remove the expiry time of a key",
      description: "This is one atomic step, and needs a strong keyspace.",
      // Leave out `ttl_ms`, because OpenAPI cannot require one of two parameters.
      parameters: parametersOf(NEW_TTL, LEVEL, SESSION),
      responses: EXPIRE_RESPONSES,
    },
    answer: async (request, { keyspace = "", key = "" }) => {
      const problem = conditionProblem(request, "is allowed only with PUT and DELETE; leave it out");
      if (problem !== undefined) return problem;
      const read = readFields(request, { fields, body: ["json"] });
      if (!read.ok) return read.failure;
      const { ttl: text, ttl_ms, ...rest } = Object.fromEntries(read.value);
      if (text === undefined && ttl_ms === undefined) {
        return malformed('"ttl" is missing; send ?ttl=60s, for example, or ?ttl=never');
      }
      const isNever = text === "never" && ttl_ms === undefined;
      const ttl = parseTtl(isNever ? {} : { ttl: text, ttl_ms: integerOf(ttl_ms) });
      if (!ttl.ok) return errorResponse(ttl.failure);
      const get = parseStrictRequest({ ...rest, op: "get", keyspace, key });
      if (!get.ok) return errorResponse(get.failure);
      const { level, session } = get.value as KeyRequest;
      return replyResponse(
        await changeExpiry(ask, { keyspace, key, ttlMs: ttl.value, level, session }),
      );
    },
  };
}

function valueRoutes(backend: Backend): Route[] {
  return routesOfKey({
    path: "/v1/keyspaces/{keyspace}/keys/{key}",
    noun: "a key",
    schema: "Value",
    form: AS,
    put: {
      description: "The body is a JSON object with `value`, or the value itself as text or bytes.",
      requestBody: {
        required: true,
        content: {
          ...jsonBody("Put").content,
          "text/plain": { schema: { type: "string" } },
          [BYTES]: BYTES_BODY,
        },
      },
    },
    answer: async (op, request, { keyspace = "", key = "" }) => {
      const named = new URLSearchParams(request.query).get("as");
      const as = named ?? (isForBytes(op, request) ? "binary" : "text");
      if (!isForm(as)) return errorResponse(wrongField("as", as, Object.keys(FORMS).join(", ")));
      const { body, respond } = FORMS[as];
      const rules = op === "put" ? { ...PUT_RULES, body } : KEY_RULES;
      // With `as=binary` and `as=raw` the body is the value, so a `value` field is not allowed.
      const known = rules.fields.filter(({ name }) => body[0] === "json" || name !== "value");
      const fields = readFields(request, { ...rules, fields: [...known, AS] });
      if (!fields.ok) return fields.failure;
      if (fields.value.delete("as") && named === null) {
        return malformed('"as" is in the body; send it in the query, as in ?as=json');
      }
      const problem = op === "put" && as === "json" ? encodeJsonValue(fields.value, request) : undefined;
      if (problem !== undefined) return problem;
      const failure = nonTextFailure(fields.value.get("value"));
      if (failure !== undefined) return errorResponse(failure);
      return await answerKey(backend, op, { keyspace, key }, { request, fields: fields.value, respond });
    },
  });
}

function isForm(as: string): as is keyof typeof FORMS {
  return Object.hasOwn(FORMS, as);
}

/**
 * Whether `Content-Type` (for a put) or `Accept` selects a binary value. False if the header also lists other
 * media types. Why: clients that accept any response send such a list, and expect JSON.
 */
function isForBytes(op: KeyOp, { headers }: HttpRequest): boolean {
  const type = headers.get(op === "put" ? "content-type" : "accept") ?? "";
  return type.split(";")[0]!.trim().toLowerCase() === BYTES && !type.includes(",");
}
