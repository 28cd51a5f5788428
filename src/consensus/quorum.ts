/** Majority calculations for a Raft group. @module */
import type { MemberName, Membership } from "./messages.ts";

/** The empty membership, which a member uses before hearing from its group. */
export const NO_MEMBERS: Membership = { voters: [], learners: [] };

/** The number of votes that make a majority. */
export function majorityOf(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

/** Whether `has` holds for a majority of the voters. */
export function isMajority({ voters }: Membership, has: (voter: MemberName) => boolean): boolean {
  let count = 0;
  for (let i = 0; i < voters.length; i++) if (has(voters[i]!)) count++;
  return voters.length > 0 && count >= majorityOf(voters.length);
}

/** The greatest value that a majority of the voters has reached. */
export function reachedByMajority(
  { voters }: Membership,
  valueOf: (voter: MemberName) => number,
): number {
  if (voters.length === 0) return 0;
  const values = voters.map(valueOf).sort((a, b) => b - a);
  return values[majorityOf(voters.length) - 1]!;
}

/**
 * Whether the membership can change from `from` to `to` in one step. At most one voter may be added or
 * removed, so that every old majority overlaps every new one (Raft thesis, 4.1). Any number of learners may
 * change.
 */
export function isOneStep(from: Membership, to: Membership): boolean {
  const gone = from.voters.filter((voter) => !to.voters.includes(voter)).length;
  const come = to.voters.filter((voter) => !from.voters.includes(voter)).length;
  return to.voters.length > 0 && gone + come <= 1;
}
