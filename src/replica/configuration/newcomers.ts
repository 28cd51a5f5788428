/**
 * Tracks which members are so new that clients may not know them yet. A client learns of a member only from the status
 * of another one, so it loses the cluster for good if all members that it knows leave too soon.
 * @module
 */
import { isWithout } from "../../config/agreed.ts";
import type { Member } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import { DISCOVERY_MS } from "../../protocol/limits.ts";

export class Newcomers {
  /** For each member, since when the status of this replica has listed it. */
  #listedMs: ReadonlyMap<ReplicaId, number> | undefined;

  /**
   * Called for each configuration that the replica runs. At startup, only the members that are joining count as new,
   * because an earlier process has listed the others.
   */
  onRunning(nowMs: number, members: readonly Member[], { former }: Agreed): void {
    const before = this.#listedMs;
    const listedMsOf = (id: ReplicaId): number => {
      if (before !== undefined) return before.get(id) ?? nowMs;
      const isJoining = former !== undefined && isWithout({ content: former }, id);
      return isJoining ? nowMs : -Infinity;
    };
    this.#listedMs = new Map(members.map(({ id }) => [id, listedMsOf(id)]));
  }

  /** Whether a client of this replica may not have learned of this member yet. */
  has(nowMs: number, id: ReplicaId): boolean {
    return nowMs - (this.#listedMs?.get(id) ?? nowMs) < DISCOVERY_MS;
  }
}
