/**
 * Records the operations and faults of a cluster of real processes, as a history that the consistency checkers can
 * judge.
 * @module
 */
import { performance } from "../base/real_time.ts";
import {
  type DiskLoss,
  type FinalState,
  type History,
  type HistoryFault,
  libraryLeadMs,
  type Operation,
  type Snapshot,
} from "../checker/history/history.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import { describeFault, type RealFault } from "./real_fault.ts";

/** The record of one cluster. Times are in milliseconds since the record was created. */
export class RealRecord {
  readonly #startedMs = performance.now();
  readonly #operations = new Map<string, Operation[]>();
  readonly #diskLosses: DiskLoss[] = [];
  readonly #faults: HistoryFault[] = [];
  /** The smallest and the greatest clock skew of all faults. */
  #skewMs = { least: 0, greatest: 0 };

  get nowMs(): number {
    return performance.now() - this.#startedMs;
  }

  /** Records an operation that has ended. */
  onOperation(keyspace: string, operation: Operation): void {
    const operations = this.#operations.get(keyspace);
    if (operations) operations.push(operation);
    else this.#operations.set(keyspace, [operation]);
  }

  /** Records a fault that begins now. */
  onFault(fault: RealFault): void {
    const { replicas, forMs = 0, skewMs = 0 } = fault;
    const atMs = this.nowMs;
    this.#faults.push({
      atMs,
      ...(forMs > 0 ? { untilMs: atMs + forMs } : {}),
      replicas,
      text: describeFault(fault),
    });
    const { least, greatest } = this.#skewMs;
    this.#skewMs = { least: Math.min(least, skewMs), greatest: Math.max(greatest, skewMs) };
  }

  /**
   * Records that a data directory was deleted. Requires: the replica is down, because a running replica could still
   * acknowledge writes after the recorded time, and they would be lost with the directory.
   */
  onDiskLoss(replica: string): void {
    this.#diskLosses.push({ replica, atMs: this.nowMs });
  }

  /**
   * The history of one keyspace. `states` contains the versions that its replicas store now. Throws
   * `TypeError` if the keyspace has no operations.
   */
  history(
    { name: keyspace, replication }: Pick<KeyspaceConfig, "name" | "replication">,
    replicas: readonly string[],
    states: ReadonlyMap<string, FinalState>,
  ): History {
    const operations = this.#operations.get(keyspace);
    if (operations === undefined) throw new TypeError(`no recorded request to keyspace ${keyspace}`);
    const atMs = this.nowMs;
    return {
      operations: [...operations],
      copies: replication,
      diskLosses: [...this.#diskLosses],
      clockSpreadMs: this.#skewMs.greatest - this.#skewMs.least + libraryLeadMs(operations),
      keyspace,
      replicas,
      faults: [...this.#faults],
      snapshots: [...states].map(([replica, state]): Snapshot => ({ replica, atMs, state })),
    };
  }
}
