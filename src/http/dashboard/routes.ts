/**
 * Serves the dashboard at `/`, and the dashboard's endpoints: the status of all members, the copies of keys,
 * and fault injection.
 * @module
 */
import type { FaultRequest } from "../../protocol/request.ts";
import { wrongField } from "../../protocol/fields.ts";
import { PAGE_COUNT_MAX } from "../../protocol/limits.ts";
import { isPageCount } from "../../transport/codec/page.ts";
import { parseStrictRequest } from "../../transport/codec/strict_request.ts";
import { MECHANISMS, show } from "../../view/mechanisms.ts";
import { PAGE_FIELDS, parametersOf } from "../pages/openapi_fields.ts";
import {
  jsonBody,
  NO_KEYSPACE,
  readResponses,
  responsesOf,
  responsesWith,
  textResponse,
} from "../pages/openapi_responses.ts";
import { booleanOf, integerOf, replyResponse } from "../routes/key_request.ts";
import type { Backend, Route } from "../routes/route.ts";
import {
  errorResponse,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  malformed,
} from "../server/exchange.ts";
import { readFields } from "../server/fields.ts";
import { ClusterView } from "./cluster_view.ts";
import { copiesOfKey, copiesPage, livePage, MEMBER_MS, VALUE_CHARS_LISTED } from "./compare_copies.ts";
import { dashboardPage } from "./page.ts";

const COMPARISON_MS = 10_000;

const SHOW_FIELDS = [
  { name: "mechanism", schema: { type: "string", enum: MECHANISMS, default: "ring" } },
  {
    name: "keyspace",
    description: "for ring, clocks, merkle and raft; default: `default_keyspace`",
    schema: { type: "string" },
  },
  { name: "key", description: "required for clocks", schema: { type: "string" } },
];

const COPIES_FIELDS = [
  ...PAGE_FIELDS.filter(({ name }) => ["prefix", "after", "limit"].includes(name)),
  {
    name: "deleted",
    description: "`false` leaves out the keys of which no member has a value; a page may then be short",
    schema: { type: "boolean", default: true },
  },
];
const COPIES_LIMIT_DEFAULT = 20;

/** The fields of a request that injects a fault. */
const FAULT_RULES = { fields: [{ name: "fault" }, { name: "for_ms" }], body: ["json"] } as const;

/** The routes of the dashboard. */
export function dashboardRoutes(backend: Backend): Route[] {
  const view = new ClusterView(backend, () => performance.now());
  // Build the page on demand, because each token has routes of its own, which never serve it.
  let page: HttpResponse | undefined;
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
      answer: () => page ??= dashboardPage({ isPrivate: backend.portSecret !== undefined }),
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
      path: "/v1/keyspaces/{keyspace}/copies",
      described: {
        summary: "List keys with their versions on every member, one page at a time",
        description:
          `Repairs nothing, includes deleted keys, and truncates values to ${VALUE_CHARS_LISTED} characters. ` +
          `While \`more\` is true, pass \`last\` as \`after\`. The default \`limit\` is ${COPIES_LIMIT_DEFAULT}.`,
        parameters: parametersOf(...COPIES_FIELDS),
        responses: readResponses("CopiesPage", NO_KEYSPACE),
      },
      answer: (request, { keyspace = "" }) => listCopies(backend, keyspace, request),
    },
    {
      method: "GET",
      path: "/v1/keyspaces/{keyspace}/copies/{key}",
      described: {
        summary: "Show the versions of a key on every member",
        parameters: parametersOf(),
        responses: readResponses("Copies", NO_KEYSPACE),
      },
      answer: async (_request, { keyspace = "", key = "" }) => {
        const copies = await copiesOfKey(backend, keyspace, key);
        return copies.ok
          ? jsonResponse(200, { keyspace, ...copies.value, now_ms: backend.status().wall_ms })
          : errorResponse(copies.failure);
      },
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
        description: "Needs `faults = true` in the cluster file or, without one, `QUARTET_FAULTS=true`. " +
          "`/manual/faults` explains faults.",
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

async function listCopies(backend: Backend, keyspace: string, request: HttpRequest): Promise<HttpResponse> {
  const fields = readFields(request, { fields: COPIES_FIELDS, body: [] });
  if (!fields.ok) return fields.failure;
  const given = Object.fromEntries(fields.value) as Record<string, string | undefined>;
  const limit = integerOf(given.limit ?? COPIES_LIMIT_DEFAULT);
  if (!isPageCount(limit)) {
    return errorResponse(wrongField("limit", given.limit, `an integer from 1 to ${PAGE_COUNT_MAX}`));
  }
  const deleted = booleanOf(given.deleted ?? true);
  if (typeof deleted !== "boolean") return errorResponse(wrongField("deleted", deleted, "true, false"));
  const page = await (deleted ? copiesPage : livePage)(backend, {
    keyspace,
    prefix: given.prefix ?? "",
    after: given.after || undefined,
    limit,
  });
  return page.ok
    ? jsonResponse(200, { keyspace, ...page.value, now_ms: backend.status().wall_ms })
    : errorResponse(page.failure);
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
