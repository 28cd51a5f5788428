/** Sends snapshots of a strong keyspace part by part, while further commands are applied. @module */
import { mark } from "../../../base/mark.ts";
import type { MemberName } from "../../../consensus/messages.ts";
import { SNAPSHOT_COUNT_MAX } from "../../../protocol/limits.ts";
import type { AppliedRecord, SnapshotPart, SnapshotTaken } from "../../../messages/group.ts";
import type { FrozenState } from "./state_machine.ts";
import { resultChars } from "./transaction.ts";

/** An unacknowledged part is resent after this time, at most `TRIES_MAX` times without an answer. */
const RESEND_MS = 500;
const TRIES_MAX = 20;

/** After a snapshot, the log is kept for a member until it has not gained on the leader for this long. */
const CATCH_UP_MS = 10_000;

/**
 * The snapshot ids of a term are greater than the term multiplied by this number. Why: a restarted leader has
 * a later term, and so never reuses an id. With a reused id the receiver would mix the parts of two
 * snapshots.
 */
const IDS_PER_TERM = 2 ** 24;

/** The maximum number of client records and outcomes in one part. */
const CLIENTS_MAX = 128;

interface Outgoing {
  readonly id: number;
  readonly to: MemberName;
  readonly state: FrozenState;
  readonly applied: AppliedRecord;
  readonly keptFrom: number;
  clientCount: number;
  part: SnapshotPart;
  sentMs: number;
  tryCount: number;
}

/** The snapshots that a leader is sending, at most one per member. */
export class SnapshotSender {
  readonly #send: (to: MemberName, part: SnapshotPart) => void;
  readonly #onEnd: (to: MemberName, index: number | undefined, end: { readonly isStored: boolean }) => void;
  readonly #bytesMax: number;
  readonly #outgoing = new Map<MemberName, Outgoing>();
  #lastId = 0;
  /** The members that catch up after a snapshot: the fewest entries that each has lacked, and when. */
  readonly #gaining = new Map<MemberName, { readonly lag: number; readonly atMs: number }>();

  constructor(options: {
    /** The maximum size of the values in one part. A larger value gets its own part. */
    readonly bytesMax: number;
    readonly send: (to: MemberName, part: SnapshotPart) => void;
    /**
     * Called when a transfer ends. The member has stored the state up to `index`, or did not need the
     * snapshot. If `index` is undefined, the member did not answer.
     */
    readonly onEnd: (to: MemberName, index: number | undefined, end: { readonly isStored: boolean }) => void;
  }) {
    this.#bytesMax = options.bytesMax;
    this.#send = options.send;
    this.#onEnd = options.onEnd;
  }

  /** The members that are receiving a snapshot. */
  get targets(): readonly MemberName[] {
    return [...this.#outgoing.keys()];
  }

  /** Whether a member is receiving a snapshot, or may be catching up after one. */
  get isCatchingUp(): boolean {
    return this.#gaining.size > 0 ||
      [...this.#outgoing.values()].some(({ tryCount }) => tryCount < 3);
  }

  /** Starts sending the current state to a member. */
  begin(
    to: MemberName,
    state: FrozenState,
    applied: AppliedRecord,
    nowMs: number,
    { term, log }: { readonly term: number; readonly log: { readonly begin: { readonly index: number } } },
  ): void {
    this.drop(to);
    this.#lastId = Math.max(this.#lastId, term * IDS_PER_TERM) + 1;
    const outgoing: Outgoing = {
      id: this.#lastId,
      to,
      state,
      applied,
      keptFrom: log.begin.index,
      clientCount: 0,
      part: undefined!,
      sentMs: nowMs,
      tryCount: 0,
    };
    this.#outgoing.set(to, outgoing);
    this.#sendNext(outgoing, term, -1, nowMs);
  }

  /** Handles the acknowledgement of a part. */
  onTaken(from: MemberName, { id, part, index, needless, storing }: SnapshotTaken, nowMs: number): void {
    const outgoing = this.#outgoing.get(from);
    if (outgoing?.id !== id) return mark("snapshots: an outdated acknowledgement ignored");
    outgoing.tryCount = 0;
    if (index !== undefined || needless) {
      this.drop(from);
      this.#gaining.set(from, { lag: Infinity, atMs: nowMs });
      return this.#onEnd(from, outgoing.applied.index, { isStored: index !== undefined });
    }
    if (storing || part !== outgoing.part.part || outgoing.part.last) return;
    this.#sendNext(outgoing, outgoing.part.term, part, nowMs);
  }

  /** Notes which members still gain on the leader. `lagOf` returns the number of entries that one lacks. */
  trackLags(nowMs: number, lagOf: (name: MemberName) => number): void {
    for (const [name, best] of this.#gaining) {
      const lag = lagOf(name);
      if (lag < best.lag) this.#gaining.set(name, { lag, atMs: nowMs });
      else if (nowMs - best.atMs >= CATCH_UP_MS) this.#gaining.delete(name);
    }
  }

  /** Sends unacknowledged parts again. */
  tick(nowMs: number): void {
    for (const outgoing of this.#outgoing.values()) {
      if (nowMs - outgoing.sentMs < RESEND_MS) continue;
      if (++outgoing.tryCount > TRIES_MAX) {
        mark("snapshots: a member did not answer in time");
        this.drop(outgoing.to);
        this.#onEnd(outgoing.to, undefined, { isStored: false });
        continue;
      }
      mark("snapshots: a part sent again");
      outgoing.sentMs = nowMs;
      this.#send(outgoing.to, outgoing.part);
    }
  }

  /** Cancels all transfers, because this replica is no longer the leader. */
  stop(): void {
    for (const to of this.targets) this.drop(to);
  }

  /** Cancels the transfer to a member. */
  drop(to: MemberName): void {
    this.#outgoing.get(to)?.state.values.end();
    this.#outgoing.delete(to);
  }

  /**
   * The client records and outcomes for the next part, limited in total size. Why: the results of
   * transactions may be as large as values.
   */
  #clientsFrom(records: FrozenState["clients"], begin: number): FrozenState["clients"] {
    let end = begin;
    let chars = 0;
    while (end < records.length && end - begin < CLIENTS_MAX) {
      const record = records[end]!;
      chars += "outcome" in record ? resultChars(record.outcome) : 0;
      if (chars > this.#bytesMax && end > begin) break;
      end++;
    }
    return records.slice(begin, end);
  }

  #sendNext(outgoing: Outgoing, term: number, previous: number, nowMs: number): void {
    const { values: view, clients: records } = outgoing.state;
    const values = view.isRead ? [] : view.read({ countMax: SNAPSHOT_COUNT_MAX, bytesMax: this.#bytesMax });
    const { clientCount } = outgoing;
    // A part with large values has no client records. Why: values and records together may exceed the
    // protocol's line length limit.
    const isFull = values.reduce((sum, [, value]) => sum + value.length, 0) > this.#bytesMax / 2;
    const clients = view.isRead && !isFull ? this.#clientsFrom(records, clientCount) : [];
    outgoing.clientCount += clients.length;
    const isLast = view.isRead && outgoing.clientCount === records.length;
    outgoing.part = {
      kind: "snapshot",
      term,
      id: outgoing.id,
      part: previous + 1,
      values,
      clients,
      applied: outgoing.applied,
      kept_from: outgoing.keptFrom,
      last: isLast || undefined,
    };
    outgoing.sentMs = nowMs;
    this.#send(outgoing.to, outgoing.part);
  }
}
