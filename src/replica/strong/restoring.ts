/**
 * Chooses the copy from which a strong keyspace continues after all its replicas were started with `--restore`.
 *
 * An election would not do: a majority of older copies could outvote the newest one. So the members wait for each
 * other, and the one with the most recent log continues alone, as with `--accept-loss`.
 * @module
 */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { RestoredCopy } from "../messages/group.ts";

/** The interval between two reports to the other replicas. */
const REPORT_MS = 200;

/** A copy, and the last forced recovery that it knows. */
export type Ranked = Omit<RestoredCopy, "kind"> & { readonly generation: number };

/** The copy of a replica that belongs to no group, or has only a part of a snapshot. */
export const NO_COPY: Ranked = { generation: 0, term: 0, index: 0, applied: 0 };

/** The copies that one restored member has heard of. */
export class Restoring {
  readonly #replicas: readonly ReplicaId[];
  readonly #copies = new Map<ReplicaId, Ranked>();
  #reportedMs = -Infinity;

  constructor(replicas: readonly ReplicaId[]) {
    this.#replicas = replicas;
  }

  onCopy(id: ReplicaId, copy: Ranked): void {
    this.#copies.set(id, copy);
  }

  /** Whether the next report is due. If so, the interval begins again. */
  takeReport(nowMs: number): boolean {
    if (nowMs - this.#reportedMs < REPORT_MS) return false;
    this.#reportedMs = nowMs;
    return true;
  }

  /** The replicas that have not reported. */
  get missing(): ReplicaId[] {
    return this.#replicas.filter((id) => !this.#copies.has(id));
  }

  /**
   * The replica that continues. Undefined while reports are missing, and if another copy has applied more than the
   * most recent log has: older copies then went on by themselves, and only an operator can choose.
   */
  get chosen(): ReplicaId | undefined {
    if (this.missing.length > 0) return undefined;
    const [id, best] = [...this.#copies].reduce((one, other) => isAfter(other, one) ? other : one);
    const isCovered = ({ generation, applied }: Ranked): boolean =>
      generation < best.generation || applied <= best.index;
    return [...this.#copies.values()].every(isCovered) ? id : undefined;
  }
}

function isAfter([id, a]: readonly [ReplicaId, Ranked], [otherId, b]: readonly [ReplicaId, Ranked]): boolean {
  return (a.generation - b.generation || a.term - b.term || a.index - b.index || (id < otherId ? 1 : -1)) > 0;
}
