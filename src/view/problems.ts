/** Everything that is wrong in the statuses of a cluster, with the facts by which `causes.ts` groups it. @module */
import { listed } from "../base/counted.ts";
import { buildText } from "../base/quartet_version.ts";
import type { PeerStatus, Status } from "../protocol/status.ts";
import { brokenLinks, differingFields } from "./disagreement.ts";
import { splitGroups } from "./groups.ts";
import { cuts, HEAL_ADVICE, type Injected, slows } from "./injected.ts";
import type { Link } from "./links.ts";
import { bytesText, clockLeadMs } from "./machines.ts";
import type { Problem } from "./problem_text.ts";
import { forksAmong, straysAmong } from "./remedies.ts";

/** A replica warns of a clock that differs by this much. */
const CLOCK_WARNING_MS = 1000;

/** The time after its start in which a replica connects to its peers. */
const CONNECTING_MS = 3000;

/** The warnings whose text ends with a semicolon and a remedy. */
const WITH_REMEDY = ["slow_peer", "slow_disk", "slow_replica", "clock", "clock_ahead", "failing_requests"];

export function problemsIn(
  asked: readonly string[],
  statuses: readonly Status[],
  injected: readonly Injected[],
): Problem[] {
  const silent = statuses.length === 0 ? [] : asked.filter((id) => !statuses.some((each) => each.id === id));
  return [
    ...contradictions(statuses),
    ...unservedLevels(statuses),
    ...silent.map((id) => ({
      kind: "down",
      replicas: [id],
      text: `${id} does not answer`,
      remedy: "start, resume or restart it; after a lost disk or machine, see quartet help troubleshooting",
      fault: injected.find(({ fault, replicas }) => fault.kind === "pause" && replicas.includes(id)),
    })),
    ...cutLinks(statuses, injected),
    ...statuses.flatMap((status) => ownProblems(status, injected)),
    ...differingFields(statuses),
    ...brokenLinks(statuses, injected),
    ...mixedVersions(statuses),
  ].map((problem: Problem) => ({
    ...problem,
    links: problem.links?.map((link) => withStart(link, statuses)),
  }));
}

function withStart(link: Link, statuses: readonly Status[]): Link {
  const downMs = link.peer?.changed_ms_ago ?? -Infinity;
  const isStarting = ({ id, uptime_ms }: Status): boolean =>
    (id === link.from || id === link.to) && uptime_ms < CONNECTING_MS && downMs >= uptime_ms;
  return { ...link, starting: statuses.find(isStarting)?.id };
}

function contradictions(statuses: readonly Status[]): Problem[] {
  const remedy = "start it with --rebuild";
  // Before the first change, `differingFields` says how the files differ.
  const strays = statuses.some(({ identity }) => identity !== undefined) ? straysAmong(statuses) : [];
  return [
    ...Array.from(splitGroups(statuses), ([keyspace, sides]) => ({
      kind: "split",
      replicas: sides.flat(),
      text: `${keyspace} has separate groups on ${
        sides.map((ids) => ids.join(" ")).join(" and on ")
      }, which may contradict each other`,
      remedy: "start the replicas of the wrong one with --rebuild",
    })),
    ...forksAmong(statuses).map(({ id, configuration }) => ({
      kind: "fork",
      replicas: [id],
      text: `${id} has another configuration ${
        configuration!.number
      } than the others, because their directories are from different times`,
      remedy,
    })),
    ...strays.map((id) => ({
      kind: "stray",
      replicas: [id],
      text: `${id} belongs to another cluster of the same name`,
      remedy,
    })),
  ];
}

