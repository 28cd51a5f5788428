/** The log of one member, in memory. Its first entries may have been compacted. @module */
import { assert } from "../base/assert.ts";
import type { LogEntry, MemberName, Membership } from "./messages.ts";

/**
 * The entry just before the retained entries: the last entry that was compacted, or that a snapshot includes.
 */
export interface LogBegin {
  readonly index: number;
  readonly term: number;
  /** The membership as of this entry. After a restart, possibly the membership of a later applied entry. */
  readonly membership: Membership;
}

/** Log entries by index. The first index is 1. */
export class RaftLog<C> {
  #begin: LogBegin;
  /** Invariant: the entry at `i` has the index `#begin.index + 1 + i`; terms never decrease. */
  #entries: LogEntry<C>[];
  /** Invariant: lists every membership change in `#entries`, in ascending order of index. */
  #memberships: { readonly index: number; readonly membership: Membership }[] = [];

  constructor(begin: LogBegin, entries: readonly LogEntry<C>[] = []) {
    this.#begin = begin;
    this.#entries = [];
    for (const entry of entries) this.append(entry);
  }

  /** The entry before the first retained entry; its index is 0 if the log was never compacted. */
  get begin(): LogBegin {
    return this.#begin;
  }

  get lastIndex(): number {
    return this.#begin.index + this.#entries.length;
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#begin.term;
  }

  /** Index and term of the last entry, in the form of a vote request. */
  get end(): { readonly last_index: number; readonly last_term: number } {
    return { last_index: this.lastIndex, last_term: this.lastTerm };
  }

  /** The latest membership in the log. A membership takes effect before being committed (thesis, 4.1). */
  get membership(): Membership {
    return this.#memberships.at(-1)?.membership ?? this.#begin.membership;
  }

  /** The index of the latest membership; if that entry was compacted, the index of `begin`. */
  get membershipIndex(): number {
    return this.#memberships.at(-1)?.index ?? this.#begin.index;
  }

  /** The membership as of `index`. Requires: the entry is retained, or is the last compacted entry. */
  membershipAt(index: number): Membership {
    return this.#memberships.findLast((change) => change.index <= index)?.membership ??
      this.#begin.membership;
  }

  /**
   * Whether a member is a voter, or was removed by an entry that is not committed yet. Why: if only the
   * removed member has that entry, that member refuses to vote for the others, whose logs are shorter. The
   * other members may need its vote, so the removed member must be able to win an election itself.
   */
  isVoter(name: MemberName, commit: number): boolean {
    const { membership, membershipIndex: index } = this;
    if (membership.voters.includes(name)) return true;
    return index > commit && this.membershipAt(index - 1).voters.includes(name);
  }

  /**
   * The term of an entry; undefined if `index` is before the last compacted entry, or after the log's end.
   */
  termAt(index: number): number | undefined {
    if (index === this.#begin.index) return this.#begin.term;
    return this.#entries[index - this.#begin.index - 1]?.term;
  }

  /**
   * Whether this member needs a snapshot up to this entry. `commit` is the local commit index. `keptFrom` is the last
   * entry that the leader has compacted.
   *
   * False if the log has the entry, because the snapshot would replace later entries, which may be acknowledged.
   *
   * Also false if the leader still has all entries after `commit`, because the member can catch up from those. Appends
   * are also checked against the member's committed entries (`contradiction.ts`), which exposes a leader that has lost
   * some of them.
   */
  lacks({ index, term }: Pick<LogBegin, "index" | "term">, commit: number, keptFrom = Infinity): boolean {
    return index > commit && this.termAt(index) !== term && commit < keptFrom;
  }

  /** The entry at `index`. Requires: the entry is in the log and has not been compacted. */
  entryAt(index: number): LogEntry<C> {
    const entry = this.#entries[index - this.#begin.index - 1];
    assert(
      entry !== undefined,
      () =>
        `entry ${index} is not in the log, which has entries ${this.#begin.index + 1} to ${this.lastIndex}`,
    );
    return entry;
  }

  /** The entries from `index` on. Requires: `index` is after the beginning of the log. */
  entriesFrom(index: number): readonly LogEntry<C>[] {
    return this.#entries.slice(index - this.#begin.index - 1);
  }

  /** Appends an entry and returns its index. */
  append(entry: LogEntry<C>): number {
    assert(
      entry.term >= this.lastTerm,
      () => `cannot append an entry of term ${entry.term} after one of term ${this.lastTerm}`,
    );
    this.#entries.push(entry);
    const index = this.lastIndex;
    if (entry.membership !== undefined) this.#memberships.push({ index, membership: entry.membership });
    return index;
  }

  /** The index of the first entry that conflicts with the log. `entries` start after `previous`. */
  conflictWith(previous: number, entries: readonly LogEntry<C>[]): number | undefined {
    for (let i = 0; i < entries.length; i++) {
      const index = previous + 1 + i;
      const storedTerm = index <= this.#begin.index ? undefined : this.termAt(index);
      if (storedTerm !== undefined && storedTerm !== entries[i]!.term) return index;
    }
    return undefined;
  }

  /** Appends the entries that the log lacks. `entries` start after `previous`. Requires: no conflict. */
  extend(previous: number, entries: readonly LogEntry<C>[]): void {
    for (let i = Math.max(0, this.lastIndex - previous); i < entries.length; i++) this.append(entries[i]!);
  }

  /** Removes the entries from `index` on. */
  truncate(index: number): void {
    assert(
      index > this.#begin.index,
      () => `cannot truncate at ${index}: the log is compacted up to ${this.#begin.index}`,
    );
    this.#entries.length = Math.min(this.#entries.length, index - this.#begin.index - 1);
    while (this.#memberships.length > 0 && this.#memberships.at(-1)!.index >= index) this.#memberships.pop();
  }

  /** Drops the entries up to `index`, which the state machine has applied. */
  compact(index: number): void {
    if (index <= this.#begin.index) return;
    const term = this.termAt(index);
    assert(term !== undefined, () => `cannot compact up to ${index}: the log ends at ${this.lastIndex}`);
    const membership = this.membershipAt(index);
    this.#entries.splice(0, index - this.#begin.index);
    this.#memberships = this.#memberships.filter((change) => change.index > index);
    this.#begin = { index, term, membership };
  }

  /** Replaces the whole log with a snapshot. Requires: the log has no committed entry after the snapshot. */
  restore(begin: LogBegin): void {
    this.#begin = begin;
    this.#entries = [];
    this.#memberships = [];
  }

  /**
   * The index of the first retained entry with the same term as the entry at `index`. After a rejection, the
   * leader skips back over that whole term (Raft, 5.3).
   */
  firstOfTermAt(index: number): number {
    const term = this.termAt(index);
    let first = index;
    while (first > this.#begin.index + 1 && this.termAt(first - 1) === term) first--;
    return first;
  }

  /** Whether a log with this last entry is at least as up to date as the local log (Raft, 5.4.1). */
  isCoveredBy({ last_index: index, last_term: term }: RaftLog<C>["end"]): boolean {
    if (term !== this.lastTerm) return term > this.lastTerm;
    return index >= this.lastIndex;
  }
}
