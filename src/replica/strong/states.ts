/** The states of a member, and the ways between them. README.md in this folder has the reasons. @module */
import type { Remedy } from "../../protocol/remedy.ts";

export type MemberState =
  /** The replica belongs to no group, or has not read its store yet. */
  | "outside"
  /** It stores the first entry of a new group. */
  | "founding"
  /** It takes part in Raft, in any role. */
  | "joined"
  /** After `--accept-loss`: it takes part in Raft, and listens for a leader, which would make the loss needless. */
  | "listening"
  /** After `--restore`: it takes part in Raft, and compares its copy with those of the others. */
  | "comparing"
  /** The group is to go on from this copy alone. The member ignores messages, so that the copy stays as it is. */
  | "chosen"
  /** It stores that it is the only voter of a new generation. */
  | "recovering"
  /** It has given up its copy, and stores its next name or generation. */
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
  /** It is intact, but may lack entries and votes that the member has acknowledged. */
  | "old"
  /** Its values are wrong or missing, or the member's name may have been used before. */
  | "damaged";

/** Why a replica has no vote, and what to do. */
export interface Problem {
  readonly reason: string;
  readonly remedy: Remedy | undefined;
}
