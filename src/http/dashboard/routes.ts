/**
 * Serves the dashboard at `/`, and the dashboard's endpoints: the status of all members, the copies of a key,
 * and fault injection.
 * @module
 */
import { keyspacesOf } from "../../placement/keyspace.ts";
import type { FaultRequest } from "../../protocol/request.ts";
import { wrongField } from "../../protocol/fields.ts";
import { parseStrictRequest } from "../../transport/codec/strict_request.ts";
import { MECHANISMS, show } from "../../view/mechanisms.ts";
import { parametersOf } from "../pages/openapi_fields.ts";
import {
  jsonBody,
  NO_KEYSPACE,
  readResponses,
  responsesOf,
  responsesWith,
  textResponse,
} from "../pages/openapi_responses.ts";
import { replyResponse } from "../routes/key_request.ts";
import type { Backend, Route } from "../routes/route.ts";
import {
  errorBody,
  errorResponse,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  malformed,
} from "../server/exchange.ts";
import { readFields } from "../server/fields.ts";
import { ClusterView } from "./cluster_view.ts";
import { DASHBOARD_PAGE } from "./page.ts";

/** Timeout for the answer of another member. */
const MEMBER_MS = 1000;
const COMPARISON_MS = 10_000;

const SHOW_FIELDS = [
  { name: "mechanism", schema: { type: "string", enum: MECHANISMS, default: "ring" } },
  {
    name: "keyspace",
    description: "for ring, clocks and merkle; default: `default_keyspace`",
    schema: { type: "string" },
  },
  { name: "key", description: "for clocks", schema: { type: "string" } },
];

/** Error codes that mean the request is invalid or not allowed. Such an error from any member is returned. */
const REQUEST_ERRORS: ReadonlySet<string> = new Set([
  "malformed_request",
  "key_out_of_range",
  "unknown_keyspace",
  "too_large",
  "forbidden",
]);

/** The fields of a request that injects a fault. */
const FAULT_RULES = { fields: [{ name: "fault" }, { name: "for_ms" }], body: ["json"] } as const;

/** The routes of the dashboard. */
export function dashboardRoutes(backend: Backend): Route[] {
  const view = new ClusterView(backend, () => performance.now());
  const faultErrors = responsesWith("Faults", [400, 404, 413, 415, 503, 504], {
    400: "the request is invalid, or the configuration does not allow faults",
    404: "the cluster has no such replica",
    503: "the replica cannot be reached, or has too many active faults",
    504: "the replica did not answer in time; its faults may have changed",
  });
  return [
    {
      method: "GET",
      path: "/",
      isOpen: true,
      onlyFor: "text/html",
      described: {
        summary: "Show the dashboard of the cluster, if `Accept` includes `text/html`",
        responses: {
          ...textResponse("the page", "text/html"),
          ...responsesOf({ 404: "Error" }, { 404: "`Accept` does not include `text/html`" }),
        },
      },
      answer: () => DASHBOARD_PAGE,
    },
    {
      method: "GET",
      path: "/v1/cluster",
      described: {
        summary: "Show the status of all members",
        description: "The replica asks every member. Requests within 0.9 s get the same response.",
        responses: responsesOf({ 200: "Cluster" }),
      },
      answer: () => view.answer(),
    },
    {
      method: "GET",
      path: "/v1/keyspaces/{keyspace}/copies/{key}",
      described: {
        summary: "Show the versions of a key on every member",
        parameters: parametersOf(),
        responses: readResponses("Copies", NO_KEYSPACE),
      },
      answer: (_request, { keyspace = "", key = "" }) => copiesOf(backend, keyspace, key),
    },
    {
      method: "GET",
      path: "/v1/show",
      described: {
        summary: "Show a mechanism of the cluster as tables of text, like `client show`",
        parameters: parametersOf(...SHOW_FIELDS),
        responses: readResponses("Tables", NO_KEYSPACE),
      },
      answer: (request) => shown(backend, request),
    },
    {
      method: "PUT",
      path: "/v1/replicas/{replica}/faults",
      described: {
        summary: "Inject a fault into a replica, for a limited time",
        description: "Needs `faults = true` in `cluster.toml`. `/manual/faults` explains faults.",
        requestBody: { required: true, ...jsonBody("SetFault") },
        responses: faultErrors,
      },
      answer: async (request, { replica = "" }) => {
        const fields = readFields(request, FAULT_RULES);
        if (!fields.ok) return fields.failure;
        const parsed = parseStrictRequest({
          op: "fault",
          action: "set",
          ...Object.fromEntries(fields.value),
        });
        if (!parsed.ok) return errorResponse(parsed.failure);
        return await answerFault(backend, replica, parsed.value as FaultRequest);
      },
    },
    {
      method: "DELETE",
      path: "/v1/replicas/{replica}/faults",
      described: { summary: "End all faults of a replica", responses: faultErrors },
      answer: (_request, { replica = "" }) => answerFault(backend, replica, { op: "fault", action: "heal" }),
    },
  ];
}

async function shown({ config, askMember }: Backend, request: HttpRequest): Promise<HttpResponse> {
  const fields = readFields(request, { fields: SHOW_FIELDS, body: [] });
  if (!fields.ok) return fields.failure;
  const { mechanism: given = "ring", keyspace, key } = Object.fromEntries(fields.value) as Record<
    string,
    string
  >;
  const mechanism = MECHANISMS.find((each) => each === given);
  if (mechanism === undefined) return errorResponse(wrongField("mechanism", given, MECHANISMS.join(", ")));
  const tables = await show(mechanism, {
    config,
    keyspace,
    key,
    ask: (id, asked) => askMember(id, asked, asked.op === "repair" ? COMPARISON_MS : MEMBER_MS),
  });
  return tables.ok ? jsonResponse(200, { tables: tables.value }) : errorResponse(tables.failure);
}

/** Asks every member for its versions of a key. */
async function copiesOf(backend: Backend, keyspace: string, key: string): Promise<HttpResponse> {
  const { config, askMember } = backend;
  const answers = await Promise.all(config.members.map(async ({ id }) => ({
    id,
    result: await askMember(id, { op: "inspect", keyspace, keys: [key] }, MEMBER_MS),
  })));
  const rejected = answers.find(({ result }) => !result.ok && REQUEST_ERRORS.has(result.failure.code));
  if (rejected !== undefined) return replyResponse(rejected.result);
  const placed = keyspacesOf(config).get(keyspace);
  const parsed = placed?.parseKey(key);
  const replicas = placed !== undefined && parsed?.ok ? placed.replicasOf(parsed.value) : [];
  return jsonResponse(200, {
    keyspace,
    key: placed !== undefined && parsed?.ok ? placed.wireKey(parsed.value) : key,
    copies: answers.map(({ id, result }) => ({
      id,
      is_replica: replicas.includes(id),
      versions: result.ok && result.value.kind === "held"
        ? result.value.entries[0]?.versions ?? []
        : undefined,
      error: result.ok ? undefined : errorBody(result.failure),
    })),
  });
}

async function answerFault(
  { config, askMember }: Backend,
  replica: string,
  request: FaultRequest,
): Promise<HttpResponse> {
  const ids = config.members.map(({ id }) => id);
  if (!ids.includes(replica)) {
    const name = JSON.stringify(replica.slice(0, 80));
    return malformed(`${name} is not a replica of this cluster; known: ${ids.join(", ")}`, 404);
  }
  const result = await askMember(replica, request, MEMBER_MS);
  if (!result.ok || result.value.kind !== "faults") return replyResponse(result);
  return jsonResponse(200, { replica, faults: result.value.faults });
}
