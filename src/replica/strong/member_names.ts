/** The name of a member of a group: its replica, its data directory, and how often it has rejoined. @module */
import type { MemberName } from "../../consensus/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";

/**
 * The number of hexadecimal digits after the epoch in a member name. The digits count how many times the
 * replica has rejoined with the same data directory; the first name has no such digits. Why: a member that
 * lost acknowledged entries must not vote under its old name again, but the rest of the directory is intact
 * (HAZARD H17).
 */
const REPLACEMENT_DIGITS = 4;

/** The member name of a replica that has rejoined `replacementCount` times with the same data directory. */
export function memberName(directory: MemberName, replacementCount: number): MemberName {
  return replacementCount === 0
    ? directory
    : directory + replacementCount.toString(16).padStart(REPLACEMENT_DIGITS, "0");
}

/**
 * The number of rejoins that a member name encodes; undefined if the name belongs to a different data
 * directory.
 */
export function replacementCountOf(name: MemberName, directory: MemberName): number | undefined {
  if (name === directory) return 0;
  const isOther = !name.startsWith(directory) || name.length !== directory.length + REPLACEMENT_DIGITS;
  return isOther ? undefined : parseInt(name.slice(directory.length), 16);
}

/** The replica id in a member name. */
export function replicaOf(name: MemberName): ReplicaId {
  return name.slice(0, name.lastIndexOf("."));
}
