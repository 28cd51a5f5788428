/** The configuration of one keyspace: how its keys are placed and replicated. @module */
import { advised } from "../base/problem.ts";
import { type Partitioner, PARTITIONERS } from "../membership/partitioner.ts";
import {
  EVENTUAL_LEVELS,
  type Level,
  LEVELS,
  parseLevel,
  requiredCount,
  STRONG_LEVELS,
} from "../protocol/level.ts";
import { MEMBERS_MAX, SIBLINGS_CEILING } from "../protocol/limits.ts";
import type { Domain, Table } from "./table.ts";

/**
 * The modes of a keyspace. `eventual`: copies become equal eventually. `strong`: replicas agree on each write
 * before the write is acknowledged (Raft).
 */
export const MODES = ["eventual", "strong"] as const;

/** Fields that have no effect in strong keyspaces. */
const EVENTUAL_FIELDS = [
  "read_repair",
  "hinted_handoff",
  "anti_entropy",
  "siblings",
  "siblings_max",
  "coordination",
];

/** The pattern for the names of clusters, replicas and keyspaces. */
export const NAME = /^[a-z0-9][a-z0-9_-]{0,31}$/;

/** Ways to choose the coordinator of a request. */
const COORDINATIONS = ["asked", "spread"] as const;

/** One of `COORDINATIONS`. */
export type Coordination = typeof COORDINATIONS[number];

/**
 * The keys of `[keyspace.NAME]`, with their defaults and allowed values. `replication` is further limited by the
 * number of members, and `default_level` by the mode. The simulator draws its random keyspaces from this table.
 */
export const KEYSPACE_KEYS = {
  mode: { fallback: "eventual", allowed: MODES },
  keys: { fallback: "byte", allowed: ["byte", "text"] },
  partitioner: { fallback: "all", allowed: PARTITIONERS },
  replication: { fallback: MEMBERS_MAX, min: 1, max: MEMBERS_MAX },
  default_level: { fallback: "QUORUM", allowed: LEVELS },
  read_repair: { fallback: "background", allowed: ["background", "blocking", "off"] },
  hinted_handoff: { fallback: true, allowed: [true, false] },
  anti_entropy: { fallback: true, allowed: [true, false] },
  siblings: { fallback: false, allowed: [true, false] },
  siblings_max: { fallback: 64, min: 1, max: SIBLINGS_CEILING },
  coordination: { fallback: "asked", allowed: COORDINATIONS },
  leader_lease: { fallback: false, allowed: [true, false] },
} as const satisfies Readonly<Record<string, Domain>>;

/** The placement of the keys of one keyspace. */
export interface Placed {
  readonly partitioner: Partitioner;
  /** The replication factor N. `partitioner` chooses the N replicas of each key. */
  readonly replication: number;
  /** The ids of the replicas from which the partitioner chooses. The default is all members. */
  readonly on?: readonly string[] | undefined;
}

/** The configuration of one keyspace. */
export interface KeyspaceConfig extends Placed {
  readonly name: string;
  readonly mode: typeof MODES[number];
  /** The type of the keys. `byte`: integers 0–255. `text`: UTF-8, 1 to 1024 bytes. */
  readonly keys: "byte" | "text";
  /**
   * The placement to which the keys of an eventual keyspace are copied, in the step `copy` of a move. Replicas that
   * are only in this placement store the keys too, but do not count towards levels.
   */
  readonly next?: Placed | undefined;
  /**
   * The placement that the keys are leaving, in the step `hand over` of a move. Its replicas may still have writes
   * that the current replicas lack. Invariant: `next` and `former` are never both set.
   */
  readonly former?: Placed | undefined;
  /**
   * Whether a request must meet its consistency level twice: among the current replicas, and among those of `next`. Set
   * at the end of the step `copy` of a move, before the replicas of `next` take over.
   */
  readonly isJoint?: boolean;
  readonly defaultLevel: Level;
  readonly readRepair: "background" | "blocking" | "off";
  readonly hintedHandoff: boolean;
  /** Whether replicas compare their copies periodically and repair differences. */
  readonly antiEntropy: boolean;
  /** Whether concurrent values are kept as siblings until a client that has read them writes the key. */
  readonly siblings: boolean;
  /** Once a key has this many versions, a coordinator refuses any write that would add a sibling. */
  readonly siblingsMax: number;
  /**
   * How the coordinator of a request is chosen. `asked`: the replica that receives the request, if that
   * replica is able to coordinate. `spread`: round robin over the live replicas of the key.
   */
  readonly coordination: Coordination;
  /** Whether the leader of a strong keyspace answers reads alone while it holds a lease (`consensus/lease.ts`). */
  readonly leaderLease: boolean;
}

/** The second placement of a keyspace during a move: the next one, or the former one. */
export function secondPlacementOf({ next, former }: KeyspaceConfig): Placed | undefined {
  return next ?? former;
}

