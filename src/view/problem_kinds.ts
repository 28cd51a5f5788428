/** The kinds of problems, and the one table of their ranks and effects. @module */
import type { WarningKind } from "../base/warnings.ts";

/**
 * The kinds of problems: the warnings of a single replica, and the problems that the client derives from the
 * statuses.
 */
export type ProblemKind =
  | WarningKind
  | "address"
  | "cut"
  | "disk_full"
  | "down"
  | "files_differ"
  | "fork"
  | "healing"
  | "injected"
  | "leaderless"
  | "limited"
  | "no_copy"
  | "recovering"
  | "slow_link"
  | "split"
  | "stalled"
  | "starting"
  | "stray"
  | "unserved"
  | "versions";

/** The kind of a warning that only a later version of quartet knows. It has no entry in `TRAITS`. */
export type LaterKind = string & { readonly __kind: "later" };

interface Traits {
  /**
   * The position in the list of causes; kinds without a rank come last. If several causes explain a broken link,
   * the one with the lowest rank is blamed, except that injected message loss and delay are blamed last.
   */
  readonly rank?: number;
  /** The problem can explain why a link between replicas is down. */
  readonly separates?: true;
  /** The problem can make requests fail, or prevent an election. */
  readonly disrupts?: true;
  /** The problem may be an effect of a problem of these kinds on the same replica. */
  readonly follows?: readonly ProblemKind[];
  /** The problem may be an effect of waiting for other replicas that have problems. */
  readonly waits?: true;
  /** The problem concerns the whole cluster, so the reports of several replicas are merged into one. */
  readonly isShared?: true;
  /** What users notice, for the summary of the effects. */
  readonly effect?: string;
}

const SEPARATING = { separates: true, disrupts: true } as const;
const SLOW = { disrupts: true, effect: "requests are slower" } as const;

const TRAITS: Readonly<Record<ProblemKind, Traits>> = {
  // The kinds in this block put data at risk. They are listed first, and never as the effect of another kind.
  split: { rank: 1, disrupts: true },
  fork: { rank: 2, disrupts: true },
  stray: { rank: 3, ...SEPARATING },
  keys_lost: { rank: 4 },
  damaged_copy: { rank: 5 },
  copies_differ: { rank: 6, isShared: true },
  log_contradicted: { rank: 7 },

  down: { rank: 8, ...SEPARATING },
  injected: { rank: 9, ...SEPARATING },
  files_differ: { rank: 10, ...SEPARATING },
  rejected: { rank: 11, ...SEPARATING },
  address: { rank: 12, ...SEPARATING },
  unreachable: { rank: 13, ...SEPARATING },
  cut: { rank: 14, ...SEPARATING },

  healing: { disrupts: true },
  starting: { disrupts: true },
  recovering: { disrupts: true },
  disk_full: { disrupts: true },
  memory: { disrupts: true },
  clock: { disrupts: true },
  slow_disk: SLOW,
  slow_replica: SLOW,
  slow_network: SLOW,
  slow_link: SLOW,
  slow_peer: {},

  copy_renewed: {
    disrupts: true,
    follows: ["damaged_copy", "recovering", "copy_renewed"],
    effect: "a copy is excluded until it is rebuilt",
  },
  no_copy: {
    disrupts: true,
    follows: ["split", "damaged_copy", "copy_renewed", "recovering", "disk_full", "memory"],
  },
  clock_ahead: {
    disrupts: true,
    follows: ["clock"],
    effect: "a replica whose clock is ahead refuses writes",
  },
  slow_writes: { ...SLOW, follows: ["slow_disk"] },
  stalled: {
    disrupts: true,
    follows: ["slow_disk", "slow_writes", "disk_full"],
    effect: "writes wait for a disk",
  },

  unserved: { waits: true },
  leaderless: { waits: true, disrupts: true },
  hints_dropped: { waits: true, effect: "hints are dropped" },
  tombstones: { waits: true, effect: "tombstones pile up" },
  surplus: { waits: true, effect: "keys that have moved are not yet deleted" },
  failing_requests: { waits: true, effect: "requests have failed in the last seconds" },

  restore: { isShared: true },
  edit: { isShared: true },
  configuration: { isShared: true },
  certificate: {},
  connections: {},
  consent: {},
  limited: {},
  open_files: {},
  second_cluster: {},
  versions: {},
};

export function traitsOf(kind: ProblemKind | LaterKind): Traits {
  return Object.hasOwn(TRAITS, kind) ? TRAITS[kind as ProblemKind] : {};
}

/** The kinds that have a trait, in the order of the table. */
export function kindsWith(trait: keyof Traits): ProblemKind[] {
  return (Object.keys(TRAITS) as ProblemKind[]).filter((kind) => TRAITS[kind][trait] !== undefined);
}
