/**
 * Decides whether a configuration from another replica is that of this directory's cluster. Names and addresses do not
 * tell: a wiped replica with the file of its first days founds a second cluster of the same name.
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
  /** Whether the directory is new, and has only its own file. */
  readonly isUnjoined: boolean;
  /** See `Directory.knowsFounders`. */
  readonly knowsFounders: boolean;
  /** Whether its present peers have known an earlier directory of this replica, and so have an equal claim. */
  readonly hasPredecessor: boolean;
  /** The first directory of this replica that the sender has known. */
  readonly knew: "this directory" | "another directory" | "none";
}

export type Belonging =
  | "own"
  /** Another cluster, which does not concern this replica. */
  | "unrelated"
  /** Another cluster, to which an earlier directory of this replica belonged. It is the real one. */
  | "earlier"
  /** Another cluster, which an operator wants this replica to join. */
  | "inviting"
  /** Another cluster that lists this replica. Only an operator knows which one is right. */
  | "rival";

export function belongingOf(meeting: Meeting): Belonging {
  const { selfId, from, own, theirs, knew, hasPredecessor } = meeting;
  if (isOwn(meeting)) return "own";
  if (isWithout(theirs, selfId) || theirs.identity === undefined) return "unrelated";
  // A replica that is only joining may have met a stand-in first, so it does not outweigh this directory's peers.
  const isOverruled = membersOf(own).length > 1 && !votersOf(theirs).includes(from);
  if (knew === "another directory") return hasPredecessor || isOverruled ? "rival" : "earlier";
  const isAdded = own.identity === undefined && !votersOf(theirs).includes(selfId);
  if (isAdded || membersOf(own).length === 1) return "inviting";
  // The first change may have added the sender, who gets here sooner than the members that this replica knows.
  return own.identity === undefined ? "unrelated" : "rival";
}

function isOwn({ selfId, from, own, theirs, isUnjoined, knowsFounders, knew }: Meeting): boolean {
  if (own.identity !== undefined) return (theirs.identity ?? own.identity) === own.identity;
  if (isUnjoined) return true;
  const mayFollow = !knowsFounders || mayStemFrom(theirs, own);
  if (!isWithout(own, from) && mayFollow) return true;
  // A sender that knows this directory has joined in a time that the directory has forgotten, unless it is only now
  // adding this replica to a cluster of its own.
  return knew === "this directory" &&
    (mayFollow ? !isWithout(theirs, selfId) : votersOf(theirs).includes(selfId));
}
