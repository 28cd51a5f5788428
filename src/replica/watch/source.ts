/** The interface through which watches read the changes of one keyspace. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { WatchHistory } from "./history.ts";
import type { ChangedState, KeptChange } from "./kept_change.ts";

/** Reports the changes of one keyspace. */
export interface ChangeSource {
  readonly history: WatchHistory;
  /**
   * The history name to put in a watcher's cursors; undefined while this replica cannot report changes.
   * `from` is the watching replica, or undefined for a client.
   */
  nameFor(from: ReplicaId | undefined): string | undefined;
  /** The error that prevents this replica from reporting changes, if any. */
  readonly problem: Failure | undefined;
  /** Whether this replica may lack the latest changes. Called at least once per tick. */
  isStale(nowMs: number): boolean;
  /** Whether `change` should be reported to the watcher `from`. */
  isFor(from: ReplicaId | undefined, change: KeptChange): boolean;
  /** The state to report for a change. */
  stateOf(change: KeptChange): ChangedState;
}
