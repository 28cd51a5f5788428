/**
 * `/kv-store/{key}`: a small causally consistent store in one keyspace, at level ONE, or LINEARIZABLE if the
 * keyspace is strong. Its causal payload is a session token: "" starts a session, and each successful
 * response contains the next token.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import type { Failure } from "../../protocol/failure.ts";
import { TOKEN_CHARS_MAX } from "../../protocol/limits.ts";
import type { Receipt } from "../../protocol/reply.ts";
import { parseSession } from "../../protocol/tokens.ts";
import { parseStrictRequest } from "../../transport/codec/strict_request.ts";
import { bodySchema, CAUSAL_PAYLOAD, type JsonObject, parametersOf, VAL } from "../pages/openapi_fields.ts";
import { readResponses, responsesOf, responsesWith } from "../pages/openapi_responses.ts";
import {
  askToRead,
  errorResponse,
  type HttpRequest,
  type HttpResponse,
  isWithheld,
  jsonResponse,
} from "../server/exchange.ts";
import { type FieldRules, readFields } from "../server/fields.ts";
import { conditionProblem, needsStrong } from "./condition.ts";
import { CHANGE_REASONS, changeView, UPDATE_PATH } from "./members.ts";
import type { Backend, Route } from "./route.ts";

const PATH = "/kv-store/{key}";

/** Keys that are not allowed, because their paths are API endpoints and a GET could not read their values. */
const RESERVED_KEYS: ReadonlySet<string> = new Set(["get_node_details", "get_all_replicas"]);

const RULES: FieldRules = {
  fields: [VAL, CAUSAL_PAYLOAD],
  body: ["json", "form"],
};

const PUT_SCHEMA = {
  ...bodySchema({ val: VAL.schema }, CAUSAL_PAYLOAD),
  examples: [{ val: "", causal_payload: "" }],
};

const VIEW_RULES: FieldRules = { fields: [{ name: "type" }, { name: "ip_port" }], body: ["json", "form"] };

const NO_STORE = { 404: "the cluster has no keyspace for `/kv-store`" };

interface KvFields {
  readonly val: unknown;
  readonly session: string;
}

/** The routes of `/kv-store`, which serve the keyspace that `httpKeyspace` names. */
export function kvStoreRoutes(backend: Backend): Route[] {
  const { ask, config, selfId } = backend;
  const keyspace = config.httpKeyspace;
  const memberIds = replicaIdsOf({ config });
  const isStrong = config.keyspaces.get(keyspace ?? "")?.mode === "strong";
  const level = isStrong ? "LINEARIZABLE" : "ONE";
  const why = isStrong
    ? "is not supported at this path; leave it out"
    : needsStrong(keyspace ?? "", "leave it out");
  const answer = async (op: "get" | "put", request: HttpRequest, key: string): Promise<HttpResponse> => {
    if (keyspace === undefined) return noKeyspace(config);
    if (RESERVED_KEYS.has(key)) {
      return kvProblem(`"${key}" is a path of this API and cannot be a key; choose another key`);
    }
    const condition = conditionProblem(request, why);
    if (condition !== undefined) return kvError(condition);
    const fields = kvFields(request);
    if (!fields.ok) return fields.failure;
    const { val, session } = fields.value;
    const put = op === "put" ? { value: val } : {};
    const parsed = parseStrictRequest({ op, keyspace, key, level, session, ...put });
    if (!parsed.ok) return failureResponse(parsed.failure);
    const result = await (op === "get" ? askToRead(ask, request) : ask)(parsed.value);
    if (isWithheld(result)) return errorResponse(result.failure);
    if (!result.ok) return failureResponse(result.failure);
    const reply = result.value;
    if (reply.kind !== "written" && reply.kind !== "value") {
      return jsonResponse(500, { result: "error", msg: reply.kind });
    }
    const value = reply.kind === "value" ? reply.value : val as string;
    return jsonResponse(
      reply.kind === "written" && reply.receipt.created ? 201 : 200,
      success(value, session, reply.receipt),
    );
  };
  return [
    {
      method: "GET",
      path: "/kv-store/get_node_details",
      described: {
        summary: "Show whether this replica stores keys, or only forwards requests",
        responses: responsesWith("KvNodeDetails", [404], NO_STORE),
      },
      answer: () =>
        keyspace === undefined
          ? noKeyspace(config)
          : jsonResponse(200, { result: "success", replica: memberIds.includes(selfId) ? "Yes" : "No" }),
    },
    {
      method: "GET",
      path: "/kv-store/get_all_replicas",
      described: {
        summary: "List the HTTP addresses of the replicas that store keys",
        responses: responsesWith("KvReplicas", [404], NO_STORE),
      },
      answer: () => {
        if (keyspace === undefined) return noKeyspace(config);
        const replicas = config.members.filter(({ id }) => memberIds.includes(id))
          .flatMap(({ http }) => http === undefined ? [] : [placeText(http)]);
        return jsonResponse(200, { result: "success", replicas });
      },
    },
    {
      method: "GET",
      path: PATH,
      described: {
        summary: `Read a key at level ${level}`,
        parameters: parametersOf(CAUSAL_PAYLOAD),
        requestBody: { required: false, content: contentOf(bodySchema({}, CAUSAL_PAYLOAD)) },
        responses: readResponses("KvSuccess", {
          404: `the key does not exist, was deleted or has expired; or ${NO_STORE[404]}`,
        }),
      },
      answer: (request, { key = "" }) => answer("get", request, key),
    },
    {
      method: "PUT",
      path: PATH,
      described: {
        summary: `Write a key at level ${level}`,
        description: "`val` may be in the query instead of the body. " +
          "In clusters that were started without a cluster file, `/kv-store/update_view?type=add` or " +
          "`type=remove` adds or removes the member at `ip_port`.",
        parameters: parametersOf(CAUSAL_PAYLOAD),
        requestBody: { required: true, content: contentOf(PUT_SCHEMA) },
        responses: {
          ...readResponses("KvWritten", {
            404: `${NO_STORE[404]}; or no member has the address \`ip_port\``,
          }),
          ...responsesOf(
            { 201: "KvSuccess", 409: "KvError" },
            { 409: `\`update_view\`: ${CHANGE_REASONS[409]}` },
          ),
        },
      },
      answer: (request, { key = "" }) =>
        changesMembers(request) ? updateView(backend, request) : answer("put", request, key),
    },
  ];
}

