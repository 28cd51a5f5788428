/** Injects faults into replicas, and ends them. */
import { at, setText } from "./elements.js";
import { ask } from "./requests.js";

const SLOW_MS = 200;

/** Setting a fault again with this duration ends it almost at once. */
const END_MS = 1;

/** The faults that a replica reports. */
function faultsOf({ status, faults }) {
  return status?.faults ?? faults ?? [];
}

/** Whether the link from `source` to `target` is cut. */
export function isCut(source, target) {
  return healRequests(source, target.id, ["to"]).length + healRequests(target, source.id, ["from"]).length >
    0;
}

function setFault(id, fault, forMs) {
  return [id, { fault, for_ms: Math.max(END_MS, Math.round(forMs)) }];
}

/** The requests that cut a link on both sides, so that it stays cut if one of the replicas restarts. */
function cutRequests(source, target, forMs) {
  return [
    setFault(source.id, { kind: "cut", peers: [target.id], way: "to" }, forMs),
    setFault(target.id, { kind: "cut", peers: [source.id], way: "from" }, forMs),
  ];
}

const OPPOSITE = { to: "from", from: "to" };

/**
 * The requests that end the cut between a replica and a peer in these directions. Cuts to other peers, and in
 * the other direction, keep their end time.
 */
function healRequests(replica, peer, ways) {
  const faults = faultsOf(replica).filter(({ kind, peers, way }) =>
    kind === "cut" && peers.includes(peer) && (way === "both" || ways.includes(way))
  );
  return faults.flatMap(({ kind, peers, way, left_ms }) => {
    const others = peers.filter((id) => id !== peer);
    const requests = [setFault(replica.id, { kind, peers, way }, END_MS)];
    if (others.length > 0) requests.push(setFault(replica.id, { kind, peers: others, way }, left_ms));
    if (way === "both" && ways.length === 1) {
      requests.push(setFault(replica.id, { kind, peers: [peer], way: OPPOSITE[ways[0]] }, left_ms));
    }
    return requests;
  });
}

/** Sends the requests of each replica in order, and shows the result. */
async function send(requests, done) {
  const byReplica = Map.groupBy(requests, ([id]) => id);
  const failures = await Promise.all(
    [...byReplica].map(async ([id, ofReplica]) => {
      for (const [, body] of ofReplica) {
        const target = `/v1/replicas/${encodeURIComponent(id)}/faults`;
        const { isOk, json } = await ask(body === undefined ? "DELETE" : "PUT", target, body);
        if (!isOk) return `${id}: ${json.error.message}`;
      }
    }),
  );
  setText(at("fault_result"), failures.find((text) => text !== undefined) ?? done);
}

function duration() {
  const select = at("fault_time");
  return { forMs: Number(select.value), text: select.selectedOptions[0].textContent };
}

/** Cuts the link from `source` to `target`, or heals it if it is cut. */
export function toggleLink(source, target) {
  const link = `the link from ${source.id} to ${target.id}`;
  if (isCut(source, target)) {
    const requests = [
      ...healRequests(source, target.id, ["to"]),
      ...healRequests(target, source.id, ["from"]),
    ];
    return send(requests, `healed ${link}`);
  }
  const { forMs, text } = duration();
  return send(cutRequests(source, target, forMs), `cut ${link} for ${text}`);
}

/** The same for both directions. */
export function toggleBothWays(a, b) {
  const link = `the link between ${a.id} and ${b.id}`;
  const heals = [...healRequests(a, b.id, ["to", "from"]), ...healRequests(b, a.id, ["to", "from"])];
  if (heals.length > 0) return send(heals, `healed ${link}`);
  const { forMs, text } = duration();
  const cuts = [[a, b], [b, a]].map(([on, { id }]) =>
    setFault(on.id, { kind: "cut", peers: [id], way: "both" }, forMs)
  );
  return send(cuts, `cut ${link} for ${text}`);
}

/** Actions on one replica, by the text of their button. */
export const ACTIONS = {
  pause: (replica) => {
    const { forMs, text } = duration();
    return send([setFault(replica.id, { kind: "pause" }, forMs)], `paused ${replica.id} for ${text}`);
  },
  "slow down": (replica) => {
    const { forMs, text } = duration();
    const fault = { kind: "delay", delay_ms: SLOW_MS };
    const done = `delayed each message to and from ${replica.id} by ${SLOW_MS} ms for ${text}`;
    return send([setFault(replica.id, fault, forMs)], done);
  },
  isolate: (replica, replicas) => {
    const { forMs, text } = duration();
    const others = replicas.map(({ id }) => id).filter((id) => id !== replica.id);
    const requests = [
      setFault(replica.id, { kind: "cut", peers: others, way: "both" }, forMs),
      ...others.map((id) => setFault(id, { kind: "cut", peers: [replica.id], way: "both" }, forMs)),
    ];
    return send(requests, `cut ${replica.id} from all others for ${text}`);
  },
  heal: (replica, replicas) => {
    const others = replicas.filter(({ id }) => id !== replica.id);
    const links = others.flatMap((other) => healRequests(other, replica.id, ["to", "from"]));
    return send([[replica.id, undefined], ...links], `healed ${replica.id}`);
  },
};

/** Ends all faults of the replicas that are up or paused. */
export function healAll(replicas) {
  const down = replicas.filter(({ status, faults }) => status === undefined && faults === undefined);
  const up = replicas.filter((replica) => !down.includes(replica));
  return send(up.map(({ id }) => [id, undefined]), "healed all replicas that answer");
}
