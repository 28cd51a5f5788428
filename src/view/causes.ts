/**
 * Groups the problems of a cluster by their causes.
 *
 * Many replicas report the same dead replica or cut link, and in many ways. So the causes are found first: injected
 * faults, problems that cannot result from another problem, and sets of links that nothing else explains. Each
 * remaining problem becomes an effect of the cause that explains it. If no cause does, the problem becomes a cause
 * itself.
 * @module
 */
import { listed } from "../base/counted.ts";
import { impactOf } from "./impact.ts";
import { cuts, type Injected, injectedText } from "./injected.ts";
import { boundariesOf, endsOf, joins, type Link, linksText, sorted } from "./links.ts";
import { kindsWith, traitsOf } from "./problem_kinds.ts";
import type { Effect, Problem } from "./problem_text.ts";

/** A root cause, with its effects. The texts come from other processes, so escape them before showing them. */
export interface Cause {
  readonly kind: Problem["kind"];
  /** The replica that has failed, or the ends of the links. */
  readonly replicas: readonly string[];
  /** What has failed. */
  readonly text: string;
  /** What to do. */
  readonly remedy?: string;
  /** The command that carries out the remedy, if the client knows all of its arguments. */
  readonly command?: string;
  /** The details of what no longer works. An effect of several causes is listed only with the last of them. */
  readonly effects: readonly string[];
}

/** A cause while its effects are collected. */
interface Root extends Problem {
  replicas: readonly string[];
  links?: readonly Link[] | undefined;
  readonly effects: Effect[];
}

/** The causes, the gravest first, and the summary of their effects. */
export function causesOf(
  problems: readonly Problem[],
  injected: readonly Injected[],
): { readonly causes: Cause[]; readonly impact: string[] } {
  const ofKinds = (kinds: readonly Problem["kind"][]): Problem[] =>
    kinds.flatMap((kind) => problems.filter((problem) => problem.kind === kind));
  const dependent: Problem["kind"][] = ["cut", "slow_peer", ...kindsWith("follows"), ...kindsWith("waits")];
  const roots = injected.map(injectedRoot);
  for (const problem of problems) {
    if (!dependent.includes(problem.kind)) add(roots, problem);
  }
  for (const problem of ofKinds(kindsWith("follows"))) add(roots, problem);
  addCutLinks(roots, ofKinds(["cut"]));
  addSlowLinks(roots, ofKinds(["slow_peer"]));
  roots.sort((a, b) => rankOf(a) - rankOf(b));
  for (const problem of ofKinds(kindsWith("waits"))) {
    const root = awaitedRoot(roots, problem);
    if (root === undefined) roots.push({ ...problem, effects: [] });
    else root.effects.push(problem);
  }
  const causes = roots.map(({ kind, replicas, text, remedy, effects }) => ({
    kind,
    replicas,
    text,
    ...(remedy !== undefined && { remedy }),
    effects: [...new Set(effects.map((effect) => effect.text))],
  }));
  return { causes, impact: impactOf(roots.flatMap(({ effects }) => effects)) };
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
  return traitsOf(kind).rank ?? Number.MAX_SAFE_INTEGER;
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
  if (problem.kind !== "down" && !isRepeated) root.effects.push(problem);
  if (root.kind === "clock" || isRepeated) {
    root.replicas = [...new Set([...root.replicas, ...problem.replicas])];
  }
}

function isSameReport(problem: Problem, root: Root): boolean {
  return problem.kind === root.kind && traitsOf(root.kind).isShared === true &&
    problem.subject === root.subject;
}

function follows({ kind, replicas, links = [] }: Problem, root: Root): boolean {
  const isSameReplica = replicas.length > 0 && replicas.every((id) => root.replicas.includes(id));
  // Merge the reports about one damaged copy, because each member of the Raft group reports it.
  if (kind === "damaged_copy") return root.kind === kind && isSameReplica;
  // Merge the clock warnings of two replicas that reach only each other. Without a third clock to compare with,
  // each of them reports its own clock as wrong.
  if (kind === "clock") {
    return root.kind === kind && links.length === 1 && root.replicas.includes(links[0]!.to);
  }
  return isSameReplica && (traitsOf(kind).follows?.some((each) => each === root.kind) ?? false);
}

/** The cause that best explains why a link is down; undefined if no cause does. */
function cutterOf(roots: readonly Root[], link: Link): Root | undefined {
  const explains = ({ kind, fault, links, replicas }: Root): boolean => {
    const isConnecting = (kind === "starting" || kind === "healing" || isRecovery(kind)) &&
      links !== undefined;
    if (!traitsOf(kind).separates && !isConnecting) return false;
    if (fault !== undefined) return cuts(fault, link);
    return links?.some((each) => joins(each, link.from, link.to)) ??
      (replicas.includes(link.from) || replicas.includes(link.to));
  };
  // Prefer other causes to injected message loss or delay. A pause or a cut always stops a link, while loss or
  // delay may not.
  const isDoubtful = ({ fault }: Root): boolean => ["drop", "delay"].includes(fault?.fault.kind ?? "");
  return roots.filter(explains)
    .sort((a, b) => Number(isDoubtful(a)) - Number(isDoubtful(b)) || rankOf(a) - rankOf(b))[0];
}

