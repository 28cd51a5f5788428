/**
 * What the disk of one replica holds of one Raft group. It follows the writes that the store has synced, and not what
 * the member believes to have written.
 * @module
 */
import { type ByteString, decodeText } from "../../base/bytes.ts";
import type { AppliedRecord } from "../../messages/group.ts";
import { decodeLogRecord } from "../../replica/strong/state/log_record.ts";
import { type CommitRecord, decodeMember, type MemberRecord } from "../../replica/strong/state/raft_store.ts";
import { indexOf } from "../../replica/strong/state/stored_log.ts";

/** Reports a broken invariant. `detail` has the numbers. */
export type Report = (invariant: string, detail: string) => void;

export class StoredGroup {
  member: MemberRecord | undefined;
  applied: AppliedRecord | undefined;
  committed: CommitRecord | undefined;
  /** The last entry whose changes are in the stored state; 0 while that state is incomplete. */
  appliedIndex = 0;
  /** The number of entries in each log record, by its first index. */
  readonly #counts = new Map<number, number>();
  /** The term of each entry, and the first index of its record. */
  readonly #entries = new Map<number, { readonly term: number; readonly first: number }>();
  /** The terms that each index has had on any disk of this replica. */
  readonly #formerTerms = new Map<number, number[]>();
  #appliedIndexMax = 0;
  #writtenTermMax = 0;

  /** Whether the disk has this entry, in the log or in the state. `term` is undefined for a compacted entry. */
  has(index: number, term: number | undefined): boolean {
    const entry = this.#entries.get(index);
    return index <= this.appliedIndex || (entry !== undefined && (term ?? entry.term) === entry.term);
  }

  /** The last entry that a restart would apply without hearing from a leader. */
  get restartIndex(): number {
    return this.applied?.isTorn ? 0 : Math.max(this.appliedIndex, this.committed?.index ?? 0);
  }

  /** Like `has`, for any time so far. A peer cannot know whether an entry has been replaced or lost since. */
  hasHad(index: number, term: number | undefined): boolean {
    if (index <= this.#appliedIndexMax) return true;
    const terms = this.#formerTerms.get(index);
    // A leader that has compacted the entry no longer knows its term. The follower's own checks compare the terms.
    return terms !== undefined && (term === undefined || terms.includes(term));
  }

  /** Forgets the content, which a new process then reads from its disk. */
  clear(): void {
    this.member = this.applied = this.committed = undefined;
    this.appliedIndex = 0;
    this.#counts.clear();
    this.#entries.clear();
  }

  /** Records a stored value. `kind` is the letter of its key (`raft_store.ts`), and an empty value is a deletion. */
  put(kind: string, key: ByteString, value: Uint8Array): void {
    if (kind === "l") this.#putRecord(indexOf(key), value);
    if (kind === "m") this.member = value.length === 0 ? undefined : decodeMember(value);
    if (kind === "k") this.committed = value.length === 0 ? undefined : JSON.parse(decodeText(value));
    if (kind !== "a") return;
    const applied = value.length === 0 ? undefined : JSON.parse(decodeText(value)) as AppliedRecord;
    this.applied = applied;
    this.appliedIndex = applied === undefined || applied.isTorn ? 0 : applied.index;
    this.#appliedIndexMax = Math.max(this.#appliedIndexMax, this.appliedIndex);
  }

  /** Runs `write`, which calls `put` for one atomic batch, and checks the stored term and vote. */
  checkBatch(write: () => void, report: Report): void {
    const before = this.member;
    this.#writtenTermMax = 0;
    write();
    const { member } = this;
    // An excluded member does not vote, and may begin again at term 0 (`joining.ts`).
    if (member === undefined || member.isDamaged) return;
    if (this.#writtenTermMax > member.term) {
      report("a stored entry has a later term than the stored term", `term ${this.#writtenTermMax}`);
    }
    if (before !== undefined && isSameMember(before, member) && goesBack(before, member)) {
      report("the stored term or vote has gone back", `term ${before.term}, then term ${member.term}`);
    }
  }

  #putRecord(first: number, value: Uint8Array): void {
    const end = first + (this.#counts.get(first) ?? 0);
    for (let index = first; index < end; index++) {
      if (this.#entries.get(index)?.first === first) this.#entries.delete(index);
    }
    this.#counts.delete(first);
    if (value.length === 0) return;
    const { entries } = decodeLogRecord(value);
    this.#counts.set(first, entries.length);
    for (const [offset, { term }] of entries.entries()) {
      const index = first + offset;
      this.#entries.set(index, { term, first });
      this.#writtenTermMax = Math.max(this.#writtenTermMax, term);
      const terms = this.#formerTerms.get(index) ?? [];
      if (!terms.includes(term)) this.#formerTerms.set(index, [...terms, term]);
    }
  }
}

export function isSameMember(one: MemberRecord, other: MemberRecord): boolean {
  return one.group === other.group && (one.generation ?? 0) === (other.generation ?? 0) &&
    (one.replacementCount ?? 0) === (other.replacementCount ?? 0);
}

type Voted = Pick<MemberRecord, "term" | "vote">;

/** Whether the term has fallen, or a vote has changed within its term. */
export function goesBack(before: Voted, after: Voted): boolean {
  if (after.term !== before.term) return after.term < before.term;
  return before.vote !== undefined && after.vote !== before.vote;
}
