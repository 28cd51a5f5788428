/**
 * The stored form of a strong keyspace: the member with its term and vote, the log, and the state. Disk
 * format: only append.
 *
 * ```
 * "m"                              the member, its group, term and vote (JSON)
 * "a"                              the applied index, with the membership and leader at that entry (JSON)
 * "l" index as 6 bytes             entries appended together, starting at that index (log_record.ts)
 * "c" client                       a client with exactly-once writes (JSON)
 * "o" client 00 sequence           the outcome of one write by that client (JSON)
 * "x"                              the end of a log that was deleted after a move (JSON, deleted_log.ts)
 * ```
 * Values are stored like those of any keyspace. Except while a snapshot is stored, the values change
 * atomically with "a", so a restart continues after the applied index. "a" also holds the number of values
 * and their hash, if known.
 * @module
 */
import { type ByteString, decodeText, encodeText, utf8ByteString } from "../../../base/bytes.ts";
import { mark } from "../../../base/mark.ts";
import type { Entry } from "../../../consensus/messages.ts";
import type { RaftLog } from "../../../consensus/raft_log.ts";
import type { HardState } from "../../../consensus/saves.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { dataRange, groupKey, groupRange } from "../../../placement/store_keys.ts";
import { endOf, entriesOf } from "../../../placement/store_pages.ts";
import type { StoreReader, StoreWrite } from "../../../ports.ts";
import { encodeRecord } from "../../../versions/record.ts";
import type { Core } from "../../core/core.ts";
import type { EffectQueue } from "../../core/effect_queue.ts";
import type { Command, HeldValue } from "../../../messages/command.ts";
import {
  type AppliedRecord,
  type Bases,
  type ClientRecord,
  NOTHING_APPLIED,
  type OutcomeRecord,
  type SnapshotPart,
} from "../../../messages/group.ts";
import type { StateMachine } from "./state_machine.ts";
import { heldIn } from "./stored_values.ts";
import { decodeLogRecord, encodeLogRecord, entryBytes, type LogRecord } from "./log_record.ts";

/** The state that a member must never forget. */
export interface MemberRecord extends HardState {
  /** The id of the group. */
  readonly group: string;
  /** Identifies the last forced recovery, if there was one. A later recovery has a greater generation. */
  readonly generation?: number;
  readonly bases?: Bases;
  /** The number of times that this data directory's member was replaced; absent if the number is 0. */
  readonly life?: number;
  /** Set if the member's data is corrupt or lacks acknowledged entries. Such a member is excluded. */
  readonly isDamaged?: true;
  /** Set with `isDamaged` if the copy is intact, and only older than it should be. */
  readonly isOld?: true;
}

/** The stored state of a member. */
export interface FoundGroup {
  readonly member: MemberRecord;
  readonly applied: AppliedRecord;
  /** The index at which `entries` begin. */
  readonly first: number;
  /** The term of the entry before `first`. */
  readonly previousTerm: number;
  readonly entries: readonly Entry<Command>[];
}

/** Whether a group can continue from the stored state of one member. */
export function hasCopy(found: FoundGroup | undefined): boolean {
  return found !== undefined && found.applied.isTorn !== true &&
    found.applied.index + found.entries.length > 0;
}

/** The stored record of a keyspace's member, if there is one. */
function storedMember(store: StoreReader, keyspace: string): MemberRecord | undefined {
  const bytes = store.get(groupKey(keyspace, "m"));
  return bytes && parseJson<MemberRecord>(bytes);
}

/** The writes that exclude a stored member as an old copy. Requires: the member does not run. */
export function exclusionWrites(store: StoreReader, keyspace: string): StoreWrite[] {
  const member = storedMember(store, keyspace);
  if (member === undefined || member.isDamaged) return [];
  return [{ key: groupKey(keyspace, "m"), value: toJson({ ...member, isDamaged: true, isOld: true }) }];
}

/** A member whose state is incomplete. `applied` describes the newly arrived snapshot, if any. */
export interface IncompleteState {
  readonly member: MemberRecord;
  readonly applied: AppliedRecord;
}

/**
 * The writes that store the state. `needless` deletes old outcomes, and may be applied at any time after
 * `writes`.
 */
export interface StateWrites {
  readonly writes: readonly StoreWrite[];
  readonly needless: readonly StoreWrite[];
}

/** The indexes of the entries in a log record. */
interface RecordRange {
  readonly first: number;
  readonly last: number;
}

/** One write, or several that must be in the same batch. */
type AtomicWrite = StoreWrite | StoreWrite[];

/** An upper bound for the overhead of a write. */
const WRITE_SLACK_BYTES = 16;

