/**
 * Detects appends that contradict the rules of Raft or the local log. `Raft` ignores such appends.
 * @module
 */
import type { Append, MemberName } from "./messages.ts";
import type { RaftLog } from "./raft_log.ts";

/**
 * Describes how an append contradicts itself or this member's state; undefined if the append is consistent.
 */
export function contradictionIn<C>(
  { term, previous_index, previous_term, entries }: Append<C>,
  from: MemberName,
  /** `leader`: the known leader of the message's term, if this member is in that term. */
  { leader, log, commit }: {
    readonly leader: MemberName | undefined;
    readonly log: RaftLog<C>;
    readonly commit: number;
  },
): string | undefined {
  if (leader !== undefined && leader !== from) {
    return `${from} claims to lead term ${term}, but ${leader} leads that term`;
  }
  let lastTerm = previous_term;
  for (let i = -1; i < entries.length; i++) {
    const index = previous_index + 1 + i;
    const entryTerm = i < 0 ? previous_term : entries[i]!.term;
    if (entryTerm < lastTerm) {
      return `entry ${index} has term ${entryTerm}, after an entry of term ${lastTerm}`;
    }
    lastTerm = entryTerm;
    const storedTerm = index <= commit ? log.termAt(index) : undefined;
    if (storedTerm !== undefined && storedTerm !== entryTerm) {
      return `entry ${index} has term ${entryTerm}, but the committed entry has term ${storedTerm}`;
    }
  }
  return lastTerm > term ? `an entry has term ${lastTerm}, later than the leader's term ${term}` : undefined;
}
