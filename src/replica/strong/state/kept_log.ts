/**
 * The log entries that groups keep after applying them, so that a member that lags needs no snapshot.
 *
 * Each group has a limit of its own (`KeptLog`). The entries take memory and disk space, so all groups of a
 * replica also share one budget (`LogBudget`). The budget takes entries away only when it is used up, because
 * long logs help a restore: it can compare two copies only as far back as their logs go
 * (`restored_copies.ts`).
 *
 * Sizes are those of `entryBytes`, an upper bound that counts at least three bytes for each character.
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { mark } from "../../../base/mark.ts";
import { ENTRIES_KEPT_MAX, KEPT_FOR_LEARNERS_TIMES } from "../../../protocol/limits.ts";

/** Who may still need an entry. When the budget is used up, entries are dropped in the order of this list. */
const NEEDS = ["nobody", "absent member", "lagging member"] as const;
export type LogNeed = typeof NEEDS[number];

/**
 * When the logs of all groups together exceed their size limit (`LogBudget.bytesMax`), they shrink to this fraction of
 * it, so that they need not shrink at every tick. Entries that a lagging member needs are dropped only while the limit
 * itself is exceeded.
 */
const SHRUNK_SHARE = 7 / 8;

/** The budget for the kept entries of all groups of a replica. */
export class LogBudget {
  readonly segmentBytes: number;
  /** The memory or the disk space that is left until puts are refused, whichever is less. */
  readonly freeBytes: () => number;
  /**
   * The logs that have entries, ordered by when they last grew. The log that has been idle longest comes
   * first.
   */
  readonly #logs = new Set<KeptLog>();
  #bytes = 0;

  constructor(segmentBytes: number, freeBytes: () => number) {
    this.segmentBytes = segmentBytes;
    this.freeBytes = freeBytes;
  }

  /**
   * The limit on the total size of the logs. It is the space that is still free for puts, so that the logs shrink
   * before a put is refused. But it is at least the size of one segment file of the store, and at most
   * `KEPT_FOR_LEARNERS_TIMES` times that size.
   */
  get bytesMax(): number {
    const { segmentBytes } = this;
    return Math.max(segmentBytes, Math.min(KEPT_FOR_LEARNERS_TIMES * segmentBytes, this.freeBytes()));
  }

  /** Called by a log whose size has changed by `bytes`. */
  onResized(log: KeptLog, bytes: number): void {
    this.#bytes += bytes;
    if (bytes > 0 || log.bytes === 0) this.#logs.delete(log);
    if (log.bytes > 0) this.#logs.add(log);
  }

