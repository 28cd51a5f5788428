/**
 * Generates random changes of a cluster. Replicas join, leave, are replaced or lost, replication factors change, and
 * a keyspace comes and goes. Most changes are requests, some are edited files, and many are cancelled or overtaken soon
 * after their start.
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
  /** The time at which the keyspace `added` is first created; `Infinity` if it is not. */
  readonly addedMs: number;
}

/** Shortest time between two changes, not counting a change that interrupts another change. */
const PAUSE_MS = 7000;

/** Chance that a change is interrupted by the next one. */
const INTERRUPTED_PER_MILLE = 600;

/** Longest time until a change is interrupted. Most moves take longer. */
const INTERRUPTED_MS_MAX = 1500;

/** Chance that at most one replica joins and at most one leaves. */
const SINGLE_PER_MILLE = 500;

/** Chance that a seed has a keyspace that comes and goes. */
const ADDED_PER_MILLE = 500;

/** A change of the members and replication factors, in the form of `Scenario.changes`. */
interface Content extends Readonly<Record<string, unknown>> {
  readonly members: readonly string[];
  readonly keyspace: Readonly<Record<string, unknown>>;
}

/** A keyspace that clients use, with its initial replication factor. */
interface Used {
  readonly name: string;
  readonly copies: number;
}

/** Generates the changes for a cluster that starts with `count` replicas. `added` declares a further keyspace. */
export function drawMoves(
  random: Random,
  { count, keyspaces, added, withoutFile }: {
    readonly withoutFile?: boolean | undefined;
    readonly count: number;
    readonly keyspaces: readonly Used[];
    readonly added: Used & { readonly table: unknown };
  },
): DrawnMoves {
  const spares = random.between(1, 2);
  const all = Array.from({ length: count + spares }, (_, index) => replicaName(index));
  const hasAdded = random.chance(ADDED_PER_MILLE) && !withoutFile;
  const membersMin = Math.max(...keyspaces.map(({ copies }) => copies), hasAdded ? added.copies : 0);
  const contentWith = (members: readonly string[], morePerMille: number): Content => ({
    members,
    // A replication factor never falls below its initial value, because the levels of the clients need that many.
    keyspace: Object.fromEntries(keyspaces.map(({ name, copies }) => {
      const isMore = copies < members.length && random.chance(morePerMille);
      return [name, { replication: isMore ? copies + 1 : copies }];
    })),
  });
  const changes: Content[] = [];
  const faults: Fault[] = [];
  let addedMs = Infinity;
  let isAdded = false;
  const change = (atMs: number, content: Content, fault: Partial<Fault> = {}): Content => {
    const turns = hasAdded && random.chance(isAdded ? 250 : 600);
    if (turns) isAdded = !isAdded;
    if (isAdded) addedMs = Math.min(addedMs, atMs);
    const purge = turns && !isAdded && random.chance(400) ? { purge: [added.name] } : {};
    const keyspace = { ...content.keyspace, ...(turns && { [added.name]: isAdded && added.table }) };
    changes.push({ ...content, keyspace, ...purge });
    faults.push({ ...NO_FAULT, kind: "move", atMs, change: changes.length, ...fault });
    return content;
  };
  let content = contentWith(all.slice(0, count), 0);
  const draw = (): Content =>
    contentWith(nextMembers(random, { all, members: content.members, membersMin }), 500);
  const moveCount = random.between(1, 3);
  let atMs = 0;
  for (let index = 0; index < moveCount; index++) {
    atMs += PAUSE_MS + random.below(PAUSE_MS / 2);
    const next = draw();
    const lost = content.members.filter((id) => !next.members.includes(id)).slice(0, 1);
    const byFiles = { kind: "reconfigure", forMs: 200 + random.below(1000) } as const;
    change(atMs, next, withoutFile ? {} : random.pick([{}, {}, {}, byFiles, { replicas: lost }]));
    // The second change cancels the first, keeps its target, or has another one.
    content = random.chance(INTERRUPTED_PER_MILLE)
      ? change(atMs + random.below(INTERRUPTED_MS_MAX), random.pick([content, next, draw()]))
      : next;
    if (random.chance(400) && !withoutFile) {
      const replicas = [random.pick(all)];
      faults.push({ ...NO_FAULT, kind: "edit", atMs: atMs + random.below(PAUSE_MS), replicas, forMs: 200 });
    }
  }
  return { spares, changes, faults, addedMs };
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
