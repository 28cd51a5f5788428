/** Tracks which parts of a member's term, vote and log are on disk, and which are being written. @module */
import type { MemberName } from "./messages.ts";

/** The state that a member must never forget: its term, and its vote in that term. */
export interface HardState {
  readonly term: number;
  readonly vote: MemberName | undefined;
  /** Set permanently once a leader has asked this member to grant a lease (`lease.ts`). */
  readonly grantsLeases?: true | undefined;
}

/** Identifies a save in progress. */
export type SaveTicket = number;

/** The next save to write. `state` is undefined if the term and vote do not need to be written. */
export interface NextSave {
  readonly ticket: SaveTicket;
  readonly first: number;
  readonly last: number;
  readonly state: HardState | undefined;
}

interface Save {
  readonly state: HardState | undefined;
  readonly first: number;
  /**
   * The index of the last entry; less than `first` if the save has no entries, or if all of them have since
   * been truncated.
   */
  last: number;
}

/** The saves of one member. The disk stores the saves in the order of submission. */
export class Saves {
  /** The term and vote on disk. */
  #state: HardState;
  /** The last term and vote that were submitted to the disk. A failed save resets this field to `#state`. */
  #submitted: HardState;
  /** Invariant: all entries up to this index are on disk. */
  #index: number;
  /** The first entry that is neither on disk nor being written. */
  #firstUnsaved: number;
  readonly #pending = new Map<SaveTicket, Save>();
  #lastTicket: SaveTicket = 0;
  #isDiskFull = false;
  /** Whether the disk has refused the last save that ended. */
  #wasRefused = false;

  constructor(state: HardState, lastIndex: number) {
    this.#state = this.#submitted = state;
    this.#index = lastIndex;
    this.#firstUnsaved = lastIndex + 1;
  }

  /** All entries up to this index are on disk. */
  get index(): number {
    return this.#index;
  }

  /** The term on disk. */
  get term(): number {
    return this.#state.term;
  }

  /** The first entry that has to be written. */
  get firstUnsaved(): number {
    return this.#firstUnsaved;
  }

  /** Whether the disk refused a save since the last call of `retry`. If so, `next` begins no save. */
  get isDiskFull(): boolean {
    return this.#isDiskFull;
  }

  /** Lets `next` repeat the writes that a full disk refused. */
  retry(): void {
    this.#isDiskFull = false;
  }

  /** Whether the state on disk records that this member grants leases. */
  get grantsLeases(): boolean {
    return this.#state.grantsLeases === true;
  }

  /** Whether the term and vote of this state are on disk. */
  holds({ term, vote }: HardState): boolean {
    return this.#state.term === term && this.#state.vote === vote;
  }

  /** True only if this state is on disk or being written. */
  isSubmitted({ term, vote, grantsLeases }: HardState): boolean {
    const submitted = this.#submitted;
    return submitted.term === term && submitted.vote === vote && submitted.grantsLeases === grantsLeases;
  }

  /**
   * Begins a save of everything that is neither on disk nor being written: the entries from `first` to
   * `last`, and `state`. Undefined if there is nothing to write.
   */
  next(state: HardState, last: number): NextSave | undefined {
    if (this.#isDiskFull) return undefined;
    const first = this.#firstUnsaved;
    // Until the term and vote are on disk, repeat them in each save that has entries. A full disk may refuse the save
    // with the new term and accept a later one, and no stored entry may have a later term than the stored state.
    const isNew = !this.isSubmitted(state) || (first <= last && !this.holds(state));
    if (!isNew && first > last) return undefined;
    const unsaved = isNew ? state : undefined;
    // After a refusal, save a new term alone. It may fit where the entries do not, and lets the member apply them.
    const end = this.#wasRefused && !this.isSubmitted(state) ? first - 1 : last;
    return { ticket: this.begin(unsaved, end), first, last: end, state: unsaved };
  }

  /** Records that the entries up to `last` are being written, along with `state` if defined. */
  begin(state: HardState | undefined, last: number): SaveTicket {
    const ticket = ++this.#lastTicket;
    this.#pending.set(ticket, { state, first: this.#firstUnsaved, last });
    if (state !== undefined) this.#submitted = state;
    this.#firstUnsaved = Math.max(this.#firstUnsaved, last + 1);
    return ticket;
  }

  /** Records the end of a save. If the disk was full, the parts that are still current are written again. */
  end(ticket: SaveTicket, { isStored }: { readonly isStored: boolean }): void {
    const save = this.#pending.get(ticket);
    if (save === undefined) return;
    this.#pending.delete(ticket);
    const { state, first, last } = save;
    this.#wasRefused = !isStored;
    if (!isStored) {
      this.#isDiskFull = true;
      if (state !== undefined) this.#submitted = this.#state;
      // Write the refused entries again, but never those up to `#index`, because a snapshot may have replaced them.
      // `truncate` also makes later pending saves count as empty, so that their refusal causes no second retry. A retry
      // replaces the stored log from its first entry on, so a second one would remove entries from the disk that were
      // acknowledged after the first.
      if (last >= first) this.truncate(Math.max(first, this.#index + 1));
      return;
    }
    if (state !== undefined) this.#state = state;
    // `#index` advances only over contiguous entries. Why: entries after a gap are not part of the stored log
    // yet.
    if (last >= first && first <= this.#index + 1) this.#index = Math.max(this.#index, last);
  }

  /** Forgets the entries from `index` on, for example because the log has removed them. */
  truncate(index: number): void {
    this.#index = Math.min(this.#index, index - 1);
    this.#firstUnsaved = Math.min(this.#firstUnsaved, index);
    for (const save of this.#pending.values()) save.last = Math.min(save.last, index - 1);
  }

  /** A snapshot up to `index` is on disk, and replaces the whole log. */
  restore(index: number): void {
    this.truncate(index + 1);
    this.#index = index;
    this.#firstUnsaved = index + 1;
  }
}
