/** The options with which a caller fixes what a seed would otherwise decide. @module */
import type { Coordination, KeyspaceConfig } from "../../config/keyspace.ts";
import type { Partitioner } from "../../membership/partitioner.ts";
import type { Level } from "../../protocol/level.ts";
import type { Drawn } from "../faults/draw.ts";
import type { LastingFault, Shortage } from "./draw_room.ts";

/** The consistency levels for writes and for reads, in that order. */
export type LevelPair = readonly [readonly Level[], readonly Level[]];

/** Options for generating a scenario. Most options override a random choice. */
export interface DrawOptions {
  /** The kinds of faults. */
  readonly faults?: readonly Drawn[];
  /** The levels of writes and reads. */
  readonly levels?: LevelPair;
  readonly readRepair?: KeyspaceConfig["readRepair"];
  readonly partitioner?: Partitioner;
  readonly antiEntropy?: boolean;
  readonly hintedHandoff?: boolean;
  readonly coordination?: Coordination;
  readonly siblings?: boolean;
  readonly mode?: KeyspaceConfig["mode"];
  /**
   * Whether replicas join and leave, and keys move. If unset, the seed decides, but there are no moves with
   * `faults`, `expiry` or `restores`.
   */
  readonly moves?: boolean;
  /**
   * Whether the cluster runs without a cluster file, and so changes its members even without a majority. Needs
   * `moves`.
   */
  readonly withoutFile?: boolean;
  /** Whether the cluster grows from one replica, which later loses its directory. Needs `moves`. */
  readonly founder?: boolean;
  /** Whether a directory is put back from an older copy. */
  readonly restores?: boolean;
  /** Whether clients use sessions. */
  readonly sessions?: boolean;
  /**
   * Whether clients are programs that use the library. If unset, the seed decides, provided that no option
   * other than `moves` is given.
   */
  readonly library?: boolean;
  /**
   * Makes programs issue many calls. With `backlogs`, they begin up to thousands of calls at once in a healthy
   * cluster. With `outage`, they make calls at a steady rate during a lasting outage. With `fail_fast`, that outage
   * is designed to test the client option of the same name.
   */
  readonly load?: "backlogs" | "outage" | "fail_fast";
  /** A fault that outlasts the requests. The other options then have no effect. */
  readonly lasting?: LastingFault;
  /**
   * Generates dozens of strong keyspaces that run short of this resource. The other options then have no
   * effect.
   */
  readonly shortage?: Shortage;
  /**
   * Whether the replicas are in distant regions, and are wiped so that they must fetch their data again. If
   * unset, the seed decides, provided that no option other than `moves` is given.
   */
  readonly regions?: boolean;
  /** Whether all keyspaces are strong and start with `leader_lease` on, and faults try to break the lease. */
  readonly lease?: boolean;
  /** Whether the only faults are clean stops, after which watches must resume from their cursors. */
  readonly restarts?: boolean;
  /** Whether most seeds get a client that scans in both directions. Also applies if no option is given at all. */
  readonly scans?: boolean;
  /** Whether clients delete keys. */
  readonly hasDeletes?: boolean;
  /**
   * Whether values expire while some clocks are wrong. If unset, the seed decides, but nothing expires with
   * `moves`, `mode`, `library` or `founder`.
   */
  readonly expiry?: boolean;
  /**
   * Whether clients contend for expiring strong keys. Needs `expiry`. If unset, true only if no option is
   * given.
   */
  readonly locks?: boolean;
  /** Whether settings are drawn from their whole permitted ranges. Only safety is judged then, not liveness. */
  readonly extremes?: boolean;
  /**
   * The lowest replication factor to draw; by default the number of members minus 1. If no option other than
   * `moves` is given, some seeds pick a value from `COPIES_MIN` instead.
   */
  readonly copiesMin?: number;
  /** The grace period of tombstones. */
  readonly graceMs?: number;
}
