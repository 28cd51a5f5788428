/**
 * Bootstraps a Raft group: the first replica of a keyspace creates a group if all other replicas report
 * having no group. During a move the former replicas are asked too.
 *
 * All these replicas must answer. Why: if the first replica is new or has lost its data directory, a group
 * may already exist, and its members do not answer. Skipping a replica could therefore create a second group
 * (HAZARD H17).
 *
 * If most replicas of the keyspace have lost their data directories, an earlier group may have existed and
 * committed writes. A new, empty group is then created only if an operator passes `--accept-loss`.
 * @module
 */
import type { MemberName, Membership } from "../../consensus/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { FoundAnswer } from "../../messages/group.ts";
import { replicaOf } from "./member_names.ts";

/** The interval between requests to the other replicas. */
const ASK_MS = 200;

/** The next step of the first replica: ask these replicas, create a group, or wait. */
export type FoundingStep =
  | { readonly kind: "ask" | "found"; readonly names: readonly MemberName[] }
  | { readonly kind: "wait" };

/** The answers that the first replica receives before the group exists. */
export class Founding {
  /** The replicas that belong to no group, each with its member name at the time of its answer. */
  readonly #free = new Map<ReplicaId, MemberName>();
  /**
   * The replicas in `#free` that may have belonged to a group and forgotten it, because their data directory was
   * replaced by an empty one or by an older copy.
   */
  readonly #doubted = new Set<ReplicaId>();
  #askedMs = -Infinity;

  /** Records the answer of a replica that belongs to no group. */
  onFree(id: ReplicaId, name: MemberName, { doubted }: FoundAnswer): void {
    this.#free.set(id, name);
    if (doubted) this.#doubted.add(id);
  }

  /**
   * The replicas that may have lost their copy of an earlier group, if they are a majority and so could have
   * committed writes; otherwise an empty list.
   *
   * The replicas in `gone` are no longer in the cluster. They count only if some replica has answered that it
   * may have lost a copy, because the keyspace may have been created after they were gone.
   */
  losers(replicas: readonly ReplicaId[], gone: readonly ReplicaId[]): readonly ReplicaId[] {
    if (!replicas.some((id) => this.#doubted.has(id))) return [];
    const losers = replicas.filter((id) => this.#doubted.has(id) || gone.includes(id));
    return 2 * losers.length > replicas.length ? losers : [];
  }

  /** The replicas among `others` that have not answered yet. */
  missing(others: readonly ReplicaId[]): ReplicaId[] {
    return others.filter((id) => !this.#free.has(id));
  }

  /** The next step. `others` maps each replica to its current member name, if known. */
  next(others: ReadonlyMap<ReplicaId, MemberName | undefined>, nowMs: number): FoundingStep {
    const names = [...others.values()].filter((name) => name !== undefined);
    // The member names are compared too. Why: a replica that has lost its data directory since answering is a
    // different member.
    const areFree = [...others].every(([id, name]) => name !== undefined && this.#free.get(id) === name);
    if (areFree) return { kind: "found", names };
    if (nowMs - this.#askedMs < ASK_MS) return { kind: "wait" };
    this.#askedMs = nowMs;
    return { kind: "ask", names };
  }
}

/** The replicas that must have answered before a group is created. */
export function replicasToAsk(keyspace: Keyspace, selfId: ReplicaId): readonly ReplicaId[] {
  const all = new Set([...keyspace.replicasOfCell(0), ...keyspace.formerReplicas]);
  return [...all].filter((id) => id !== selfId);
}

/** The members of a new group: its creator, and those of `names` that are replicas of the keyspace. */
export function firstMembership(
  creator: MemberName,
  names: readonly MemberName[],
  replicas: readonly ReplicaId[],
): Membership {
  return {
    voters: [creator, ...names.filter((name) => replicas.includes(replicaOf(name)))],
    learners: [],
  };
}
