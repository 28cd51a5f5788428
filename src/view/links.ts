/** Groups links between replicas, and describes them in words. @module */
import { listed } from "../base/counted.ts";
import type { PeerStatus } from "../protocol/status.ts";

export interface Link {
  readonly from: string;
  readonly to: string;
  /** What `from` reports about `to`. */
  readonly peer?: PeerStatus;
  /** The replica at either end that has just started, and has not connected to the other end yet. */
  readonly starting?: string | undefined;
  /** The ends on which an injected fault has just ended. The link needs some seconds to recover. */
  readonly healed?: readonly string[];
}

/** The replicas at the ends of the links, sorted so that those with the most links come first. */
export function endsOf(links: readonly Link[]): string[] {
  const peers = new Map<string, Set<string>>();
  for (const { from, to } of links) {
    peers.set(from, (peers.get(from) ?? new Set<string>()).add(to));
    peers.set(to, (peers.get(to) ?? new Set<string>()).add(from));
  }
  return sorted([...peers.keys()]).sort((a, b) => peers.get(b)!.size - peers.get(a)!.size);
}

export function joins({ from, to }: Link, a: string, b: string): boolean {
  return (from === a && to === b) || (from === b && to === a);
}

/** The links from each replica of `side` to each of `peers`. */
interface Boundary {
  readonly side: readonly string[];
  readonly peers: readonly string[];
  readonly links: readonly Link[];
}

/**
 * Divides links into a few groups, so that one network failure can explain each group. For example, the links r1–r3
 * and r2–r3 form one boundary between r3 and the other two replicas. Ignores the directions of links.
 */
export function boundariesOf(all: readonly Link[]): Boundary[] {
  if (all.length === 0) return [];
  const ends = endsOf(all);
  const peersOf = (id: string): string[] => {
    const own = all.filter(({ from, to }) => from === id || to === id);
    return sorted([...new Set(own.map(({ from, to }) => from === id ? to : from))]);
  };
  const peers = peersOf(ends[0]!);
  const side = ends.filter((id) => peersOf(id).join() === peers.join());
  const touchesSide = ({ from, to }: Link): boolean => side.includes(from) || side.includes(to);
  const others = boundariesOf(all.filter((link) => !touchesSide(link)));
  return [{ side, peers, links: all.filter(touchesSide) }, ...others];
}

/** Such as `the link between r1 and r2 is cut`, or `r3 is cut off from r1 and r2`. */
export function linksText(links: readonly Link[], state: "cut" | "down" | "slow"): string {
  return boundariesOf(links).map(({ side, peers }) => {
    if (side.length + peers.length === 2) return `the link between ${side[0]} and ${peers[0]} is ${state}`;
    const [are, have] = side.length === 1 ? ["is", "has"] : ["are", "have"];
    const relation = state === "slow" ? `${have} slow links to` : `${are} cut off from`;
    return `${listed(side)} ${relation} ${listed(peers)}`;
  }).join(", and ");
}

/** Sorts ids by length and then alphabetically, so that r2 comes before r10. */
export function sorted(ids: readonly string[]): string[] {
  return ids.toSorted((a, b) => a.length - b.length || (a < b ? -1 : 1));
}
