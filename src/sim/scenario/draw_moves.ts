/**
 * Generates random changes to a cluster's members and replication factors. Replicas join, leave or are
 * replaced, and some changes are cancelled or superseded soon after their start.
 * @module
 */
import type { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

/** The changes, and the faults that apply them. */
export interface DrawnMoves {
  /** The number of replicas that are not members at first. */
  readonly spares: number;
  readonly changes: Scenario["changes"];
  readonly faults: readonly Fault[];
}

/** Shortest time between two changes, not counting a change that interrupts another change. */
const PAUSE_MS = 8000;

/** Chance that a change is interrupted by the next one. */
const INTERRUPTED_PER_MILLE = 500;

/** Longest time until a change is interrupted. Most moves take longer. */
const INTERRUPTED_MS_MAX = 1200;

/** Chance that at most one replica joins and at most one leaves. */
const SINGLE_PER_MILLE = 500;

/** A change of the members and replication factors, in the form of `Scenario.changes`. */
interface Content extends Readonly<Record<string, unknown>> {
  readonly members: readonly string[];
  readonly keyspace: Readonly<Record<string, { readonly replication: number }>>;
}

/** Generates the changes for a cluster that starts with `count` replicas and the given keyspaces. */
export function drawMoves(
  random: Random,
  { count, keyspaces }: {
    readonly count: number;
    readonly keyspaces: readonly { readonly name: string; readonly copies: number }[];
  },
): DrawnMoves {
  const spares = random.between(1, 2);
  const all = Array.from({ length: count + spares }, (_, index) => replicaName(index));
  const membersMin = Math.max(...keyspaces.map(({ copies }) => copies));
  const contentWith = (members: readonly string[], morePerMille: number): Content => ({
    members,
    // A replication factor never falls below its initial value. Why: clients use consistency levels that need
    // that many replicas.
    keyspace: Object.fromEntries(keyspaces.map(({ name, copies }) => {
      const isMore = copies < members.length && random.chance(morePerMille);
      return [name, { replication: isMore ? copies + 1 : copies }];
    })),
  });
  const changes: Content[] = [];
  const faults: Fault[] = [];
  const change = (atMs: number, content: Content): Content => {
    changes.push(content);
    faults.push({ ...NO_FAULT, kind: "move", atMs, change: changes.length });
    return content;
  };
  let content = contentWith(all.slice(0, count), 0);
  const draw = (): Content =>
    contentWith(nextMembers(random, { all, members: content.members, membersMin }), 500);
  const moveCount = random.between(1, 3);
  let atMs = 0;
  for (let index = 0; index < moveCount; index++) {
    atMs += PAUSE_MS + random.below(PAUSE_MS / 2);
    const next = change(atMs, draw());
    const isInterrupted = random.chance(INTERRUPTED_PER_MILLE);
    // Sometimes a second change cancels or replaces the first change.
    content = isInterrupted
      ? change(atMs + random.below(INTERRUPTED_MS_MAX), random.chance(500) ? content : draw())
      : next;
  }
  return { spares, changes, faults };
}

/**
 * Picks the next set of members: either at most one replica joins and at most one leaves, or the whole set is
 * picked at random.
 */
function nextMembers(
  random: Random,
  { all, members, membersMin }: {
    readonly all: readonly string[];
    readonly members: readonly string[];
    readonly membersMin: number;
  },
): string[] {
  if (!random.chance(SINGLE_PER_MILLE)) {
    return random.shuffle(all).slice(0, random.between(membersMin, all.length)).sort();
  }
  const free = random.shuffle(all.filter((id) => !members.includes(id)));
  const mayLeave = free.length > 0 || members.length > membersMin;
  const isLeaving = mayLeave && random.chance(600);
  const isJoining = free.length > 0 && (!isLeaving || members.length === membersMin || random.chance(500));
  const staying = random.shuffle(members).slice(isLeaving ? 1 : 0);
  return [...staying, ...isJoining ? free.slice(0, 1) : []].sort();
}
