/**
 * Writes the member, the log and the state of a strong keyspace in order, so that the disk always holds a prefix of them.
 *
 * The store alone does not promise that: a full disk may refuse one batch, and take the smaller one behind it. The log
 * could then have a gap, or new entries followed by the old ones that they replace. So only one batch is under way at a
 * time, and its refusal fails every save that waits. A full disk thus leaves nothing behind that a crash could not.
 *
 * The writer does not repeat a save, because a large entry would then block a vote for as long as the disk is full. The
 * caller knows what is still needed. There are two exceptions to the order and to this rule:
 *
 * - The exclusion of a member must not fail with an entry before it, so it overtakes the saves that wait (`onOvertaken`).
 * - Refused deletions are repeated, because they free the disk (`tick`).
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { mark } from "../../../base/mark.ts";
import type { StoreReader, StoreWrite } from "../../../ports.ts";
import type { Core } from "../../core/core.ts";
import type { EffectQueue } from "../../core/effect_queue.ts";
import { Batch, bytesOf } from "./batch.ts";
import { type EncodedRecord, logKey, type RecordRange, shortened } from "./stored_log.ts";

/** Refused deletions are repeated after this time. */
const AGAIN_MS = 200;

/** One commit deletes at most so many strays, and as many compacted records, so that a nearly full disk can take it. */
const DELETIONS_MAX = 512;

const NOTHING = new Uint8Array(0);

/** What a save stores. */
export interface Change {
  /** These are stored together, and with the first change of the log. */
  writes: readonly StoreWrite[];
  /** These replace the log from the first of them on. */
  readonly records: EncodedRecord[];
  /** Whether all strays must be deleted first. */
  readonly needsCleanLog: boolean;
}

/** What is left of a save. It may take several batches. */
interface Save extends Change {
  readonly then: (isStored: boolean) => void;
  /** Its size at the beginning. The replica counts it as waiting until the store has got the last batch. */
  readonly bytes: number;
}

/** A batch, and what holds once it is stored. */
class Commit extends Batch {
  /** The first so many of the strays, and of the compacted records, are deleted. */
  strayCount = 0;
  compactedCount = 0;
  /** The last so many records are gone. */
  cutCount = 0;
  /** These follow the remaining records. */
  readonly added: RecordRange[] = [];
  /** These saves are complete. */
  readonly saves: Save[] = [];
}

export class OrderedWriter {
  readonly #queue: EffectQueue;
  readonly #stored: StoreReader;
  readonly #keyspace: string;
  readonly #batchBytesMax: number;
  /** The records of the log that are on disk, in ascending order. They change only between two commits. */
  #records: RecordRange[] = [];
  /** The first indexes of the records that lie before the log. They only take space. */
  readonly #compacted: number[] = [];
  /** Those of all other records on disk. A start could take them for the log, so they go before it changes. */
  #strays: number[] = [];
  /** What waits for the next commit, oldest first. */
  #waiting: (Save | "drop")[] = [];
  /** Before the next commit, the records up to this index leave the log. */
  #compactedIndex = 0;
  /** `gathering`: the next commit begins at the end of this turn. */
  #state: "idle" | "gathering" | "writing" | "closed" = "idle";
  #refusedMs = -Infinity;

  constructor({ queue, store }: Pick<Core, "queue" | "store">, keyspace: string, batchBytesMax: number) {
    this.#queue = queue;
    this.#stored = store;
    this.#keyspace = keyspace;
    this.#batchBytesMax = batchBytesMax;
  }

