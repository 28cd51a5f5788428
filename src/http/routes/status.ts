/** The routes for health, readiness, members and metrics. @module */
import { placeText } from "../../config/cluster.ts";
import type { Status } from "../../protocol/status.ts";
import { hasUsableCopy } from "../../view/groups.ts";
import { metricsPage } from "../pages/metrics.ts";
import { responsesOf, responsesWith, textResponse } from "../pages/openapi_responses.ts";
import { type HttpResponse, jsonResponse } from "../server/exchange.ts";
import { replyResponse } from "./key_request.ts";
import type { Backend, Route } from "./route.ts";

/** A member in `/peers`. */
interface Peer {
  readonly id: string;
  readonly address: string;
  readonly http?: string;
  readonly alive: boolean;
}

const NOT_READY = "the replica is starting, or was rejected because another process uses its id";

/** The routes for health, members and metrics. */
export function statusRoutes(backend: Backend): Route[] {
  const { ask, status } = backend;
  return [
    {
      method: "GET",
      path: "/v1/status",
      described: {
        summary: "Show the status of this replica and its peers",
        responses: responsesWith("Status", [503], {
          503: "the replica does not serve requests; the message says why",
        }),
      },
      answer: async () => {
        const result = await ask({ op: "status" });
        return result.ok && result.value.kind === "status"
          ? jsonResponse(200, result.value.status)
          : replyResponse(result);
      },
    },
    {
      method: "GET",
      path: "/v1/clock",
      described: {
        summary: "Read the clock from which the `deadline_stamp` of a write is computed",
        responses: responsesOf({ 200: "Clock" }),
      },
      answer: () => {
        const { clock_stamp, stamps_ahead_ms } = status();
        return jsonResponse(200, { clock_stamp, stamps_ahead_ms });
      },
    },
    {
      method: "GET",
      path: "/healthz",
      isOpen: true,
      described: { summary: "Check that the process is up", responses: responsesOf({ 200: "Health" }) },
      answer: () => jsonResponse(200, { status: "up" }),
    },
    {
      method: "GET",
      path: "/readyz",
      isOpen: true,
      described: {
        summary: "Check that the replica serves requests and its data is complete",
        responses: responsesOf(
          { 200: "Readiness", 503: "Readiness" },
          { 503: "the replica does not serve requests, or may lack data; `reason` says which" },
        ),
      },
      answer: () => readiness(backend),
    },
    {
      method: "GET",
      path: "/readyz/majority",
      isOpen: true,
      described: {
        summary: "Check that the replica is ready, and has not lost the others",
        responses: responsesOf(
          { 200: "Readiness", 503: "Readiness" },
          { 503: "the replica is not ready, or forms no majority with the members that it reaches" },
        ),
      },
      answer: () => readiness(backend, majorityProblem),
    },
    {
      method: "GET",
      path: "/readyz/reachable",
      isOpen: true,
      described: {
        summary: "Check that the replica is ready, and that the others have found it since its start",
        responses: responsesOf(
          { 200: "Readiness", 503: "Readiness" },
          {
            503: "the replica is not ready, reaches no majority, or has not been dialled by every live peer",
          },
        ),
      },
      answer: () => readiness(backend, (own) => dialProblem(own, backend) ?? majorityProblem(own)),
    },
    {
      method: "GET",
      path: "/peers",
      described: {
        summary: "List all members and their liveness",
        responses: responsesOf({ 200: "Peers" }),
      },
      answer: () => jsonResponse(200, { peers: peersOf(backend) }),
    },
    {
      method: "GET",
      path: "/peers/healthcheck",
      described: {
        summary: "Check that all members are alive",
        responses: responsesOf(
          { 200: "PeersHealth", 503: "PeersHealth" },
          { 503: "at least one member is down; `dead` lists their ids" },
        ),
      },
      answer: () => {
        const peers = peersOf(backend);
        const alive = peers.filter((peer) => peer.alive).map(({ id }) => id);
        const dead = peers.filter((peer) => !peer.alive).map(({ id }) => id);
        const healthy = dead.length === 0;
        const reason = healthy ? undefined : startingReason(backend);
        return jsonResponse(healthy ? 200 : 503, { healthy, alive, dead, reason });
      },
    },
    {
      method: "GET",
      path: "/metrics",
      described: {
        summary: "Show metrics for Prometheus",
        responses: textResponse("text format 0.0.4", "text/plain"),
      },
      answer: () => ({
        status: 200,
        type: "text/plain; version=0.0.4; charset=utf-8",
        body: metricsPage(status(), backend.metrics()),
      }),
    },
  ];
}

/** Says that the replica is still starting, if so. Peers that it has not dialled yet count as down, but may be up. */
function startingReason({ status, isDialling }: Backend): string | undefined {
  if (!status().ready) return NOT_READY;
  return isDialling?.() ? "the replica is starting" : undefined;
}

function readiness(backend: Backend, peerProblem?: (own: Status) => string | undefined): HttpResponse {
  const notReady = (reason: string): HttpResponse => jsonResponse(503, { ready: false, reason });
  if (backend.isStopping?.()) return notReady("the replica is stopping");
  const own = backend.status();
  if (!own.ready) return notReady(NOT_READY);
  const problem = peerProblem?.(own);
  if (problem !== undefined) return notReady(startingReason(backend) ?? problem);
  if (own.recovering) {
    return notReady(
      "the replica may lack data that other replicas have; its answers do not count towards any level yet",
    );
  }
  if (own.groups?.some((group) => group.voter && !hasUsableCopy({ group }))) {
    return notReady("the replica has no copy of a strong keyspace until it has received a snapshot");
  }
  return jsonResponse(200, { ready: true, disk_full: own.disk_full || undefined });
}

function majorityProblem({ peers }: Status): string | undefined {
  const reached = 1 + peers.filter(({ alive }) => alive).length;
  return 2 * reached > 1 + peers.length ? undefined : "the replica reaches no majority of the members";
}

/**
 * Says why this replica is not ready, unless every live peer has connected to it. A peer sends its requests over the
 * connection that it opens, and will need this replica when a rolling restart stops another member. One connection
 * since startup is enough. Otherwise a peer that can no longer resolve host names, and so cannot reconnect, would make
 * all the other replicas unready.
 */
function dialProblem({ peers }: Status, { wasDialledBy }: Backend): string | undefined {
  if (peers.every(({ id, alive }) => !alive || wasDialledBy(id))) return undefined;
  return "a live peer has not connected to this replica yet; it may still have an old address";
}

function peersOf({ config, selfId, status }: Backend): Peer[] {
  const alive = new Set([selfId, ...status().peers.filter((peer) => peer.alive).map(({ id }) => id)]);
  return config.members.map(({ id, host, port, http }) => ({
    id,
    address: placeText({ host, port }),
    http: http && placeText(http),
    alive: alive.has(id),
  }));
}
