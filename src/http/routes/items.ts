/**
 * `/items/{key}`: keys whose values are arbitrary JSON. Items are stored in the keyspace `items` or, if that
 * keyspace does not exist, in the keyspace that `/kv-store` uses.
 * @module
 */
import { jsonBody } from "../pages/openapi_responses.ts";
import { readFields } from "../server/fields.ts";
import { answerKey, KEY_RULES, PUT_RULES, replyResponse, routesOfKey } from "./key_request.ts";
import type { Backend, Route } from "./route.ts";
import { encodeJsonValue, jsonOrText } from "./value_forms.ts";

const NAME = "items";

/** The routes of `/items`. */
export function itemRoutes(backend: Backend): Route[] {
  const { keyspaces, httpKeyspace } = backend.config;
  const keyspace = keyspaces.has(NAME) ? NAME : httpKeyspace ?? NAME;
  return routesOfKey({
    path: "/items/{key}",
    noun: "an item",
    schema: "Item",
    put: { requestBody: { required: true, ...jsonBody("PutItem") } },
    answer: async (op, request, { key = "" }) => {
      const fields = readFields(request, op === "put" ? { ...PUT_RULES, body: ["json"] } : KEY_RULES);
      if (!fields.ok) return fields.failure;
      const problem = op === "put" ? encodeJsonValue(fields.value, request) : undefined;
      if (problem !== undefined) return problem;
      return await answerKey(
        backend,
        op,
        { keyspace, key },
        { request, fields: fields.value, respond: (result) => replyResponse(result, jsonOrText) },
      );
    },
  });
}
