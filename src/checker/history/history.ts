/**
 * A history holds the operations of all clients with their real times, the faults, and the states of the
 * replicas. A history is recorded during a run or read from a file (`histories.md`).
 * @module
 */

/** The library moves stamps at most this far ahead of the clocks, as `guarantees.md` promises. */
const LIBRARY_LEAD_MS = 2500;

/** The part of `clockSpreadMs` that allows for clients that move stamps ahead of the clocks, unseen by the history. */
export const UNSEEN_LEAD_MS = 1100;

/**
 * How far the library may have moved stamps ahead of the clocks. It does so only after a write with an unknown outcome
 * (`client/library/key_order.ts`).
 */
export function libraryLeadMs(operations: readonly Operation[]): number {
  const hasUnknownWrite = operations.some(({ op, outcome }) => op !== "get" && outcome === "info");
  return hasUnknownWrite ? LIBRARY_LEAD_MS : UNSEEN_LEAD_MS;
}

/** Identifies a version of a key. */
export interface HistoryVersion {
  readonly stamp: number;
  readonly origin: string;
}

/** All kinds of operations. The list is part of the file format, so only append to it. */
export const OPS = ["get", "put", "delete", "compare_and_set"] as const;

/** The kind of an operation. */
export type Op = typeof OPS[number];

/** One operation. All times are in milliseconds, and come from one clock. */
export interface Operation {
  /**
   * The client's ID. A client runs one operation at a time, so a client with concurrent requests counts as
   * several clients.
   */
  readonly client: number;
  readonly op: Op;
  readonly key: string;
  /** The value to write, even if the write failed. For a get, the returned value. Absent if there is none. */
  readonly value?: string;
  /** The value that a compare-and-set expects; absent if the key must have no value. */
  readonly expected?: string;
  /** Number of replicas that the consistency level requires; 0 if the level requires none or is unknown. */
  readonly required: number;
  /** The replica that answered, or else the last one that the client tried; empty if unknown. */
  readonly coordinator: string;
  readonly invokedMs: number;
  /** The time at which the operation ended; Infinity if the outcome is unknown. */
  readonly endedMs: number;
  /** The time at which the client stopped waiting, if the outcome is unknown. */
  readonly gaveUpMs?: number;
  /**
   * `ok`: the operation succeeded, even if a get found nothing. `fail`: the operation had no effect. `info`:
   * the outcome is unknown, and the operation may take effect at any later time, or never. A compare-and-set
   * that failed with `conflict` did not find the expected value.
   */
  readonly outcome: "ok" | "fail" | "info";
  /**
   * The version that was written or read, which may be a tombstone. Absent if the version is unknown or a get
   * found no version.
   */
  readonly version?: HistoryVersion;
  /**
   * All versions that a get returned, if there were several. The list includes tombstones and the version of
   * `value`. Invariant: the versions are in descending order.
   */
  readonly siblings?: readonly HeldVersion[];
  /**
   * The causal context of a put or delete: the versions that the client has seen. The write replaces these
   * versions and all versions that these versions replaced, but no others. Absent if the context is unknown
   * or the last write always wins.
   */
  readonly context?: readonly HistoryVersion[];
  /** Replicas that acknowledged the write or answered the read. */
  readonly acked: readonly string[];
  /** The error code. */
  readonly code?: string;
  /** The session of the operation. If absent, each client is a session. */
  readonly session?: string;
  /**
   * Present if the get reported that its result may miss earlier writes of the session. The session
   * guarantees do not apply to such a get.
   */
  readonly maybeStale?: true;
  /**
   * Number of replicas of the key that the coordinator could reach from the invocation until the deadline; 0
   * if the client could not reach the coordinator. Absent if unknown.
   */
  readonly live?: number;
}

/** The loss of a replica's disk. */
export interface DiskLoss {
  readonly replica: string;
  readonly atMs: number;
  /** If the disk was replaced with an earlier copy of itself, the time at which that copy was made. */
  readonly copiedMs?: number;
}

/** A fault during the run. Checkers use only the end of the last fault. The timeline shows all faults. */
export interface HistoryFault {
  readonly atMs: number;
  /**
   * The time at which the fault ended. Absent if unknown or if the fault is instantaneous, like a restart.
   */
  readonly untilMs?: number;
  /** The affected replicas. An empty list means all replicas. */
  readonly replicas: readonly string[];
  /** Description, such as `killed`, `cut off from r3, r4`, `clock +60 s`. */
  readonly text: string;
}

