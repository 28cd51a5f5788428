/**
 * Groups the problems of a cluster by their causes.
 *
 * A dead replica or a cut link is reported by many replicas, and in many ways. The causes are found first: injected
 * faults, sets of links that nothing else explains, and each problem that cannot follow from another one. Every other
 * problem becomes an effect of the cause that explains it, or else a cause of its own.
 * @module
 */
import { listed } from "../base/counted.ts";
import { cuts, type Injected, injectedText } from "./injected.ts";
import { boundariesOf, endsOf, joins, type Link, linksText } from "./links.ts";
import type { Problem } from "./problem_text.ts";

/** One thing that has failed. The texts come from other processes, and may contain anything. */
export interface Cause {
  readonly kind: string;
  /** The replica that has failed, or the ends of the links. */
  readonly replicas: readonly string[];
  /** What has failed. */
  readonly text: string;
  /** What to do. */
  readonly remedy?: string;
  /** What no longer works. An effect of several causes is listed only with the last of them. */
  readonly effects: readonly string[];
}

/** A cause while its effects are collected. */
interface Root extends Problem {
  replicas: readonly string[];
  links?: readonly Link[] | undefined;
  readonly effects: string[];
}

/** These put data at risk. They come first, and are never the effect of another cause. */
const GRAVE = ["split", "fork", "stray", "keys_lost", "damaged_copy", "copies_differ", "log_contradicted"];

/** The causes that keep replicas apart. If several explain a link, the first one counts. */
const SEPARATING = ["stray", "down", "injected", "files_differ", "rejected", "address", "unreachable", "cut"];

/** The causes that can make requests fail or prevent an election. */
const DISRUPTING = [
  ...SEPARATING,
  ...[
    "split",
    "fork",
    "starting",
    "recovering",
    "copy_renewed",
    "disk_full",
    "memory",
    "clock",
    "clock_ahead",
  ],
  ...["slow_disk", "slow_writes", "stalled", "slow_replica", "slow_network", "slow_link", "leaderless"],
];

/** The kinds of problems that may follow from another problem of the same replica, with the kinds of that one. */
const FOLLOWS_FROM = new Map([
  ["copy_renewed", ["damaged_copy", "recovering", "copy_renewed"]],
  ["clock_ahead", ["clock"]],
  ["slow_writes", ["slow_disk"]],
  ["stalled", ["slow_disk", "slow_writes", "disk_full"]],
]);

/** Warnings about the whole cluster, which several replicas give in the same words. */
const OF_CLUSTER = ["restore", "edit", "configuration", "copies_differ"];

/** The kinds of problems that may follow from those of other replicas. */
const WAITING = ["unserved", "leaderless", "hints_dropped", "tombstones", "surplus", "failing_requests"];

export function causesOf(problems: readonly Problem[], injected: readonly Injected[]): Cause[] {
  const ofKinds = (kinds: Iterable<string>): Problem[] =>
    [...kinds].flatMap((kind) => problems.filter((problem) => problem.kind === kind));
  const dependent = ["cut", "slow_peer", ...FOLLOWS_FROM.keys(), ...WAITING];
  const roots = injected.map(injectedRoot);
  for (const problem of problems) {
    if (!dependent.includes(problem.kind)) add(roots, problem);
  }
  for (const problem of ofKinds(FOLLOWS_FROM.keys())) add(roots, problem);
  addCutLinks(roots, ofKinds(["cut"]));
  addSlowLinks(roots, ofKinds(["slow_peer"]));
  roots.sort((a, b) => rankOf(a) - rankOf(b));
  for (const problem of ofKinds(WAITING)) {
    const root = awaitedRoot(roots, problem);
    if (root === undefined) roots.push({ ...problem, effects: [] });
    else root.effects.push(problem.text);
  }
  return roots.map(({ kind, replicas, text, remedy, effects }) => (
    { kind, replicas, text, ...(remedy !== undefined && { remedy }), effects: [...new Set(effects)] }
  ));
}

function injectedRoot(fault: Injected): Root {
  const remedy = "quartet client fault heal ends it";
  return {
    kind: "injected",
    replicas: fault.replicas,
    text: injectedText(fault),
    remedy,
    fault,
    effects: [],
  };
}

function rankOf({ kind }: Root): number {
  const rank = [...GRAVE, ...SEPARATING].indexOf(kind);
  return rank < 0 ? GRAVE.length + SEPARATING.length : rank;
}

/** Adds a problem as the effect of an injected fault or of an earlier problem, or else as a cause. */
function add(roots: Root[], problem: Problem): void {
  const root = roots.find((each) =>
    problem.fault ? each.fault === problem.fault : isSameReport(problem, each) || follows(problem, each)
  );
  if (root === undefined) {
    roots.push({ ...problem, effects: [] });
    return;
  }
  const isRepeated = isSameReport(problem, root);
  if (problem.kind !== "down" && !isRepeated) root.effects.push(problem.text);
  if (root.kind === "clock" || isRepeated) {
    root.replicas = [...new Set([...root.replicas, ...problem.replicas])];
  }
}

function isSameReport(problem: Problem, root: Root): boolean {
  const withoutReporter = ({ text }: Problem): string => text.slice(text.indexOf(": "));
  return problem.kind === root.kind && OF_CLUSTER.includes(root.kind) &&
    withoutReporter(problem) === withoutReporter(root);
}

