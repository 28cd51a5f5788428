/**
 * Generates random changes of a cluster. Replicas join, leave, are replaced or lost, keyspaces and settings get other
 * values, and a keyspace comes and goes. Most changes are requests, some are edited files, and many are cancelled or
 * overtaken soon after their start.
 * @module
 */
import type { Random } from "../../base/random.ts";
import { type ConfigDraw, editsOf, KIND_KEYS, type Tables, type Values } from "./draw_config.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

/** The changes, and the faults that apply them. */
export interface DrawnChanges {
  /** The number of replicas that are not members at first. */
  readonly spares: number;
  readonly changes: Scenario["changes"];
  readonly faults: readonly Fault[];
  /** The keyspaces that begin without data, each with the number of the change that creates it. */
  readonly created: readonly { readonly name: string; readonly table: Values; readonly change: number }[];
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

/** Chance that a change keeps the members. */
const SAME_MEMBERS_PER_MILLE = 300;

/** Chance that a change includes settings. */
const SETTINGS_PER_MILLE = 500;

/** What `drawMoves` starts from. */
interface MovePlan {
  readonly draw: ConfigDraw;
  /** The first configuration, and in addition the keyspace `added`, which comes and goes. */
  readonly tables: Tables;
  readonly added: string;
  readonly withoutFile?: boolean | undefined;
  readonly copiesMin?: number | undefined;
  /** The mode of all keyspaces, if it is given. */
  readonly mode?: string | undefined;
}

/** Generates the changes of a cluster. */
export function drawMoves(random: Random, plan: MovePlan): DrawnChanges {
  const { draw, withoutFile } = plan;
  const spares = random.between(1, 2);
  const all = Array.from({ length: plan.tables.members.length + spares }, (_, index) => replicaName(index));
  const log = new ChangeLog(random, plan);
  const drawNext = (present: Tables): Tables => {
    const members = random.chance(SAME_MEMBERS_PER_MILLE) && !withoutFile
      ? present.members
      : nextMembers(random, { all, members: present.members, membersMin: draw.membersMin(present) });
    if (withoutFile) return draw.withOtherKeys(draw.withMembers(present, members), ["replication"]);
    const next = draw.withOtherKeys(draw.withMembers(present, members));
    return random.chance(SETTINGS_PER_MILLE) ? draw.withOtherSettings(next) : next;
  };
  const moveCount = random.between(1, 3);
  let atMs = 0;
  for (let index = 0; index < moveCount; index++) {
    atMs += PAUSE_MS + random.below(PAUSE_MS / 2);
    const present = log.tables;
    const next = drawNext(present);
    const leaving = present.members.filter((id) => !next.members.includes(id));
    const lost = { replicas: leaving.slice(0, plan.copiesMin === 1 ? 0 : 1) };
    const byFiles = { kind: "reconfigure", forMs: 200 + random.below(1000) } as const;
    log.add(next, { atMs, ...!withoutFile && random.pick([{}, {}, {}, byFiles, lost]) });
    // Often interrupt the change with a second change, which returns to the previous configuration, repeats the
    // same target, or has a new target.
    if (random.chance(INTERRUPTED_PER_MILLE)) {
      const second = random.pick([present, next, drawNext(present)]);
      log.add(second, { atMs: atMs + random.below(INTERRUPTED_MS_MAX) });
    }
    if (random.chance(400) && !withoutFile) {
      const replicas = [random.pick(all)];
      log.faults.push({
        ...NO_FAULT,
        kind: "edit",
        atMs: atMs + random.below(PAUSE_MS),
        replicas,
        forMs: 200,
      });
    }
  }
  return { spares, changes: log.changes, faults: log.faults, created: log.created };
}

/**
 * Records each change with the fault that applies it. A change may also create, drop or purge the keyspace
 * `added`.
 */
class ChangeLog {
  readonly changes: Values[] = [];
  readonly faults: Fault[] = [];
  readonly created: DrawnChanges["created"][number][] = [];
  /** The configuration after the last change. It has the keyspace `added` even while that is dropped. */
  tables: Tables;
  readonly #random: Random;
  readonly #plan: MovePlan;
  readonly #hasAdded: boolean;
  #state: "new" | "declared" | "dropped" | "purged" = "new";

  constructor(random: Random, plan: MovePlan) {
    this.#random = random;
    this.#plan = plan;
    this.#hasAdded = random.chance(ADDED_PER_MILLE) && !plan.withoutFile;
    this.tables = plan.tables;
  }

  add(target: Tables, fault: Partial<Fault>): void {
    const { added } = this.#plan;
    const before = this.#state;
    const state = this.#nextState();
    this.#state = state;
    const isCreated = state === "declared" && before !== "declared";
    const next = this.#withAdded(target, { isCreated, isPurged: before === "purged" });
    const table = next.keyspace[added]!;
    const { [added]: _, ...others } = next.keyspace;
    this.changes.push({
      members: next.members,
      keyspace: { ...others, [added]: state === "declared" && table },
      settings: editsOf(this.tables, next),
      ...state === "purged" && before !== "purged" && { purge: [added] },
    });
    const change = this.changes.length;
    if (isCreated && before !== "dropped") this.created.push({ name: added, table, change });
    // After a purge, apply every change by request and never by edited files. A file cannot purge, and a
    // replica refuses to start if its file gives a keyspace another kind than its stored data has.
    const hasPurged = this.changes.some(({ purge }) => purge !== undefined);
    this.faults.push({ ...NO_FAULT, kind: "move", change, ...fault, ...hasPurged && { kind: "move" } });
    this.tables = next;
  }

  #nextState(): "new" | "declared" | "dropped" | "purged" {
    const isDeclared = this.#state === "declared";
    if (!this.#hasAdded || !this.#random.chance(isDeclared ? 450 : 750)) return this.#state;
    if (!isDeclared) return "declared";
    return this.#random.chance(400) ? "purged" : "dropped";
  }

  /**
   * Draws new values for the keyspace `added` when it is created again. Its kind (`KIND_KEYS`) may change only
   * after a purge.
   */
  #withAdded(
    target: Tables,
    { isCreated, isPurged }: { readonly isCreated: boolean; readonly isPurged: boolean },
  ): Tables {
    const { draw, added, mode } = this.#plan;
    const present = this.tables.keyspace[added]!;
    const wanted = target.keyspace[added]!;
    const isKept = KIND_KEYS.every((key) => present[key] === wanted[key]);
    if (!isCreated && isKept) return target;
    const kind = Object.fromEntries(KIND_KEYS.map((key) => [key, present[key]]));
    return draw.withKeyspace(target, added, isCreated && isPurged ? { mode } : kind);
  }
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
