/**
 * `/v1/keyspaces/{keyspace}/keys/{key}`: the keys of all keyspaces, with the fields of the wire protocol.
 * @module
 */
import { wrongField } from "../../transport/codec/fields.ts";
import { AS } from "../pages/openapi_fields.ts";
import { jsonBody } from "../pages/openapi_responses.ts";
import { errorResponse, type HttpRequest, malformed } from "../server/exchange.ts";
import { readFields } from "../server/fields.ts";
import { answerKey, KEY_RULES, type KeyOp, PUT_RULES, replyResponse, routesOfKey } from "./key_request.ts";
import type { Backend, Route } from "./route.ts";
import { binaryReply, encodeJsonValue, jsonReply } from "./value_forms.ts";

/** The value formats (`as`), each with the body types that a put accepts and its response function. */
const FORMS = {
  text: { body: ["json", "text", "bytes"], respond: replyResponse },
  json: { body: ["json"], respond: jsonReply },
  binary: { body: ["bytes"], respond: binaryReply },
} as const;

const BYTES = "application/octet-stream";

/** The routes for the keys of all keyspaces. */
export function keyRoutes(backend: Backend): Route[] {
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
          [BYTES]: {},
        },
      },
    },
    answer: async (op, request, { keyspace = "", key = "" }) => {
      const named = new URLSearchParams(request.query).get("as");
      const as = named ?? (isForBytes(op, request) ? "binary" : "text");
      if (!isForm(as)) return errorResponse(wrongField("as", as, Object.keys(FORMS).join(", ")));
      const { body, respond } = FORMS[as];
      const rules = op === "put" ? { ...PUT_RULES, body } : KEY_RULES;
      // With `as=binary` the body is the value, so a `value` field is not allowed.
      const known = rules.fields.filter(({ name }) => as !== "binary" || name !== "value");
      const fields = readFields(request, { ...rules, fields: [...known, AS] });
      if (!fields.ok) return fields.failure;
      if (fields.value.delete("as") && named === null) {
        return malformed('"as" is in the body; send it in the query, as in ?as=json');
      }
      const problem = op === "put" && as === "json" ? encodeJsonValue(fields.value, request) : undefined;
      if (problem !== undefined) return problem;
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