function addCutLinks(roots: Root[], problems: readonly Problem[]): void {
  const byRoot = Map.groupBy(problems.flatMap(({ links = [] }) => links), (link) => cutterOf(roots, link));
  for (const [root, links] of byRoot) {
    const namesLinks = root?.links !== undefined || root?.fault?.fault.kind === "cut";
    if (!namesLinks) root?.effects.push({ kind: "cut", text: linksText(links, "down") });
  }
  const unexplained = withoutHealing(roots, byRoot.get(undefined) ?? [], "down");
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

/**
 * Attributes the links that are still recovering from an injected fault to one cause of the kind `healing`. Returns
 * the other links.
 */
function withoutHealing(roots: Root[], all: readonly Link[], state: "down" | "slow"): Link[] {
  const links = all.filter(({ healed = [] }) => healed.length > 0);
  if (links.length === 0) return [...all];
  let root = roots.find(({ kind }) => kind === "healing");
  if (root === undefined) {
    const text = "an injected fault has just ended, and its links have not recovered yet";
    root = { kind: "healing", replicas: [], text, remedy: "wait a few seconds", effects: [] };
    roots.push(root);
  }
  root.replicas = sorted([...new Set([...root.replicas, ...links.flatMap(({ healed = [] }) => healed)])]);
  root.links = [...root.links ?? [], ...links];
  root.effects.push({ kind: state === "down" ? "cut" : "slow_link", text: linksText(links, state) });
  return all.filter((link) => !links.includes(link));
}

/** Whether a replica with this problem is fetching its data, as it may be just after a start. */
function isRecovery(kind: Problem["kind"]): boolean {
  return kind === "recovering" || kind === "no_copy";
}

function addStarting(roots: Root[], links: readonly Link[]): void {
  const replicas = [...new Set(links.flatMap(({ starting }) => starting ?? []))];
  const text = `${listed(replicas)} ${replicas.length === 1 ? "has" : "have"} just started`;
  let root = roots.find((each) => isRecovery(each.kind) && each.replicas.join() === replicas.join());
  if (root === undefined) {
    root = { kind: "starting", replicas, text, remedy: "wait a few seconds", effects: [] };
    roots.push(root);
  }
  root.links = links;
  root.effects.push({ kind: "cut", text: linksText(links, "down") });
}

function addSlowLinks(roots: Root[], problems: readonly Problem[]): void {
  const rootOf = ({ fault, links = [] }: Problem): Root | undefined =>
    roots.find((root) =>
      fault ? root.fault === fault : (root.kind === "slow_replica" || root.kind === "slow_network") &&
        endsOf(links).includes(root.replicas[0]!)
    );
  const textOf = (links: readonly Link[]): string => {
    const longestMs = Math.max(...links.map(({ peer }) => peer?.round_trip_ms ?? 0));
    return `${linksText(links, "slow")}: a round trip takes up to ${Math.round(longestMs)} ms`;
  };
  for (const [root, same] of Map.groupBy(problems, rootOf)) {
    const links = same.flatMap(({ links = [] }) => links);
    if (root !== undefined) root.effects.push({ kind: "slow_link", text: textOf(links) });
    for (
      const { links: set } of root === undefined ? boundariesOf(withoutHealing(roots, links, "slow")) : []
    ) {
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

/**
 * The cause of a problem in which replicas wait for others that are unreachable (`links`) or still recovering
 * (`lagging`). If several causes are involved, returns the last one in `roots`. Undefined if no cause explains one of
 * the awaited replicas.
 */
function awaitedRoot(roots: readonly Root[], { kind, links = [], lagging = [] }: Problem): Root | undefined {
  const awaited = [
    ...links.map((link) => cutterOf(roots, link)),
    ...lagging.map((id) => roots.find((root) => root.kind === "recovering" && root.replicas.includes(id))),
  ];
  if (awaited.includes(undefined)) return undefined;
  if (awaited.length > 0) return roots.findLast((root) => awaited.includes(root));
  if (kind !== "failing_requests" && kind !== "leaderless") return undefined;
  const isClock = ({ kind, fault }: Root): boolean =>
    kind === "clock" || kind === "clock_ahead" || fault?.fault.kind === "skew";
  // Never blame a clock for a missing leader, because elections do not use wall clocks. Blame a clock for failing
  // requests only if it already has other effects.
  const disrupts = (root: Root): boolean => {
    if (traitsOf(root.kind).disrupts !== true) return false;
    if (!isClock(root)) return true;
    return kind !== "leaderless" && root.effects.length > 0;
  };
  return roots.findLast(disrupts) ?? roots.find((root) => root.kind === kind);
}