/** Whether a PUT changes the members. Without `type`, a PUT to `UPDATE_PATH` writes the key `update_view`. */
function changesMembers({ path, query }: HttpRequest): boolean {
  return path === UPDATE_PATH && new URLSearchParams(query).has("type");
}

/** Adds a member, or removes one. */
async function updateView(backend: Backend, request: HttpRequest): Promise<HttpResponse> {
  const fields = readFields(request, VIEW_RULES);
  if (!fields.ok) return kvError(fields.failure);
  const type = fields.value.get("type");
  const address = fields.value.get("ip_port");
  if (type !== "add" && type !== "remove") return kvProblem('"type" is unknown; allowed: add, remove');
  if (typeof address !== "string") {
    return kvProblem('"ip_port" is missing or not text; send the address of a server');
  }
  const changed = await changeView(backend, type, address);
  if (!changed.ok) return failureResponse(changed.failure);
  return jsonResponse(200, {
    result: "success",
    msg: "success",
    node_id: changed.value.changed,
    number_of_nodes: changed.value.aliveCount,
    warning: changed.value.warning,
  });
}

/** The body of a request, as JSON or as a form. */
function contentOf(schema: JsonObject): JsonObject {
  return { "application/json": { schema }, "application/x-www-form-urlencoded": { schema } };
}

/**
 * The replicas that store the keys of `/kv-store`: those in the keyspace's setting `on`, or all members if it is
 * absent. If the keyspace's partitioner is `all`, only the first `replication` of them store keys.
 */
function replicaIdsOf({ config }: Pick<Backend, "config">): string[] {
  const keyspace = config.keyspaces.get(config.httpKeyspace ?? "");
  if (keyspace === undefined) return [];
  const ids = keyspace.on ?? config.members.map(({ id }) => id);
  return ids.slice(0, keyspace.partitioner === "all" ? keyspace.replication : ids.length);
}

/**
 * The body of a successful response. `node_id` is the coordinator, which may differ from the replica that
 * received the request.
 */
function success(value: string, session: string, receipt: Receipt): Record<string, unknown> {
  const { version, coordinator } = receipt;
  return {
    result: "success",
    value,
    node_id: coordinator,
    causal_payload: receipt.session ?? session,
    timestamp: version?.wall_ms ?? 0,
    maybe_stale: receipt.maybe_stale,
  };
}

function kvFields(request: HttpRequest): Result<KvFields, HttpResponse> {
  const fields = readFields(request, RULES);
  if (!fields.ok) return fail(kvError(fields.failure));
  const session = fields.value.get("causal_payload") ?? "";
  const val = fields.value.get("val");
  if (typeof session !== "string") {
    return fail(kvProblem('"causal_payload" is not text; send the payload of the last response'));
  }
  // The token is validated here. Why: the replica's own error would mention a field `session`, which
  // `/kv-store` does not have.
  if (session.length > TOKEN_CHARS_MAX || parseSession(session) === undefined) {
    return fail(
      kvProblem(
        '"causal_payload" is invalid; send the payload of the last response, or "" in the first request',
      ),
    );
  }
  if (request.method === "PUT" && typeof val !== "string") {
    return fail(kvProblem('"val" is missing or not text; send the value as text'));
  }
  return ok({ val, session });
}

function failureResponse(failure: Failure): HttpResponse {
  const { code, message, maybe_stale } = failure;
  return jsonResponse(ERRORS[code].status, { result: "error", msg: message, maybe_stale });
}

function kvProblem(msg: string, status = 400): HttpResponse {
  return jsonResponse(status, { result: "error", msg });
}

/** An error response of the API in the format of `/kv-store`. */
export function kvError({ body, ...response }: HttpResponse): HttpResponse {
  const { error } = JSON.parse(body) as { readonly error: Failure };
  return { ...response, body: JSON.stringify({ result: "error", msg: error.message }) };
}

function noKeyspace({ keyspaces }: ClusterConfig): HttpResponse {
  const hint = keyspaces.has("items")
    ? '"items" has siblings = true, and clients of this path cannot resolve siblings; set http_keyspace to another keyspace'
    : "declare [keyspace.items], or set http_keyspace";
  return kvProblem(`this cluster has no keyspace for /kv-store; ${hint}`, 404);
}