function follows({ kind, replicas, links = [] }: Problem, root: Root): boolean {
  const isSameReplica = replicas.length > 0 && replicas.every((id) => root.replicas.includes(id));
  // Each member of a group reports the same damaged copy.
  if (kind === "damaged_copy") return root.kind === kind && isSameReplica;
  // Of two replicas that see no third one, each takes its own clock for the wrong one.
  if (kind === "clock") {
    return root.kind === kind && links.length === 1 && root.replicas.includes(links[0]!.to);
  }
  return isSameReplica && (FOLLOWS_FROM.get(kind)?.includes(root.kind) ?? false);
}

/** The cause for which a link is down. */
function cutterOf(roots: readonly Root[], link: Link): Root | undefined {
  const explains = ({ kind, fault, links, replicas }: Root): boolean => {
    const isConnecting = (kind === "starting" || kind === "recovering") && links !== undefined;
    if (!SEPARATING.includes(kind) && !isConnecting) return false;
    if (fault !== undefined) return cuts(fault, link);
    return links?.some((each) => joins(each, link.from, link.to)) ??
      (replicas.includes(link.from) || replicas.includes(link.to));
  };
  // A pause or a cut is certain to stop a link, while a loss or a delay only may.
  const isDoubtful = ({ fault }: Root): boolean => ["drop", "delay"].includes(fault?.fault.kind ?? "");
  return roots.filter(explains)
    .sort((a, b) => Number(isDoubtful(a)) - Number(isDoubtful(b)) || rankOf(a) - rankOf(b))[0];
}

function addCutLinks(roots: Root[], problems: readonly Problem[]): void {
  const byRoot = Map.groupBy(problems.flatMap(({ links = [] }) => links), (link) => cutterOf(roots, link));
  for (const [root, links] of byRoot) {
    const namesLinks = root?.links !== undefined || root?.fault?.fault.kind === "cut";
    if (!namesLinks) root?.effects.push(linksText(links, "down"));
  }
  const unexplained = byRoot.get(undefined) ?? [];
  const connecting = unexplained.filter(({ from, to }) =>
    unexplained.some((link) => link.starting !== undefined && joins(link, from, to))
  );
  if (connecting.length > 0) addStarting(roots, connecting);
  for (const { links } of boundariesOf(unexplained.filter((link) => !connecting.includes(link)))) {
    const text = `${linksText(links, "down")}, although these replicas run`;
    const remedy = "check the network between them, and their logs";
    roots.push({ kind: "cut", replicas: endsOf(links), text, remedy, links, effects: [] });
  }
}

function addStarting(roots: Root[], links: readonly Link[]): void {
  const replicas = [...new Set(links.flatMap(({ starting }) => starting ?? []))];
  const text = `${listed(replicas)} ${replicas.length === 1 ? "has" : "have"} just started`;
  let root = roots.find((each) => each.kind === "recovering" && each.replicas.join() === replicas.join());
  if (root === undefined) {
    root = { kind: "starting", replicas, text, remedy: "wait a few seconds", effects: [] };
    roots.push(root);
  }
  root.links = links;
  root.effects.push(linksText(links, "down"));
}

function addSlowLinks(roots: Root[], problems: readonly Problem[]): void {
  const rootOf = ({ fault, links = [] }: Problem): Root | undefined =>
    roots.find((root) =>
      fault ? root.fault === fault : ["slow_replica", "slow_network"].includes(root.kind) &&
        endsOf(links).includes(root.replicas[0]!)
    );
  const textOf = (links: readonly Link[]): string => {
    const longestMs = Math.max(...links.map(({ peer }) => peer?.round_trip_ms ?? 0));
    return `${linksText(links, "slow")}: a round trip takes up to ${Math.round(longestMs)} ms`;
  };
  for (const [root, same] of Map.groupBy(problems, rootOf)) {
    const links = same.flatMap(({ links = [] }) => links);
    if (root !== undefined) root.effects.push(textOf(links));
    for (const { links: set } of root === undefined ? boundariesOf(links) : []) {
      const remedy = "check the network, and the load of these replicas";
      roots.push({
        kind: "slow_link",
        replicas: endsOf(set),
        text: textOf(set),
        remedy,
        effects: [],
      });
    }
  }
}

/** The last of the causes for which a replica waits; undefined if one of them is unknown. */
function awaitedRoot(roots: readonly Root[], { kind, links = [], lagging = [] }: Problem): Root | undefined {
  const awaited = [
    ...links.map((link) => cutterOf(roots, link)),
    ...lagging.map((id) => roots.find((root) => root.kind === "recovering" && root.replicas.includes(id))),
  ];
  if (awaited.includes(undefined)) return undefined;
  if (awaited.length > 0) return roots.findLast((root) => awaited.includes(root));
  if (kind !== "failing_requests" && kind !== "leaderless") return undefined;
  const isClock = ({ kind, fault }: Root): boolean =>
    kind.startsWith("clock") || fault?.fault.kind === "skew";
  // Elections do not depend on wall clocks, and a clock makes requests fail only if it has effects.
  const disrupts = (root: Root): boolean =>
    DISRUPTING.includes(root.kind) && (!isClock(root) || (kind !== "leaderless" && root.effects.length > 0));
  return roots.findLast(disrupts) ?? roots.find((root) => root.kind === kind);
}