/** One problem for all keyspaces and replicas that lack the same levels for the same reason. */
function unservedLevels(statuses: readonly Status[]): Problem[] {
  const all = statuses.flatMap((status) => (status.unserved ?? []).map((each) => ({ status, ...each })));
  const alike = Map.groupBy(all, ({ levels, partly, reason }) => [levels, partly, reason].join(";"));
  return [...alike.values()].flatMap((same) => {
    const byKeyspace = [...Map.groupBy(same, ({ keyspace }) => keyspace)];
    const byReplicas = Map.groupBy(byKeyspace, ([, of]) => listed(of.map(({ status }) => status.id)));
    const { levels, some_keys, partly = some_keys ? levels : [], reason } = same[0]!;
    const never = levels.filter((level) => !partly.includes(level));
    const some = `can serve ${listed(partly)} only for some keys`;
    return Array.from(byReplicas, ([ids, keyspaces]) => {
      const names = listed(keyspaces.map(([name]) => name));
      const lack = never.length === 0
        ? `${some} of ${names}`
        : `cannot serve ${listed(never, "or")} in ${names}${partly.length > 0 ? `, and ${some}` : ""}`;
      const reporters = keyspaces[0]![1].map(({ status }) => status);
      const kind = reason === "no leader is known" ? "leaderless" : "unserved";
      return { kind, text: `${ids} ${lack}: ${reason}`, ...awaitedBy(reporters, reason) };
    });
  });
}

/** The replicas that a sentence of these reporters names, and that are out of reach or must catch up. */
function awaitedBy(
  reporters: readonly Status[],
  text: string,
): Pick<Problem, "replicas" | "links" | "lagging"> {
  const words = text.split(/[,;]? /);
  const links = reporters.flatMap(linksOf).filter(({ to, peer }) => !peer.alive && words.includes(to));
  const lagging = reporters.flatMap((status) => [status, ...status.peers.filter(({ alive }) => alive)])
    .filter(({ id, recovering }) => recovering && words.includes(id)).map(({ id }) => id);
  return { replicas: reporters.map(({ id }) => id), links, lagging };
}

function linksOf({ id, peers }: Status): (Link & { readonly peer: PeerStatus })[] {
  return peers.map((peer) => ({ from: id, to: peer.id, peer }));
}

/** Replicas that both answer, but do not reach each other, and for which `disagreement.ts` has no better reason. */
function cutLinks(statuses: readonly Status[], injected: readonly Injected[]): Problem[] {
  const isChanged = statuses.some(({ identity }) => identity !== undefined);
  const isAccepted = ({ digest }: Status, id: string): boolean =>
    statuses.some((other) =>
      other.id === id && (isChanged || JSON.stringify(other.digest) === JSON.stringify(digest))
    );
  const adviceFor = (link: Link): string =>
    injected.some((fault) => cuts(fault, link)) ? HEAL_ADVICE : "check the network, and their logs";
  const all = statuses.flatMap((status) => {
    const down = linksOf(status).filter(({ to, peer }) =>
      !peer.alive && peer.reached_by === undefined && isAccepted(status, to) &&
      !status.warnings?.some(({ name }) => name === `unreachable:${to}`)
    );
    return Array.from(
      Map.groupBy(down, adviceFor),
      ([remedy, links]) => ({ id: status.id, remedy, links, peers: listed(links.map(({ to }) => to), "or") }),
    );
  });
  return Array.from(Map.groupBy(all, ({ peers, remedy }) => `${peers} ${remedy}`).values(), (same) => {
    const replicas = same.map(({ id }) => id);
    const { peers, remedy } = same[0]!;
    const text = `${listed(replicas)} cannot reach ${peers}, although all of them run`;
    return { kind: "cut", replicas, text, remedy, links: same.flatMap(({ links }) => links) };
  });
}

function ownProblems(status: Status, injected: readonly Injected[]): Problem[] {
  const { id, warnings = [], symptoms = [], reason, storage, disk_full } = status;
  const problems = [...warnings, ...symptoms].map((warning) => warningProblem(status, warning, injected));
  const replicas = [id];
  if (disk_full && !warnings.some(({ name }) => name.startsWith("disk"))) {
    const text = `${id}: the disk is full, so writes are refused`;
    problems.push({ kind: "disk_full", replicas, text, remedy: "delete keys or free space" });
  }
  if (storage?.stalled) {
    const debt = bytesText(storage.debt_bytes);
    const text = `${id}: writes wait for the disk; compactions have ${debt} left to write`;
    problems.push({ kind: "stalled", replicas, text });
  }
  return reason === undefined ? problems : [...problems, { kind: "recovering", replicas, text: reason }];
}

