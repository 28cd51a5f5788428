/**
 * The types of request traces. A trace lists the steps of one request, as its coordinator and the replica
 * that forwarded it saw them. Wire format: only append.
 * @module
 */
import type { ErrorCode } from "./error_codes.ts";
import type { Level } from "./level.ts";
import type { VersionName } from "./version_name.ts";

/** The events in a trace. `manual/protocol.md` explains them. */
export type TraceWord =
  | "received"
  | "forwarded"
  | "parked"
  | "logged"
  | "committed"
  | "confirmed"
  | "stamped"
  | "asked"
  | "not_asked"
  | "stored"
  | "owed_kept"
  | "acked"
  | "searched"
  | "answered"
  | "refused"
  | "died"
  | "deadline"
  | "level_met"
  | "failed"
  | "repairing"
  | "repaired"
  | "owed"
  | "hint_kept"
  | "hint_waits"
  | "hint_dropped"
  | "cut";

/** One step of a request. The optional fields depend on `what`. */
export interface TraceStep {
  /** Milliseconds since the client's request arrived at the first replica, to the microsecond. */
  readonly at_ms: number;
  /**
   * What happened, such as "received", "stored" or "level_met". The section "Traces" of `quartet help protocol`
   * explains the names. A newer version of quartet may send other names.
   */
  readonly what: string;
  /** The replica involved, for events that involve a single replica. */
  readonly replica?: string;
  /** The replicas involved, in id order, for events that can involve several replicas. */
  readonly replicas?: readonly string[];
  readonly level?: Level;
  /** The number of replicas that the consistency level requires. */
  readonly required?: number;
  /** The place of an entry in the Raft log. */
  readonly index?: number;
  readonly term?: number;
  /** The version that was written or read; absent if an answer had none. */
  readonly version?: VersionName;
  /** Set if `version` is a delete. */
  readonly deleted?: true;
  /** A newer version that the replica already had, which wins over the write. */
  readonly superseded_by?: VersionName;
  /** The replica is recovering, so its answer does not count towards the level. */
  readonly recovering?: true;
  readonly code?: ErrorCode;
  readonly message?: string;
}