/** The state of a replica at a point in time. */
export interface Snapshot {
  readonly replica: string;
  readonly atMs: number;
  readonly state: FinalState;
}

/** The record of one run. */
export interface History {
  /** All operations. Invariant: the operations of each client are in chronological order. */
  readonly operations: readonly Operation[];
  /** The highest replication factor during the run. */
  readonly copies: number;
  readonly diskLosses: readonly DiskLoss[];
  /** Limit on the difference between the clocks of two replicas; Infinity if unknown. */
  readonly clockSpreadMs: number;
  readonly keyspace?: string;
  /** All replicas, in the order in which the timeline shows them. */
  readonly replicas?: readonly string[];
  /** Limit on the duration of a request. */
  readonly deadlineMs?: number;
  /** Time within which all replicas must converge after the last fault and the last write. */
  readonly convergenceBoundMs?: number;
  readonly faults?: readonly HistoryFault[];
  /**
   * Invariant: the snapshots are in chronological order. The last snapshot of each replica is its final
   * state.
   */
  readonly snapshots?: readonly Snapshot[];
  /**
   * Whether a tombstone is collected once all replicas of its key have it. If so, a deleted key may look like
   * a key that was never written.
   */
  readonly collectsTombstones?: boolean;
  /** The replicas of each key. A key may be omitted if all replicas in `snapshots` hold it. */
  readonly holders?: Holders;
  /**
   * The reason, given by the recorder of the history, why this run cannot pass. If set, the verdict is `unknown` unless
   * the history shows a violation.
   */
  readonly inconclusive?: string;
}

/** The replicas of each key. A key that is not listed is held by all replicas. */
export type Holders = ReadonlyMap<string, ReadonlySet<string>>;

/** The states of the replicas that hold the key. */
export function statesOf(
  key: string,
  states: ReadonlyMap<string, FinalState>,
  holders: Holders | undefined,
): [string, FinalState][] {
  const ids = holders?.get(key);
  return [...states].filter(([replica]) => ids?.has(replica) ?? true);
}

/** A version with its value. The value is null for a tombstone, and absent if unknown. */
export interface HeldVersion extends HistoryVersion {
  readonly value?: string | null;
}

/** The greatest version of a key on one replica. */
export interface HeldKey extends HeldVersion {
  /** All versions if there are several, greatest first. */
  readonly siblings?: readonly HeldVersion[];
}

/** The state of one replica, by key. */
export type FinalState = ReadonlyMap<string, HeldKey>;

/** Creates the state of one key from its versions. */
export function heldKey(versions: readonly [HeldVersion, ...HeldVersion[]]): HeldKey {
  const sorted = [...versions].sort((a, b) => compareVersions(b, a));
  return { ...sorted[0]!, ...(sorted.length > 1 ? { siblings: sorted } : {}) };
}

/** All versions of a key on one replica, greatest first. */
export function heldVersions(held: HeldKey | undefined): readonly HeldVersion[] {
  return held ? held.siblings ?? [held] : [];
}

/** All versions that an operation wrote or read, with their values; empty if no version is known. */
export function touchedVersions({ version, siblings, value }: Operation): readonly HeldVersion[] {
  return siblings ?? (version ? [{ ...version, value: value ?? null }] : []);
}

/**
 * The values that a get returned, or the value of a write. Empty for a deletion or a get that found nothing.
 */
export function touchedValues({ siblings, value }: Operation): readonly string[] {
  if (siblings) return siblings.flatMap((sibling) => sibling.value ?? []);
  return value === undefined ? [] : [value];
}

/** The final state of each replica with a snapshot. */
export function finalStates({ snapshots = [] }: Pick<History, "snapshots">): Map<string, FinalState> {
  return new Map(snapshots.map(({ replica, state }) => [replica, state]));
}

/** Compares versions by stamp, then by origin. */
export function compareVersions(a: HistoryVersion, b: HistoryVersion): number {
  if (a.stamp !== b.stamp) return a.stamp - b.stamp;
  return a.origin < b.origin ? -1 : a.origin > b.origin ? 1 : 0;
}
