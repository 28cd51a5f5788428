/**
 * The states of a member, and the valid transitions. README.md in this folder explains the transitions.
 * @module
 */
import type { Remedy } from "../../protocol/remedy.ts";

export type MemberState =
  /** The replica belongs to no group, or has not read its store yet. */
  | "outside"
  /** The replica is storing the first entry of a new group. */
  | "founding"
  /** The member takes part in Raft, in any role. */
  | "joined"
  /**
   * After `--accept-loss`: the member takes part in Raft, and waits a while for a leader. If there is one, no
   * forced recovery is needed.
   */
  | "listening"
  /** After `--restore`: the member takes part in Raft, and compares its copy with those of the others. */
  | "comparing"
  /** The group is to go on from this copy alone. The member ignores messages, so that the copy stays as it is. */
  | "chosen"
  /** The member is storing the record that makes it the only voter of a new generation. */
  | "recovering"
  /** The member has given up its copy, and is storing its next name or generation. */
  | "rejoining"
  /** The keyspace was dropped, or has moved away. */
  | "closed";

const NEXT: Readonly<Record<MemberState, readonly MemberState[]>> = {
  outside: ["founding", "joined", "closed"],
  founding: ["outside", "joined", "closed"],
  joined: ["outside", "listening", "comparing", "rejoining", "closed"],
  listening: ["joined", "chosen", "rejoining", "closed"],
  comparing: ["joined", "chosen", "rejoining", "closed"],
  chosen: ["joined", "recovering", "closed"],
  recovering: ["joined", "chosen", "closed"],
  rejoining: ["joined", "closed"],
  closed: [],
};

export function mayFollow(from: MemberState, to: MemberState): boolean {
  return NEXT[from].includes(to);
}

/** What is known of a member's copy. Unless it is sound, the member is excluded: it neither votes nor campaigns. */
export type CopyState =
  | "sound"
  /** The copy is intact, but may lack entries that the member has acknowledged, and votes that it has cast. */
  | "old"
  /**
   * The copy has wrong or missing values, or the replica may have used this member name before, and forgotten the
   * votes that it cast under that name.
   */
  | "damaged";

/** Why a replica has no vote, and what to do. */
export interface Problem {
  readonly reason: string;
  readonly remedy: Remedy | undefined;
  /** An operator must choose a copy. There is no `remedy` then, because each choice may lose writes. */
  readonly isChoice?: true;
}