  /**
   * Shrinks the logs if together they exceed `bytesMax`. Entries that no member needs go first, then those that only
   * absent members need, then the rest. Within each of these classes, the entries of idle groups go first.
   */
  tick(): void {
    if (this.#bytes <= this.segmentBytes) return;
    const { bytesMax } = this;
    if (this.#bytes <= bytesMax) return;
    mark("kept logs: the budget is used up");
    for (const need of NEEDS) {
      const targetBytes = need === "lagging member" ? bytesMax : SHRUNK_SHARE * bytesMax;
      for (const log of this.#logs) {
        if (this.#bytes <= targetBytes) break;
        log.shrink(this.#bytes - targetBytes, need);
      }
    }
  }

  invariants(): void {
    let bytes = 0;
    for (const log of this.#logs) {
      log.invariants();
      assert(log.bytes > 0, "the budget lists a log without entries");
      bytes += log.bytes;
    }
    assert(bytes === this.#bytes, "the budget has lost count of the kept entries");
  }
}

/** What a `KeptLog` needs of its member. */
export interface LogOwner {
  /** The entries after this index may exceed the usual size of the log, because a lagging member needs them. */
  neededAfter(): number;
  /**
   * The index of the last entry that may be dropped at the level `need`. At "nobody", entries that any member lacks
   * are kept. At "absent member", entries that only absent members (such as dead ones) lack may go too. At "lagging
   * member", entries may go whoever lacks them.
   */
  lastDroppable(need: LogNeed): number;
  /** Drops the entries up to `index`, in memory and on disk. */
  compact(index: number): void;
}

/**
 * A *span*: consecutive entries that are kept or dropped together, usually those of one second.
 */
interface StoredRun {
  readonly last: number;
  readonly bytes: number;
}

/** Decides which entries one group keeps. */
export class KeptLog {
  readonly #budget: LogBudget;
  readonly #owner: LogOwner;
  /**
   * The span of entries that was dropped last. Undefined until the member has added a span, or the shared budget
   * has made it drop entries.
   */
  #dropped: StoredRun | undefined;
  /** The index of the entry just before the log, at startup or after the last snapshot. */
  #begin = 0;
  #spans: StoredRun[] = [];
  #bytes = 0;

  constructor(budget: LogBudget, owner: LogOwner) {
    this.#budget = budget;
    this.#owner = owner;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Starts over with the entries after `begin`: the `spans` that were read at startup, or none after a
   * snapshot. All of them are kept until the member adds a span, or the budget needs their space.
   */
  recover(begin: number, spans: readonly StoredRun[] = []): void {
    this.clear();
    this.#begin = begin;
    for (const span of spans) this.#push(span);
  }

  /** Adds applied entries, and drops what exceeds the limit of this group. */
  add(span: StoredRun, appliedIndex: number): void {
    if (this.#begin > 0) this.#dropped ??= { last: this.#begin, bytes: 0 };
    this.#push(span);
    // Always drop the first span of a group's log, so that a member with an empty log must get a snapshot.
    // Only a snapshot deletes the values that such a member may have left from an earlier membership.
    if (this.#dropped === undefined) this.#dropOldest();
    this.#dropExcess(appliedIndex);
    this.#owner.compact(this.#dropped!.last);
  }

  /**
   * Drops the extra entries that were kept for a member that was catching up. `add` does that too, but runs
   * only if the keyspace gets another write.
   */
  tick(appliedIndex: number): void {
    const dropped = this.#dropped;
    if (dropped === undefined) return;
    this.#dropExcess(appliedIndex);
    if (this.#dropped !== dropped) this.#owner.compact(this.#dropped!.last);
  }

  /** Drops the oldest entries until `bytes` are freed, but none beyond `lastDroppable(need)`. */
  shrink(bytes: number, need: LogNeed): void {
    const lastMax = this.#owner.lastDroppable(need);
    const targetBytes = Math.max(0, this.#bytes - bytes);
    let last: number | undefined;
    while (this.#bytes > targetBytes && this.#spans[0]!.last <= lastMax) last = this.#dropOldest().last;
    if (last !== undefined) this.#owner.compact(last);
  }

  /** Forgets all entries, because the log is replaced or the member ends. */
  clear(): void {
    this.#dropped = undefined;
    this.#begin = 0;
    this.#spans = [];
    this.#resize(-this.#bytes);
  }

  invariants(): void {
    let last = this.#dropped?.last ?? 0;
    let bytes = 0;
    for (const span of this.#spans) {
      assert(span.last > last, "the kept entries are out of order");
      last = span.last;
      bytes += span.bytes;
    }
    assert(bytes === this.#bytes, "a group has lost count of its kept entries");
  }

  /**
   * Drops the oldest spans (runs of consecutive entries) until the log is within this group's limit. The newest
   * entries are in no span yet. To allow for their size, the span that was dropped last
   * still counts towards the limit.
   */
  #dropExcess(appliedIndex: number): void {
    const neededAfter = this.#owner.neededAfter();
    while (this.#exceeds(1, appliedIndex) && this.#spans[0]!.last <= neededAfter) this.#dropOldest();
    const times = this.#affordableTimes();
    while (this.#exceeds(times, appliedIndex)) this.#dropOldest();
  }

  /** Whether there are entries to drop if the log may have `times` its usual size. */
  #exceeds(times: number, appliedIndex: number): boolean {
    if (this.#spans.length === 0) return false;
    const { last, bytes } = this.#dropped!;
    return bytes + this.#bytes > times * this.#budget.segmentBytes ||
      appliedIndex - last > times * ENTRIES_KEPT_MAX;
  }

  /**
   * The factor by which the log may exceed its usual size while a member catches up. The log may grow to half
   * of the space that is still free for puts.
   */
  #affordableTimes(): number {
    const times = this.#budget.freeBytes() / 2 / this.#budget.segmentBytes;
    return Math.max(1, Math.min(KEPT_FOR_LEARNERS_TIMES, times));
  }

  #push(span: StoredRun): void {
    this.#spans.push(span);
    this.#resize(span.bytes);
  }

  #dropOldest(): StoredRun {
    const span = this.#spans.shift()!;
    this.#dropped = span;
    this.#resize(-span.bytes);
    return span;
  }

  #resize(bytes: number): void {
    this.#bytes += bytes;
    this.#budget.onResized(this, bytes);
  }
}
