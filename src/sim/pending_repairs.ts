/** Finds the repairs that are under way in a run, from what the replicas report in their status. @module */
import { counted } from "../base/counted.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { type Keyspace, keyspacesOf } from "../placement/keyspace.ts";
import type { GroupStatus, PeerStatus, Status } from "../protocol/status.ts";
import type { SimReplica } from "./world/sim_replica.ts";

/** A replica's copy of a keyspace that has yet to catch up. */
export interface PendingRepair {
  readonly keyspace: string;
  readonly replica: string;
  /** A clause, such as "r1 had 3 hints for r2". */
  readonly reason: string;
  /** Set if the replica is starting, so that its data is not known. */
  readonly isStarting?: boolean;
}

/**
 * The repairs that were pending at the two times at which copies are compared: before the final reads, and at
 * the end.
 */
export interface PendingRepairs {
  readonly beforeReads: readonly PendingRepair[];
  readonly atEnd: readonly PendingRepair[];
  /** The time at which the final reads began. */
  readonly readsFromMs: number;
}

/**
 * Finds the pending repairs of a run. Create it when the faults end, because it counts anti-entropy passes from
 * then on.
 */
export class RepairWatch {
  readonly #replicas: readonly SimReplica[];
  readonly #healedMs: number;
  /** For each replica, how many of its anti-entropy passes had been interrupted when the faults ended. */
  readonly #interrupted: ReadonlyMap<string, number>;

  constructor(replicas: readonly SimReplica[], healedMs: number) {
    this.#replicas = replicas;
    this.#healedMs = healedMs;
    this.#interrupted = new Map(replicas.map(({ id, status }) => [id, interruptedPasses(status)]));
  }

  pending(config: ClusterConfig, nowMs: number): PendingRepair[] {
    const statuses = this.#replicas.flatMap(({ status }) => status ?? []);
    return [...keyspacesOf(config).values()].flatMap((keyspace) =>
      this.#replicas.filter(({ id, isDown }) => keyspace.isHeldBy(id) && !isDown).flatMap(
        ({ id, isReady }) => {
          const copy = { keyspace: keyspace.name, replica: id };
          const own = statuses.find((status) => status.id === id);
          if (!isReady || own === undefined) {
            return { ...copy, reason: `${id} was starting`, isStarting: true };
          }
          const reason = this.#reasonFor(own, { keyspace, statuses, nowMs });
          return reason === undefined ? [] : { ...copy, reason };
        },
      )
    );
  }

  #reasonFor(own: Status, { keyspace, statuses, nowMs }: {
    readonly keyspace: Keyspace;
    readonly statuses: readonly Status[];
    readonly nowMs: number;
  }): string | undefined {
    const { name, config: { mode, hintedHandoff, antiEntropy } } = keyspace;
    if (own.recovering) return `${own.id} was recovering`;
    if (mode === "strong") {
      const lastIndex = Math.max(...statuses.map((status) => groupOf(status, name)?.last ?? 0));
      const leftCount = lastIndex - (groupOf(own, name)?.applied ?? 0);
      return leftCount > 0 ? `${own.id} had not applied the whole log` : undefined;
    }
    if (keyspace.gainsKeys(own.id)) return `keys were moving to ${own.id}`;
    for (const other of statuses.filter((status) => status !== own)) {
      const hintCount = hintedHandoff ? peerOf(other, own)?.hints ?? 0 : 0;
      if (hintCount > 0) return `${other.id} had ${counted(hintCount, "hint")} for ${own.id}`;
      if (antiEntropy && keyspace.isSharedBy(own.id, other.id) && this.#areComparing([own, other], nowMs)) {
        return `${own.id} and ${other.id} had not finished comparing their copies`;
      }
    }
    return undefined;
  }

  /**
   * Whether two replicas are still working on their first anti-entropy pass since the faults ended. Only that
   * pass can excuse a difference between their copies, because it must make them equal. Returns false if the
   * replicas are not even attempting the pass.
   */
  #areComparing([one, other]: readonly [Status, Status], nowMs: number): boolean {
    const views = [peerOf(one, other), peerOf(other, one)];
    if (views.some((view) => (view?.agreed_ms_ago ?? Infinity) <= nowMs - this.#healedMs)) return false;
    const awaitsLink = views.some((view) => view?.alive === false);
    // A replica takes part in one pass at a time, so a pass with any peer delays this one.
    const isBusy = [one, other].some(({ peers }) => peers.some(({ repair }) => repair !== undefined));
    const mustRetry = [one, other].some((each) => interruptedPasses(each) > this.#interrupted.get(each.id)!);
    return awaitsLink || isBusy || mustRetry || other.recovering;
  }
}

function peerOf({ peers }: Status, peer: Status): PeerStatus | undefined {
  return peers.find(({ id }) => id === peer.id);
}

function groupOf({ groups }: Status, name: string): GroupStatus | undefined {
  return groups?.find(({ keyspace }) => keyspace === name);
}

function interruptedPasses(status: Status | undefined): number {
  const counters = status?.counters ?? {};
  return (counters["anti_entropy_ended_failed"] ?? 0) + (counters["anti_entropy_ended_busy"] ?? 0);
}