  /** Takes the records that a start has found. */
  recover(records: RecordRange[], strays: number[]): void {
    assert(this.#state !== "writing", "a log was read while it was being written");
    this.#records = records;
    this.#strays = strays;
    this.#writeSoon();
  }

  save({ writes, records, needsCleanLog }: Change, then: (isStored: boolean) => void): void {
    if (this.#state === "closed") return;
    const bytes = records.reduce((sum, { value }) => sum + value.length, bytesOf(writes));
    this.#queue.announce(bytes);
    this.#waiting.push({ writes, records, needsCleanLog, then, bytes });
    this.#writeSoon();
  }

  /** Deletes the records that contain no entry after `index`. */
  compact(index: number): void {
    this.#compactedIndex = index;
    this.#writeSoon();
  }

  /** Deletes all records, also those of the saves that wait. */
  drop(): void {
    this.#waiting.push("drop");
    this.#writeSoon();
  }

  /** Another part stores this write at once. The saves that wait must not undo it, so they store it too. */
  onOvertaken(write: StoreWrite): void {
    for (const save of this.#waiting) {
      if (save !== "drop") save.writes = save.writes.map((own) => own.key === write.key ? write : own);
    }
  }

  tick(): void {
    if (this.#hasGarbage && this.#queue.now.monotonicMs - this.#refusedMs >= AGAIN_MS) this.#writeSoon();
  }

  /** Ends all writing, as a crash would. */
  close(): void {
    this.#state = "closed";
    this.#takeWaiting();
  }

  get #hasGarbage(): boolean {
    return this.#strays.length > 0 || this.#compacted.length > 0;
  }

  /** The store would wait for the end of the turn anyway, and until then more saves can share the sync. */
  #writeSoon(): void {
    if (this.#state !== "idle") return;
    this.#state = "gathering";
    this.#queue.atEndOfTurn(() => this.#write());
  }

  #write(): void {
    if (this.#state === "closed") return;
    assert(this.#state !== "writing", "two commits of one keyspace overlap");
    this.#state = "idle";
    this.#takeCompacted();
    for (; this.#waiting[0] === "drop"; this.#waiting.shift()) this.#dropRecords();
    if (this.#waiting.length === 0 && !this.#hasGarbage) return;
    const commit = this.#nextCommit();
    this.#state = "writing";
    this.#queue.apply(commit.writes, ({ kind }) => {
      if (kind === "applied") this.#onStored(commit);
      else this.#onRefused(commit);
    });
  }

  #takeCompacted(): void {
    let count = 0;
    while ((this.#records[count]?.last ?? Infinity) <= this.#compactedIndex) count++;
    for (const { first } of this.#records.splice(0, count)) this.#compacted.push(first);
    this.#compactedIndex = 0;
    // A save that reaches back among them must not be hidden by them, nor lose its record to their late deletion.
    const last = this.#compacted.at(-1) ?? 0;
    if (this.#waiting.some((save) => save !== "drop" && (save.records[0]?.first ?? Infinity) <= last)) {
      this.#strays = this.#strays.concat(this.#compacted.splice(0));
    }
  }

  /** The next log may begin at any index, so even the compacted records become strays. */
  #dropRecords(): void {
    this.#strays = this.#strays.concat(this.#compacted.splice(0), this.#records.map(({ first }) => first));
    this.#records = [];
  }

  #nextCommit(): Commit {
    const commit = new Commit(this.#batchBytesMax);
    const isIdle = this.#waiting.length === 0;
    if (isIdle) this.#addStrays(commit);
    // On a full disk these deletions could make it refuse a save that would fit.
    if (isIdle || !this.#queue.isDiskFull) {
      commit.compactedCount = this.#addDeletions(commit, this.#compacted);
    }
    for (const save of this.#waiting) {
      if (save === "drop" || !this.#addSave(commit, save)) break;
      this.#queue.announce(-save.bytes);
      commit.saves.push(save);
    }
    this.#waiting.splice(0, commit.saves.length);
    return commit;
  }

  /** Moves as much of a save into the commit as fits. Returns whether that is all of it. */
  #addSave(commit: Commit, save: Save): boolean {
    const { records } = save;
    if (save.needsCleanLog && !this.#addStrays(commit)) return false;
    if (records.length === 0) return this.#add(commit, save, []);
    const { first } = records[0]!;
    // Only records that are on disk can be cut.
    if ((commit.added.at(-1)?.last ?? 0) >= first) return false;
    if (!this.#addCut(commit, save, first)) return false;
    for (; records.length > 0; records.shift()) {
      const { first, last, value } = records[0]!;
      if (!this.#add(commit, save, [{ key: logKey(this.#keyspace, first), value }])) return false;
      commit.added.push({ first, last });
    }
    return true;
  }

  /** Returns whether no stray will be left. */
  #addStrays(commit: Commit): boolean {
    commit.strayCount ||= this.#addDeletions(commit, this.#strays);
    return commit.strayCount === this.#strays.length;
  }

  /** Deletes the first few of these records, and returns their number. */
  #addDeletions(commit: Commit, firsts: readonly number[]): number {
    let count = 0;
    for (; count < Math.min(firsts.length, DELETIONS_MAX); count++) {
      if (!commit.add([{ key: logKey(this.#keyspace, firsts[count]!), value: NOTHING }])) break;
    }
    return count;
  }

  /** Removes the entries from `index` on, the last record first, so that what remains is always a log. */
  #addCut(commit: Commit, save: Save, index: number): boolean {
    for (;; commit.cutCount++) {
      const { first, last } = this.#records.at(-1 - commit.cutCount) ?? { first: 0, last: 0 };
      if (last < index) return true;
      mark("group store: the end of the log replaced");
      const key = logKey(this.#keyspace, first);
      const value = first < index ? shortened(this.#stored.get(key)!, index - first) : NOTHING;
      if (!this.#add(commit, save, [{ key, value }])) return false;
      if (first < index) commit.added.push({ first, last: index - 1 });
    }
  }

  /** Adds writes of the log, together with the other writes of their save. Returns false if they do not fit. */
  #add(commit: Commit, save: Save, writes: readonly StoreWrite[]): boolean {
    if (!commit.add(save.writes.length === 0 ? writes : [...save.writes, ...writes])) return false;
    save.writes = [];
    return true;
  }

  #onStored({ strayCount, compactedCount, cutCount, added, saves }: Commit): void {
    this.#strays.splice(0, strayCount);
    this.#compacted.splice(0, compactedCount);
    this.#records.length -= cutCount;
    for (const record of added) {
      assert(this.#strays.length === 0, "a log record was stored beside an old one that may hide it");
      assert(record.first > (this.#records.at(-1)?.last ?? 0), "two log records overlap");
      this.#records.push(record);
    }
    this.#end(saves, { isStored: true });
    this.#write();
  }

  #onRefused({ saves }: Commit): void {
    this.#refusedMs = this.#queue.now.monotonicMs;
    if (this.#waiting.includes("drop")) this.#dropRecords();
    const failed = [...saves, ...this.#takeWaiting()];
    this.#end(failed, { isStored: false });
    // The deletions may have been refused only because of these saves.
    if (failed.length > 0) this.#write();
  }

  /** Tells the callers. What they save in response goes into one commit. */
  #end(saves: readonly Save[], { isStored }: { readonly isStored: boolean }): void {
    for (const { then } of saves) if (this.#state === "writing") then(isStored);
    if (this.#state === "writing") this.#state = "idle";
  }

  #takeWaiting(): Save[] {
    const saves = this.#waiting.filter((save) => save !== "drop");
    this.#waiting = [];
    for (const save of saves) this.#queue.announce(-save.bytes);
    return saves;
  }
}