function warningProblem(
  status: Status,
  { name, text }: { readonly name: string; readonly text: string },
  injected: readonly Injected[],
): Problem {
  // The id of a member without a cluster file has a colon too.
  const [kind = "", ...rest] = name.split(":");
  const end = WITH_REMEDY.includes(kind) ? text.lastIndexOf("; ") : -1;
  const problem = {
    kind,
    replicas: [status.id],
    text: `${status.id}: ${end < 0 ? text : text.slice(0, end)}`,
    remedy: end < 0 ? undefined : text.slice(end + 2),
  };
  const links = linksOf(status).filter(({ to }) => to === rest.join(":"));
  const delayOn = (slow: readonly Link[]): Injected | undefined =>
    injected.find((fault) => slow.length > 0 && slow.every((link) => slows(fault, link)));
  switch (kind) {
    case "unreachable":
      return { ...problem, links };
    case "slow_peer":
      return { ...problem, links, fault: delayOn(links) };
    case "slow_replica": {
      // Only the sentence tells whether the links, the disk or the process are slow.
      if (text.includes("disk")) return { ...problem, kind: "slow_writes" };
      if (!text.includes("round trip")) return problem;
      const measured = linksOf(status).filter(({ peer }) => peer.round_trip_ms !== undefined);
      return { ...problem, kind: "slow_network", fault: delayOn(measured) };
    }
    case "clock":
    case "clock_ahead":
      return {
        ...problem,
        links: linksOf(status).filter(({ peer }) => peer.alive),
        fault: skewOf(status, injected),
      };
    case "hints_dropped":
    case "tombstones":
    case "surplus":
      return { ...problem, ...awaitedBy([status], text) };
    case "copy_renewed": {
      const words = text.split(" ");
      const replicas = [status, ...status.peers].map(({ id }) => id).filter((id) => words.includes(id));
      return { ...problem, kind: text.includes("Check the disk") ? "damaged_copy" : kind, replicas };
    }
    default:
      return problem;
  }
}

/** The fault without which the clock of this replica would agree with the others. */
function skewOf(status: Status, injected: readonly Injected[]): Injected | undefined {
  const isOwn = ({ replicas }: Injected): boolean => replicas.includes(status.id);
  const skewMs = (id: string): number =>
    injected.reduce(
      (sum, { fault, replicas }) => fault.kind === "skew" && replicas.includes(id) ? fault.skew_ms : sum,
      0,
    );
  const peers = status.peers.map((peer) => ({
    ...peer,
    clock_offset_ms: peer.clock_offset_ms === undefined
      ? undefined
      : peer.clock_offset_ms - skewMs(peer.id) + skewMs(status.id),
  }));
  const leadMs = Math.abs(clockLeadMs({ ...status, peers }) ?? 0);
  const skews = injected.filter(({ fault }) => fault.kind === "skew");
  if (leadMs < CLOCK_WARNING_MS) return skews.find(isOwn) ?? skews[0];
  // Late heartbeats look like a clock that is behind.
  return injected.find(({ fault }) => fault.kind === "delay" && leadMs < fault.delay_ms + CLOCK_WARNING_MS);
}

function mixedVersions(statuses: readonly Status[]): Problem[] {
  const builds = Map.groupBy(statuses, ({ version, commit }) => buildText(version, commit));
  const sides = Array.from(builds, ([build, on]) => `${build} on ${on.map(({ id }) => id).join(" ")}`);
  return sides.length < 2 ? [] : [{
    kind: "versions",
    replicas: statuses.map(({ id }) => id),
    text: `the replicas run different versions: ${sides.join(", ")}`,
    remedy: "finish the upgrade",
  }];
}
