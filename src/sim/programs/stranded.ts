/** Decides whether a program had no chance to learn of the members that have replaced all those it knew. @module */
import { DISCOVERY_MS } from "../../protocol/limits.ts";

const SLOT_MS = 100;

/** The members from `atMs` on. During a move, they include those that join and those that leave. */
export interface Membership {
  readonly atMs: number;
  readonly ids: readonly string[];
}

export interface Discovery {
  /** The memberships of the run, oldest first. */
  readonly memberships: readonly Membership[];
  /** The members that the program was given when it connected. */
  readonly given: readonly string[];
  /**
   * Whether, at about this time, the program was paused, or one of the `leaving` members was down, starting or
   * paused. The program may then have been unable to learn of new members.
   */
  readonly wasHindered: (atMs: number, leaving: readonly string[]) => boolean;
  /** Whether replicas may run an earlier release, which leaves without waiting for clients. */
  readonly isMixed: boolean;
}

/** Whether the program may know no current member, through no fault of the library or the replicas. */
export function mayBeStranded(discovery: Discovery): boolean {
  const { memberships, given } = discovery;
  if (memberships.at(-1)!.ids.some((id) => given.includes(id))) return false;
  return memberships.some((_, index) => index > 0 && mayHaveMissed(discovery, index));
}

/**
 * Whether the program may have lost track of the cluster when members left at `memberships[index]`. That is so if
 * every remaining member has joined during the run, and the program never had `DISCOVERY_MS` without interruption to
 * learn of one. Unless `isMixed` is set, a lack of time counts only if the program was hindered (`wasHindered`).
 */
function mayHaveMissed({ memberships, wasHindered, isMixed }: Discovery, index: number): boolean {
  const { atMs: leftMs, ids: staying } = memberships[index]!;
  const leaving = memberships[index - 1]!.ids.filter((id) => !staying.includes(id));
  const joinIndex = Math.min(...staying.map((id) => joinIndexOf(memberships.slice(0, index + 1), id)));
  if (leaving.length === 0 || joinIndex === 0) return false;
  let freeFromMs = memberships[joinIndex]!.atMs;
  let hasExcuse = isMixed;
  // Stop shortly before the members leave. Otherwise their regular exit would make `wasHindered` true.
  for (let atMs = freeFromMs; atMs < leftMs - 2 * SLOT_MS; atMs += SLOT_MS) {
    if (wasHindered(atMs, leaving)) {
      freeFromMs = atMs;
      hasExcuse = true;
    } else if (atMs - freeFromMs >= DISCOVERY_MS) return false;
  }
  return hasExcuse;
}

/** The index in `memberships` since which a replica has been a member without interruption. */
function joinIndexOf(memberships: readonly Membership[], id: string): number {
  return memberships.findLastIndex(({ ids }) => !ids.includes(id)) + 1;
}
