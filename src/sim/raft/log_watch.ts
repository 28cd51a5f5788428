/**
 * Checks the log of one member against the appends that it has received and against its disk: what it adds, removes,
 * counts as saved and acknowledges, and what it commits as a follower.
 * @module
 */
import type { Append, Appended } from "../../consensus/messages.ts";
import type { LogBegin } from "../../consensus/raft_log.ts";
import type { Command } from "../../messages/command.ts";
import type { GroupBody } from "../../messages/group.ts";
import type { Received, Watched } from "./watched.ts";

/** An entry of the log. `term` is undefined if the entry is compacted. */
interface Position {
  readonly index: number;
  readonly term: number | undefined;
}

const NO_ENTRY: Position = { index: 0, term: 0 };

export class LogWatch {
  readonly #watched: Watched;
  #term: number;
  #begin: LogBegin;
  #end: Position;
  #commit: Position;
  #savedIndex = 0;
  /** The last entry that the leader of this term has shown to be in its own log too. */
  #matched = NO_ENTRY;
  /** The latest ReadIndex round that the leader of this term has sent. */
  #round = 0;
  /** How the append that is being handled related to the log when it arrived. */
  #arrival = { follows: false, conflicts: false };

  constructor(watched: Watched) {
    const { term, log, commit } = watched.raft;
    this.#watched = watched;
    this.#term = term;
    this.#begin = log.begin;
    this.#end = this.#positionOf(log.lastIndex);
    this.#commit = this.#positionOf(commit);
    this.#checkMembership(log.begin.index + 1);
  }

