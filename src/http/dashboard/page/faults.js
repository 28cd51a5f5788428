/** Injects faults into replicas, and ends them. */
/** @import { Fault } from "../../../protocol/fault.ts" */
/** @import { MemberView } from "../cluster_view.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { button, readable, select } from "./controls.js";
import { Outcomes } from "./outcomes.js";
import { ask } from "./requests.js";
import { state, update } from "./state.js";

/** @typedef {{ id: string, body?: { fault: Fault, for_ms: number } }} FaultRequest Without a body it heals. */

const DURATIONS = new Map([[10_000, "for 10 s"], [60_000, "for 1 min"], [300_000, "for 5 min"]]);
const SLOW_MS = 200;

/** There is no request that ends a single fault, so the page sets the fault again with this short duration. */
const END_MS = 1;

const faultOutcomes = new Outcomes(1);

/**
 * The last request for each replica.
 * @type {Map<string, Promise<unknown>>}
 */
const lastSent = new Map();

/** @type {(id: string, fault: Fault, forMs?: number) => FaultRequest} */
function setFault(id, fault, forMs = state.faultMs) {
  return { id, body: { fault, for_ms: Math.max(END_MS, Math.round(forMs)) } };
}

/**
 * The requests that end the cut between a replica and a peer in one direction or both. Cuts to other peers, and
 * in the other direction, keep their end time.
 * @type {(replica: MemberView, peer: string, healed: "to" | "from" | "both") => FaultRequest[]}
 */
function healRequests({ id, status, faults = [] }, peer, healed) {
  return (status?.faults ?? faults).flatMap((fault) => {
    if (fault.kind !== "cut" || !fault.peers.includes(peer)) return [];
    const { kind, peers, way, left_ms } = fault;
    if (way !== healed && way !== "both" && healed !== "both") return [];
    const others = peers.filter((other) => other !== peer);
    const requests = [setFault(id, { kind, peers, way }, END_MS)];
    if (others.length > 0) requests.push(setFault(id, { kind, peers: others, way }, left_ms));
    if (way === "both" && healed !== "both") {
      requests.push(setFault(id, { kind, peers: [peer], way: healed === "to" ? "from" : "to" }, left_ms));
    }
    return requests;
  });
}

/**
 * Sends a request after the earlier ones for its replica, so that a heal never overtakes its fault. Resolves to the
 * text of its failure.
 * @type {(request: FaultRequest) => Promise<string | undefined>}
 */
function sendInTurn({ id, body }) {
  const target = `/v1/replicas/${encodeURIComponent(id)}/faults`;
  const sent = Promise.resolve(lastSent.get(id)).then(async () => {
    const { error } = await ask(body === undefined ? "DELETE" : "PUT", target, { body });
    return error && `${id}: ${error.message}`;
  });
  lastSent.set(id, sent);
  return sent;
}

/**
 * Sends the requests of an action on a replica or a link, and shows its outcome.
 * @type {(subject: string, title: string, requests: FaultRequest[]) => Promise<void>}
 */
async function send(subject, title, requests) {
  const show = faultOutcomes.begin({ subject, title: readable(title) });
  const failure = (await Promise.all(requests.map(sendInTurn))).find((text) => text !== undefined);
  show(failure === undefined ? { text: "ok", look: "good" } : { text: readable(failure), look: "bad" });
}

/** @type {typeof send} */
const inject = (subject, title, requests) =>
  send(subject, `${title} ${DURATIONS.get(state.faultMs)}`, requests);

/** @type {(source: MemberView, target: MemberView) => boolean} */
export const isCut = (source, target) =>
  healRequests(source, target.id, "to").length + healRequests(target, source.id, "from").length > 0;

/**
 * Cuts the link from `a` to `b` or in both directions, or heals it if it is cut. It is cut on both replicas, so
 * that it stays cut if one of them restarts.
 * @type {(a: MemberView, b: MemberView, way: "to" | "both") => Promise<void>}
 */
export function toggleLink(a, b, way) {
  const back = way === "to" ? "from" : way;
  const link = way === "to" ? `the link from ${a.id} to ${b.id}` : `the link between ${a.id} and ${b.id}`;
  const heals = [...healRequests(a, b.id, way), ...healRequests(b, a.id, back)];
  if (heals.length > 0) return send(link, `Heal ${link}`, heals);
  return inject(link, `Cut ${link}`, [
    setFault(a.id, { kind: "cut", peers: [b.id], way }),
    setFault(b.id, { kind: "cut", peers: [a.id], way: back }),
  ]);
}

/** @param {import("../cluster_view.ts").ClusterState} view */
export function faultControls({ replicas, asked }) {
  const id = state.replica;
  const others = replicas.filter((other) => other.id !== id);
  const isolate = () =>
    inject(id, `Isolate ${id}`, [
      setFault(id, { kind: "cut", peers: others.map((other) => other.id), way: "both" }),
      ...others.map((other) => setFault(other.id, { kind: "cut", peers: [id], way: "both" })),
    ]);
  const slow = () =>
    inject(id, `Delay each message of ${id} by ${SLOW_MS} ms`, [
      setFault(id, { kind: "delay", delay_ms: SLOW_MS }),
    ]);
  const answering = replicas.filter(({ status, faults }) => status ?? faults).map(({ id }) => ({ id }));
  // End the cuts of Isolate even if the page does not show them, because its view may be older than that click.
  const reconnects = answering.filter((other) => other.id !== id)
    .map((other) => setFault(other.id, { kind: "cut", peers: [id], way: "both" }, END_MS));
  const heal = () =>
    send(id, `Heal ${id}`, [
      { id },
      ...reconnects,
      ...others.flatMap((other) => healRequests(other, id, "both")),
    ]);
  const durations = [...DURATIONS].map(([ms, text]) => [String(ms), text]);
  return h(
    "section.faults",
    {},
    h(
      "div.row.bar",
      {},
      h("b", {}, readable(id)),
      button("Isolate", isolate, { disabled: others.length === 0 }),
      button("Pause", () => inject(id, `Pause ${id}`, [setFault(id, { kind: "pause" })]), {
        disabled: id === asked,
        title: id === asked &&
          readable(`This page comes from ${id}. To pause it, use the page of another replica.`),
      }),
      button("Slow", slow),
      select(
        "Duration of new faults",
        String(state.faultMs),
        durations,
        (ms) => update({ faultMs: Number(ms) }),
      ),
    ),
    h(
      "div.row",
      {},
      button(`Heal ${readable(id)}`, heal),
      button("Heal all", () => send("", "Heal all replicas that answer", answering)),
    ),
    faultOutcomes.list(),
    h("p.note", {}, "Click a link to cut it, or a replica to choose it."),
  );
}
