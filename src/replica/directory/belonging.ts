/**
 * Decides whether a configuration from another replica belongs to this directory's cluster. Names and addresses are
 * not enough: a wiped replica that starts with its original cluster file may found a second cluster of the same name.
 * @module
 */
import { isWithout, mayStemFrom, membersOf, votersOf } from "../../config/agreed.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Agreed } from "../../protocol/agreed.ts";

export interface Meeting {
  readonly selfId: ReplicaId;
  readonly from: ReplicaId;
  readonly own: Agreed;
  readonly theirs: Agreed;
  /** Whether the directory is new, and knows only its own cluster file. */
  readonly isUnjoined: boolean;
  /** Whether the members in `own` are known to be those with which the cluster began; see `Directory.knowsFounders`. */
  readonly knowsFounders: boolean;
  /**
   * Whether this directory's current peers have known an earlier directory of this replica. If so, their cluster has
   * as good a claim to the replica as another cluster that has known one.
   */
  readonly hasPredecessor: boolean;
  /** Which of this replica's data directories was the first that the sender has known. */
  readonly knew: "this directory" | "another directory" | "none";
}

export type Belonging =
  | "own"
  /** Another cluster, which does not concern this replica. */
  | "unrelated"
  /** Another cluster, to which an earlier directory of this replica belonged. The replica belongs in that cluster. */
  | "earlier"
  /** Another cluster, which an operator wants this replica to join. */
  | "inviting"
  /** Another cluster that lists this replica. Only an operator knows which one is right. */
  | "rival";

export function belongingOf(meeting: Meeting): Belonging {
  const { selfId, from, own, theirs, knew, hasPredecessor } = meeting;
  if (isOwn(meeting)) return "own";
  if (isWithout(theirs, selfId) || theirs.identity === undefined) return "unrelated";
  // A sender that first knew another directory of this replica suggests that the replica belongs in the sender's
  // cluster. If this directory has peers, do not draw that conclusion from a sender that is only joining, and so is no
  // voter yet. That sender may have come too late to see this directory, and have met only a temporary replacement.
  const isOverruled = membersOf(own).length > 1 && !votersOf(theirs).includes(from);
  if (knew === "another directory") return hasPredecessor || isOverruled ? "rival" : "earlier";
  const isAdded = own.identity === undefined && !votersOf(theirs).includes(selfId);
  if (isAdded || membersOf(own).length === 1) return "inviting";
  // Do not report a rival cluster while the own cluster has no identity, which it gets with its first change. That very
  // change may have added the sender, whose message has arrived before those of the members that this replica knows.
  return own.identity === undefined ? "unrelated" : "rival";
}

function isOwn({ selfId, from, own, theirs, isUnjoined, knowsFounders, knew }: Meeting): boolean {
  if (own.identity !== undefined) return (theirs.identity ?? own.identity) === own.identity;
  if (isUnjoined) return true;
  const mayFollow = !knowsFounders || mayStemFrom(theirs, own);
  if (!isWithout(own, from) && mayFollow) return true;
  // The sender is not a known member, or its cluster began with other members than those in `own`. If the sender knows
  // this directory all the same, and lists this replica, then the directory did belong to that cluster, and has
  // forgotten it. The exception is a cluster that began with other members, and is only now adding this replica.
  return knew === "this directory" &&
    (mayFollow ? !isWithout(theirs, selfId) : votersOf(theirs).includes(selfId));
}