  onReceive({ body }: Received): void {
    if (body.kind !== "append") return;
    const { log } = this.#watched.raft;
    const first = body.previous_index + 1;
    this.#arrival = {
      follows: this.#has({ index: body.previous_index, term: body.previous_term }),
      conflicts: body.entries.some(({ term }, at) => (log.termAt(first + at) ?? term) !== term),
    };
  }

  onHandled(received: Received | undefined, { isLeader }: { readonly isLeader: boolean }): void {
    const { raft: { term, log, commit, leader }, report } = this.#watched;
    if (term !== this.#term) {
      this.#term = term;
      this.#matched = NO_ENTRY;
      this.#round = 0;
    }
    const body = received?.body;
    const isFromLeader = body?.kind === "append" && body.term === term && received!.from === leader;
    const append = isFromLeader && this.#arrival.follows ? body : undefined;
    if (isFromLeader) this.#round = Math.max(this.#round, body.round);
    const isSnapshot = log.begin !== this.#begin && log.begin.index === log.lastIndex;
    const isChanged = log.lastIndex !== this.#end.index || !this.#has(this.#end);
    if (isChanged && !isSnapshot) this.#checkChange(append, { isLeader });
    if (!this.#has(this.#matched)) {
      report("an entry that matches the leader's log is removed", `entry ${this.#matched.index}`);
    }
    if (append !== undefined) this.#match(append);
    if (commit < this.#commit.index || !this.#has(this.#commit)) {
      report("a committed entry is no longer committed", `entry ${this.#commit.index}`);
    }
    if (commit > this.#commit.index && !isLeader && !isReported(body, this.#positionOf(commit))) {
      const known = Math.min(isFromLeader ? body.commit : 0, this.#matchedIndex);
      if (commit > Math.max(known, log.begin.index)) {
        report(
          "a follower commits an entry that its leader has not shown to be committed",
          `entry ${commit}`,
        );
      }
    }
    this.#begin = log.begin;
    if (isChanged) this.#end = this.#positionOf(log.lastIndex);
    if (commit !== this.#commit.index) this.#commit = this.#positionOf(commit);
    this.#checkDisk();
  }

  /** Checks an answer to the leader. */
  onAnswer({ term, match, round }: Appended): void {
    if (match === 0 && round === 0) return;
    const { raft, disk, report } = this.#watched;
    const detail = `entry ${match}, round ${round}, term ${term}`;
    if (term !== disk.member?.term) report("a leader is acknowledged before its term is on disk", detail);
    if (match > this.#matchedIndex) {
      report("a follower acknowledges an entry that is not known to match the leader's log", detail);
    }
    if (!disk.hasHad(match, raft.log.termAt(match))) {
      report("an entry is acknowledged before it is on disk", detail);
    }
    if (round > this.#round) report("a follower confirms a round that it has not received", detail);
  }

  /** Compacted entries are committed, and so match the log of every later leader. */
  get #matchedIndex(): number {
    return Math.max(this.#matched.index, this.#watched.raft.log.begin.index);
  }

  #positionOf(index: number): Position {
    return { index, term: this.#watched.raft.log.termAt(index) };
  }

  #has({ index, term }: Position): boolean {
    const { log } = this.#watched.raft;
    return index <= log.begin.index || (term !== undefined && log.termAt(index) === term);
  }

  #match({ previous_index: previous, entries }: Append<Command>): void {
    if (!entries.every(({ term }, at) => this.#has({ index: previous + 1 + at, term }))) return;
    const last = previous + entries.length;
    if (last > this.#matched.index) this.#matched = this.#positionOf(last);
  }

  /** `append` is the append that is being handled, if it is from the leader and follows an entry of the log. */
  #checkChange(append: Append<Command> | undefined, { isLeader }: { readonly isLeader: boolean }): void {
    const { raft: { log }, report } = this.#watched;
    const detail = `it ended at entry ${this.#end.index}, and now ends at ${log.lastIndex}`;
    const isExtended = this.#has(this.#end);
    if (isLeader) {
      if (!isExtended) report("a leader removes entries of its log", detail);
      return this.#checkMembership(this.#end.index + 1);
    }
    if (append === undefined) return report("a log changes without an append that follows it", detail);
    if (!isExtended && !this.#arrival.conflicts) report("entries are removed without a conflict", detail);
    const first = append.previous_index + 1;
    const isCopy = log.lastIndex === first + append.entries.length - 1 &&
      append.entries.every(({ term }, at) => this.#has({ index: first + at, term }));
    if (!isCopy) report("a log differs from the append that has changed it", detail);
    this.#checkMembership(isExtended ? this.#end.index + 1 : log.begin.index + 1);
  }

  /** Checks that the membership in effect is the last one in the log. The entries before `first` are unchanged. */
  #checkMembership(first: number): void {
    const { raft: { log }, report } = this.#watched;
    let index = log.lastIndex;
    while (index >= first && log.entryAt(index).membership === undefined) index--;
    const isRight = index >= first ? log.membershipIndex === index : log.membershipIndex < first;
    const isStale = first === log.begin.index + 1 && index < first && log.membership !== log.begin.membership;
    if (!isRight || isStale) {
      report("the membership in effect is not the last one in the log", `entry ${log.membershipIndex}`);
    }
  }

  #checkDisk(): void {
    const { raft: { log, savedIndex }, member, disk, report } = this.#watched;
    // The first part of a snapshot deletes the stored log, and Raft learns of that only with the last part.
    if (member.applied.isIncomplete || member.isReplacing) return;
    if (log.begin.index > member.applied.index) {
      report("an entry is compacted before it is applied", `entry ${log.begin.index}`);
    }
    // Check compacted entries too: the disk must keep them until it has the state that covers them.
    const oldest = disk.appliedIndex + 1;
    const isStored = (index: number): boolean => index > savedIndex || disk.has(index, log.termAt(index));
    let index = isStored(oldest) ? Math.max(oldest, Math.min(this.#savedIndex, savedIndex)) : oldest;
    while (index <= savedIndex && isStored(index)) index++;
    if (index <= savedIndex) report("an entry counts as saved, but is not on disk", `entry ${index}`);
    this.#savedIndex = savedIndex;
  }
}

/** Whether a member that wants a snapshot reports this entry as committed (`DIVERGENCE.md`). */
export function isReported(body: GroupBody | undefined, { index, term }: Position): boolean {
  return body?.kind === "snapshot_wanted" && body.index === index && body.term === term;
}