/** The limits of one scan while an old state is being deleted. */
const CLEAR_PAGE = { countMax: 512, bytesMax: 1024 * 1024, passedMax: 2048 };

/** The store of one strong keyspace on one replica. */
export class GroupStore {
  readonly #queue: EffectQueue;
  readonly #stored: StoreReader;
  readonly #keyspace: Keyspace;
  readonly #name: string;
  /** The maximum size of an atomic write, in bytes. */
  readonly #batchBytesMax: number;
  #isClosed = false;
  /** The records of the current log. Invariant: ascending, without gaps. */
  #records: RecordRange[] = [];
  /** The deletions of records that are outside the log and may overlap it, until the disk has stored them. */
  #strays: readonly StoreWrite[] = [];
  /** Writes of the log or the member that wait until the log is truncated. */
  #waiting: (() => void)[] | undefined;
  /** The last record that `memberWrite` has given out. */
  #overtaking: MemberRecord | undefined;
  /** The number of calls of `markIncomplete`. */
  #incompleteCount = 0;

  constructor({ queue, store }: Pick<Core, "queue" | "store">, keyspace: Keyspace, batchBytesMax: number) {
    this.#queue = queue;
    this.#stored = store;
    this.#keyspace = keyspace;
    this.#name = keyspace.name;
    this.#batchBytesMax = batchBytesMax;
  }

  /** Ends all writing, as a crash would. */
  close(): void {
    this.#isClosed = true;
  }

  #apply(writes: readonly StoreWrite[], then: Parameters<EffectQueue["apply"]>[1]): void {
    if (!this.#isClosed) this.#queue.apply(writes, (result) => this.#isClosed || then(result));
  }