/** Whether the keys are moving to other replicas. The keys of a strong keyspace move only in the step `hand over`. */
export function isMoving(keyspace: KeyspaceConfig): boolean {
  return secondPlacementOf(keyspace) !== undefined;
}

/** Reads a keyspace from its TOML table, and reports problems through `table.problem`. */
export function parseKeyspace(name: string, table: Table, memberCount: number): KeyspaceConfig {
  if (!NAME.test(name)) {
    table.problem(
      "",
      advised(
        `"${name}" is not a keyspace name`,
        "allowed: 1 to 32 of a–z, 0–9, - and _, not starting with - or _",
      ),
    );
  }
  const mode = table.choice("mode", KEYSPACE_KEYS.mode);
  const isStrong = mode === "strong";
  const keys = table.choice("keys", KEYSPACE_KEYS.keys);
  const partitioner = table.choice("partitioner", KEYSPACE_KEYS.partitioner);
  if (partitioner === "byte-ordered" && keys !== "byte") {
    table.problem(
      "partitioner",
      advised("byte-ordered needs byte keys", 'set keys = "byte", or use consistent-hash or all'),
    );
  }
  // The maximum is at least 1. Why: a file without replicas should get only one problem, which is reported
  // elsewhere.
  const countMax = Math.max(1, memberCount);
  const replication = table.integer("replication", {
    ...KEYSPACE_KEYS.replication,
    fallback: countMax,
    max: countMax,
  });
  const levels = isStrong ? STRONG_LEVELS : EVENTUAL_LEVELS;
  const fallback = isStrong ? "LINEARIZABLE" : KEYSPACE_KEYS.default_level.fallback;
  const levelText = table.has("default_level")
    ? table.word("default_level", /./, levels.join(", "))
    : fallback;
  const level = parseLevel(levelText);
  const isAllowed = level !== undefined && levels.includes(level);
  if (!isAllowed && levelText !== "") {
    table.problem(
      "default_level",
      advised(
        `"${levelText.toUpperCase()}" is not a level of this keyspace`,
        `allowed: ${levels.join(", ")}`,
      ),
    );
  }
  const defaultLevel = isAllowed ? level : fallback;
  if (requiredCount(defaultLevel, replication) > replication) {
    table.problem(
      "default_level",
      `${defaultLevel} needs more copies than replication = ${replication}`,
    );
  }
  if (isStrong) checkStrong(table, partitioner);
  const readRepair = table.choice("read_repair", KEYSPACE_KEYS.read_repair);
  const hintedHandoff = table.boolean("hinted_handoff", KEYSPACE_KEYS.hinted_handoff);
  const antiEntropy = table.boolean("anti_entropy", KEYSPACE_KEYS.anti_entropy);
  const coordination = table.choice("coordination", KEYSPACE_KEYS.coordination);
  const siblings = table.boolean("siblings", KEYSPACE_KEYS.siblings);
  if (table.has("siblings_max") && !siblings && !isStrong) {
    table.problem(
      "siblings_max",
      advised("has no effect without siblings", "set siblings = true, or remove it"),
    );
  }
  const siblingsMax = table.integer("siblings_max", KEYSPACE_KEYS.siblings_max);
  const leaderLease = table.boolean("leader_lease", KEYSPACE_KEYS.leader_lease);
  if (table.has("leader_lease") && !isStrong) {
    table.problem("leader_lease", advised('has no effect without mode = "strong"', "remove it"));
  }
  table.refuseUnknown(Object.keys(KEYSPACE_KEYS));
  return {
    name,
    mode,
    keys,
    partitioner,
    replication,
    defaultLevel,
    readRepair: isStrong ? "off" : readRepair,
    hintedHandoff: hintedHandoff && !isStrong,
    antiEntropy: antiEntropy && !isStrong,
    siblings,
    siblingsMax,
    coordination,
    leaderLease,
  };
}

function checkStrong(table: Table, partitioner: Partitioner): void {
  if (partitioner !== "all") {
    table.problem(
      "partitioner",
      advised("a strong keyspace has one log for all its keys", 'use "all", or remove it'),
    );
  }
  for (const field of EVENTUAL_FIELDS.filter((name) => table.has(name))) {
    table.problem(
      field,
      advised('has no effect with mode = "strong", where replicas agree on each write', "remove it"),
    );
  }
}

/**
 * Whether a tombstone is collected once all replicas of its key are known to have it (HAZARD H14).
 *
 * Keyspaces with siblings keep their tombstones. To collect tombstones, a replica must refuse old versions unless
 * anti-entropy delivers them. But a new write is replicated together with all siblings of its key, however old. The
 * write would either have to wait for anti-entropy, or be stored without the old siblings. In the second case, a client
 * that reads the write would get a vector clock that covers siblings it has not seen, and its next write would replace
 * them (HAZARD H10).
 */
export function collectsTombstones({ antiEntropy, siblings }: KeyspaceConfig): boolean {
  return antiEntropy && !siblings;
}