  /** The stored record of the member, if there is one. */
  readMember(): MemberRecord | undefined {
    return storedMember(this.#stored, this.#name);
  }

  /** Reads the stored state, and loads it into `state`. Undefined if the directory has no member. */
  recover(state: StateMachine): FoundGroup | undefined {
    const member = this.readMember();
    if (member === undefined) return undefined;
    const record = this.#stored.get(groupKey(this.#name, "a"));
    const applied = record === undefined ? NOTHING_APPLIED : parseJson<AppliedRecord>(record);
    state.recover(applied);
    const clients = this.#recordsOf<ClientRecord>("c");
    for (const client of clients.sort((a, b) => a.heardAt - b.heardAt)) state.loadClient(client);
    for (const outcome of this.#recordsOf<OutcomeRecord>("o")) state.loadClient(outcome);
    return { member, applied, ...this.#recoverLog(applied) };
  }

  #recordsOf<T>(kind: string): T[] {
    return Array.from(entriesOf(this.#stored, groupRange(this.#name, kind)), ({ value }) => parseJson(value));
  }

  /**
   * Reads the log: the last gapless run of records that starts no later than the first unapplied entry. A
   * full disk may leave other records: old records that were not deleted when the log was truncated, and
   * records after a refused write. No member depends on these records.
   */
  #recoverLog(applied: AppliedRecord): Pick<FoundGroup, "first" | "previousTerm" | "entries"> {
    const strays: StoreWrite[] = [];
    let run: (LogRecord & { readonly key: ByteString; readonly first: number })[] = [];
    let next = 0;
    const forgetRun = (): void => {
      if (run.length > 0) mark("group store: dropped old log records that a full disk had kept");
      strays.push(...run.map(({ key }) => ({ key, value: NOTHING })));
      run = [];
    };
    for (const { key, value } of entriesOf(this.#stored, groupRange(this.#name, "l"))) {
      const first = indexOf(key);
      const record = decodeLogRecord(value);
      const isNext = first === next && record.previousTerm === run.at(-1)?.entries.at(-1)?.term;
      if (first < next || !isNext && first > applied.index + 1) {
        mark("group store: log records after a gap dropped");
        strays.push({ key, value: NOTHING });
        continue;
      }
      if (!isNext) forgetRun();
      run.push({ ...record, key, first });
      next = first + record.entries.length;
    }
    const { index, term } = applied;
    // A log without the last applied entry is dropped. Why: after a full disk refused committed entries, the
    // log may end before the applied index, or conflict with the applied state.
    if (run.length > 0 && termIn(run, index) !== term) forgetRun();
    this.#records = run.map(({ first, entries }) => ({ first, last: first + entries.length - 1 }));
    this.#strays = strays;
    this.#deleteStrays(() => {});
    const { first = index + 1, previousTerm = term } = run[0] ?? {};
    return { first, previousTerm, entries: run.flatMap(({ entries }) => entries) };
  }

  #deleteStrays(then: () => void): void {
    const strays = this.#strays;
    this.#applyAll(strays, (isStored) => {
      if (isStored && strays === this.#strays) this.#strays = [];
      then();
    });
  }

  /** Stores `member`, and replaces the log from `first` on. Without entries, the log is not changed. */
  saveLog(
    { member, log, first, entries }: {
      readonly member: MemberRecord | undefined;
      readonly log: RaftLog<Command>;
      readonly first: number;
      readonly entries: readonly Entry<Command>[];
    },
    then: (isStored: boolean) => void,
  ): void {
    const previousTerm = entries.length === 0 ? 0 : log.termAt(first - 1)!;
    const save = (newer?: MemberRecord): void => {
      // The caller has to try again. Why: at the next startup, a stray record could hide the new entries.
      if (entries.length > 0 && this.#strays.length > 0) return this.#deleteStrays(() => then(REFUSED));
      const writes = member === undefined ? [] : [this.#memberWrite(newer ?? member)];
      // If the last record starts at `first`, no truncation is needed: the new record replaces it in the
      // batch that stores `member`. Why: after a refused save, the next save must not store `member` without
      // the entries.
      if (entries.length > 0 && this.#records.at(-1)?.first === first) this.#records.pop();
      const isCut = entries.length > 0 && (this.#records.at(-1)?.last ?? 0) >= first;
      if (!isCut) return this.#append(writes, { first, previousTerm, entries }, then);
      // The log is truncated first, in a separate write. Why: if only the new entries were stored, old
      // entries could follow them.
      mark("group store: the end of the log replaced");
      this.#waiting = [];
      const records = [...this.#records];
      this.#applyAll([...writes, ...this.#cut(first, log)], (isStored) => {
        if (isStored) this.#append([], { first, previousTerm, entries }, then);
        else {
          // Some records may still be on disk: the next save has to truncate them again.
          this.#restoreRecords(records);
          then(REFUSED);
        }
        const waiting = this.#waiting!;
        this.#waiting = undefined;
        for (const next of waiting) this.#inOrder(next);
      });
    };
    this.#inOrder(save);
  }

  /** Restores the records after a refused truncation. One of its batches may still have moved the kept entries. */
  #restoreRecords(records: readonly RecordRange[]): void {
    const kept = this.#records.at(-1)?.first;
    const isOnDisk = kept !== undefined && this.#stored.get(logKey(this.#name, kept)) !== undefined;
    this.#records = records.map(({ first, last }) => ({
      first: isOnDisk && first < kept && kept <= last ? kept : first,
      last,
    }));
  }

  /** Runs `save` once no truncation is under way, with the record that has overtaken it meanwhile, if any. */
  #inOrder(save: (newer?: MemberRecord) => void): void {
    if (this.#waiting === undefined) return save();
    const before = this.#overtaking;
    this.#waiting.push(() => save(this.#overtaking === before ? undefined : this.#overtaking));
  }

  #append(
    writes: StoreWrite[],
    { first, previousTerm, entries }: Pick<FoundGroup, "first" | "previousTerm" | "entries">,
    then: (isStored: boolean) => void,
  ): void {
    let begin = 0;
    let bytes = 0;
    const add = (end: number): void => {
      const record = {
        previousTerm: begin === 0 ? previousTerm : entries[begin - 1]!.term,
        entries: begin === 0 && end === entries.length ? entries : entries.slice(begin, end),
      };
      writes.push({ key: logKey(this.#name, first + begin), value: encodeLogRecord(record) });
      this.#records.push({ first: first + begin, last: first + end - 1 });
      begin = end;
      bytes = 0;
    };
    for (let i = 0; i < entries.length; i++) {
      const size = entryBytes(entries[i]!);
      if (i > begin && bytes + size > this.#batchBytesMax / 2) add(i);
      bytes += size;
    }
    if (entries.length > begin) add(entries.length);
    this.#applyAll(writes, then);
  }

  /** The writes that remove the entries from `first` on. */
  #cut(first: number, log: RaftLog<Command>): AtomicWrite[] {
    const writes: AtomicWrite[] = [];
    // The log in memory may have been truncated further by now.
    const end = Math.min(first, log.lastIndex + 1);
    while (this.#records.length > 0 && this.#records.at(-1)!.last >= first) {
      const record = this.#records.pop()!;
      // A record may start with entries that were compacted in memory. Those entries are dropped too.
      const begin = Math.max(record.first, log.begin.index + 1);
      const deletion = { key: logKey(this.#name, record.first), value: NOTHING };
      if (begin >= end) {
        writes.push(deletion);
        continue;
      }
      const kept = { key: logKey(this.#name, begin), value: encodeLogRecord(recordOf(log, begin, end)) };
      // The kept entries move atomically. Why: a full disk could refuse them and still accept the deletion.
      writes.push(begin === record.first ? kept : [kept, deletion]);
      this.#records.push({ first: begin, last: end - 1 });
    }
    return writes;
  }

  /** Deletes log records that contain no entry after `index`. */
  compactLog(index: number): void {
    const writes: StoreWrite[] = [];
    while (this.#records.length > 0 && this.#records[0]!.last <= index) {
      writes.push({ key: logKey(this.#name, this.#records.shift()!.first), value: NOTHING });
    }
    // If the deletion fails, the records are found at the next startup and deleted later.
    this.#applyAll(writes, () => {});
  }

  /** Deletes all log records. New entries are refused until that has succeeded. */
  dropLog(): void {
    this.#inOrder(() => {
      const writes = this.#records.splice(0).map(({ first }) => ({
        key: logKey(this.#name, first),
        value: NOTHING,
      }));
      this.#strays = this.#strays.concat(writes);
      this.#deleteStrays(() => {});
    });
  }

  /** Returns the writes that update the stored state. Requires: the caller stores `writes` atomically. */
  stateWrites(state: StateMachine, applied: AppliedRecord): StateWrites {
    const { values, clients, outcomes, needless } = state.takeChanges();
    const writes: StoreWrite[] = [this.#appliedWrite({ ...applied, values: state.valuesRecord })];
    for (const [key, held] of values) writes.push(valueWrite(key, held));
    for (const [client, record] of clients) {
      writes.push({ key: this.#clientKey(client), value: record === undefined ? NOTHING : toJson(record) });
    }
    for (const outcome of outcomes) writes.push({ key: this.#outcomeKey(outcome), value: toJson(outcome) });
    return { writes, needless: needless.map((place) => ({ key: this.#outcomeKey(place), value: NOTHING })) };
  }

  /** Stores the state atomically. */
  saveState({ writes, needless }: StateWrites, then: (isStored: boolean) => void): void {
    this.#apply(writes, ({ kind }) => {
      // Old outcomes are deleted only now. Why: until the state is stored, a restart applies entries again
      // and needs the old outcomes.
      if (kind === "applied") this.#applyAll(needless, () => {});
      then(kind === "applied");
    });
  }

  /** Stores the member record. */
  saveMember(member: MemberRecord, then: (isStored: boolean) => void): void {
    this.#inOrder((newer) => this.#applyAll([this.#memberWrite(newer ?? member)], then));
  }

  /** Marks the state as incomplete until a whole snapshot is stored. `clear` deletes old data. */
  markIncomplete({ member, applied }: IncompleteState, then: (isStored: boolean) => void): void {
    this.#incompleteCount++;
    this.#inOrder((newer) => {
      const writes = [this.#memberWrite(newer ?? member), this.#appliedWrite({ ...applied, isTorn: true })];
      this.#records = [];
      this.#apply(writes, ({ kind }) => then(kind === "applied"));
    });
  }

  /** Deletes all values, clients, outcomes and log records. Requires: the state is marked as incomplete. */
  clear(then: (isStored: boolean) => void): void {
    const count = this.#incompleteCount;
    const ranges = [dataRange(this.#name), ...["c", "l", "o"].map((kind) => groupRange(this.#name, kind))];
    const clearFrom = (at: number, begin = ranges[at]?.begin): void => {
      // Stops if the state was marked as incomplete again. Why: the values may belong to the next snapshot.
      if (count !== this.#incompleteCount) return;
      if (begin === undefined) return then(STORED);
      const { end } = ranges[at]!;
      const page = this.#stored.scan({ begin, end, ...CLEAR_PAGE });
      this.#applyAll(page.entries.map(({ key }) => ({ key, value: NOTHING })), (isStored) => {
        if (!isStored) then(REFUSED);
        // The scan continues after this page. Why: a scan from the beginning would have to skip all deleted
        // keys again.
        else if (page.more) clearFrom(at, endOf(page, end));
        else clearFrom(at + 1);
      });
    };
    clearFrom(0);
  }

  /** Stores a part of a snapshot. Requires: the state is marked as incomplete, and cleared. */
  savePart(
    { values, clients }: Pick<SnapshotPart, "values" | "clients">,
    then: (isStored: boolean) => void,
  ): void {
    const writes: StoreWrite[] = clients.map((record) => ({
      key: "outcome" in record ? this.#outcomeKey(record) : this.#clientKey(record.client),
      value: toJson(record),
    }));
    for (const value of values) {
      const parsed = this.#keyspace.parseKey(value[0]);
      // A peer that does not validate keys may have sent a key that is invalid in this keyspace.
      if (parsed.ok) writes.push(valueWrite(this.#keyspace.storeKey(parsed.value), heldIn(value)));
    }
    this.#applyAll(writes, then);
  }

  /** Marks the stored state as complete. */
  saveApplied(applied: AppliedRecord, then: (isStored: boolean) => void): void {
    this.#apply([this.#appliedWrite(applied)], ({ kind }) => then(kind === "applied"));
  }

  /**
   * Returns a write that the caller stores at once. Waiting saves then store this record instead of their own.
   * Requires: none of them changes the name or the generation of the member.
   */
  memberWrite(member: MemberRecord): StoreWrite {
    this.#overtaking = member;
    return this.#memberWrite(member);
  }

  #memberWrite(member: MemberRecord): StoreWrite {
    return { key: groupKey(this.#name, "m"), value: toJson(member) };
  }

  #appliedWrite(applied: AppliedRecord): StoreWrite {
    return { key: groupKey(this.#name, "a"), value: toJson(applied) };
  }

  #clientKey(client: string): ByteString {
    return groupKey(this.#name, `c${utf8ByteString(client)}`);
  }

  #outcomeKey({ client, sequence }: Pick<OutcomeRecord, "client" | "sequence">): ByteString {
    return groupKey(this.#name, `o${utf8ByteString(client)}\0${sequence}`);
  }

  /**
   * Stores writes in order, in as few batches as possible. Passes true to `then` if all writes were stored.
   */
  #applyAll(writes: readonly AtomicWrite[], then: (isStored: boolean) => void): void {
    if (writes.length === 0) return then(STORED);
    let openCount = 0;
    let isStored = true;
    const onEnd = ({ kind }: { readonly kind: string }): void => {
      isStored &&= kind === "applied";
      if (--openCount === 0) then(isStored);
    };
    const batches: StoreWrite[][] = [[]];
    let bytes = 0;
    for (const write of writes) {
      const parts = Array.isArray(write) ? write : [write];
      const size = parts.reduce(
        (sum, { key, value }) => sum + key.length + value.length + WRITE_SLACK_BYTES,
        0,
      );
      if (bytes > 0 && bytes + size > this.#batchBytesMax) {
        batches.push([]);
        bytes = 0;
      }
      batches.at(-1)!.push(...parts);
      bytes += size;
    }
    openCount = batches.length;
    for (const batch of batches) this.#apply(batch, onEnd);
  }
}

/**
 * The term of the entry at `index`, which may directly precede `run`; undefined if `run` does not record the
 * term.
 */
function termIn(run: readonly (LogRecord & { readonly first: number })[], index: number): number | undefined {
  if (index === run[0]!.first - 1) return run[0]!.previousTerm;
  const record = run.findLast(({ first }) => first <= index);
  return record?.entries[index - record.first]?.term;
}

/** The log entries in [begin, end). */
function recordOf(log: RaftLog<Command>, begin: number, end: number): LogRecord {
  const entries = Array.from({ length: end - begin }, (_, at) => log.entryAt(begin + at));
  return { previousTerm: log.termAt(begin - 1) ?? 0, entries };
}

/** The write that stores a value; null deletes it. */
function valueWrite(key: ByteString, held: HeldValue | null): StoreWrite {
  return { key, value: held === null ? NOTHING : encodeRecord([held]) };
}

const NOTHING = new Uint8Array(0);
const STORED = true;
const REFUSED = false;

const INDEX_BYTES = 6;

function indexBytes(index: number): string {
  let text = "";
  let rest = index;
  for (let i = 0; i < INDEX_BYTES; i++) {
    text = String.fromCharCode(rest % 256) + text;
    rest = Math.floor(rest / 256);
  }
  return text;
}

/** The store key of the log record that begins at this index. */
export function logKey(keyspace: string, index: number): ByteString {
  return groupKey(keyspace, `l${indexBytes(index)}`);
}

/** The index of the first entry in the log record with this key. */
export function indexOf(logKey: ByteString): number {
  let index = 0;
  for (let i = logKey.length - INDEX_BYTES; i < logKey.length; i++) {
    index = index * 256 + logKey.charCodeAt(i);
  }
  return index;
}

function toJson(value: unknown): Uint8Array {
  return encodeText(JSON.stringify(value));
}

function parseJson<T>(bytes: Uint8Array): T {
  return JSON.parse(decodeText(bytes)) as T;
}
