/**
 * Receives a snapshot of a strong keyspace. Its parts may arrive in any order, but are stored in sequence.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import type { MemberName } from "../../../consensus/messages.ts";
import type { AppliedRecord, SnapshotPart, SnapshotTaken, SnapshotWanted } from "../../../messages/group.ts";
import { WINDOW_BYTES_MAX } from "../../../protocol/limits.ts";
import { resultChars } from "./transaction.ts";

/** The snapshot is requested again if no part arrives within this time. */
const PARTS_MS = 2000;

/** Waiting parts are stored together up to this size, so that they share a sync. */
const JOINED_BYTES_MAX = 512 * 1024;

/** The approximate size of a value or client record in a part, without its texts. */
const RECORD_BYTES = 40;

/**
 * Each part counts as at least this large. Flow control limits only the bytes in flight, and would otherwise allow
 * very many small parts at once.
 */
const PART_BYTES_MIN = 16 * 1024;

/** The snapshot that is being received. */
interface Incoming {
  readonly from: MemberName;
  readonly id: number;
  /** The number of parts on disk, which is also the number of the next part. */
  next: number;
  isStoring: boolean;
  /** The parts that have arrived and are not on disk yet, by number. */
  readonly unstored: Map<number, SnapshotPart>;
  unstoredBytes: number;
}

/** The approximate size of a part. */
export function partBytes({ values, clients }: SnapshotPart): number {
  let bytes = RECORD_BYTES * (values.length + clients.length);
  for (const [key, value] of values) bytes += String(key).length + value.length;
  for (const record of clients) bytes += "outcome" in record ? resultChars(record.outcome) : 0;
  return Math.max(PART_BYTES_MIN, bytes);
}

/** Stores and acknowledges the parts of a snapshot, or requests one. */
export class SnapshotReceiver {
  readonly #nowMs: () => number;
  readonly #send: (to: MemberName, body: SnapshotTaken | SnapshotWanted) => void;
  readonly #hasRoom: (bytes: number) => boolean;
  readonly #store: (part: SnapshotPart, done: () => void) => void;
  /** The time when a part last arrived or was stored, or when a snapshot was last requested. */
  #partMs = -Infinity;
  #current: Incoming | undefined;

  constructor(options: {
    readonly nowMs: () => number;
    readonly send: (to: MemberName, body: SnapshotTaken | SnapshotWanted) => void;
    /**
     * Whether `bytes` of waiting parts may be stored now. If there is no room at all, the parts wait until
     * the leader sends a part again.
     */
    readonly hasRoom: (bytes: number) => boolean;
    /**
     * Stores a part, and calls `done` when the part is on disk. The first part of another snapshot cancels
     * the current snapshot, whose `done` is then ignored.
     */
    readonly store: (part: SnapshotPart, done: () => void) => void;
  }) {
    this.#nowMs = options.nowMs;
    this.#send = options.send;
    this.#hasRoom = options.hasRoom;
    this.#store = options.store;
  }

  /**
   * Requests a snapshot that includes the committed entry `known`. No request is sent while parts are
   * arriving. Why: a request would restart the transfer.
   */
  want(from: MemberName, known?: Pick<AppliedRecord, "index" | "term">): void {
    if (this.#current?.isStoring || this.#nowMs() - this.#partMs < PARTS_MS) return;
    mark("snapshots: a snapshot requested");
    this.#partMs = this.#nowMs();
    this.#send(from, { kind: "snapshot_wanted", index: known?.index, term: known?.term });
  }

  /** Stores a part and then acknowledges it. The last acknowledgement carries the new applied index. */
  take(from: MemberName, part: SnapshotPart): void {
    const { id, part: number } = part;
    if (this.#current?.from === from && id < this.#current.id) {
      return mark("snapshots: a part of an earlier snapshot ignored");
    }
    if (number === 0 && !this.#isCurrent(from, id)) {
      this.#current = { from, id, next: 0, isStoring: false, unstored: new Map(), unstoredBytes: 0 };
    }
    const current = this.#current;
    // Request a new snapshot if the earlier parts of this one are missing, as they are after a restart.
    if (current === undefined || !this.#isCurrent(from, id)) return this.want(from);
    this.#partMs = this.#nowMs();
    if (number < current.next) {
      return this.#send(from, { kind: "snapshot_taken", id, part: current.next - 1 });
    }
    const isRepeated = current.unstored.has(number);
    if (isRepeated) mark("snapshots: a part that is being stored came again");
    else {
      if (number > current.next && current.unstoredBytes > WINDOW_BYTES_MAX) return;
      current.unstored.set(number, part);
      current.unstoredBytes += partBytes(part);
    }
    if (isRepeated || number > 0) {
      this.#send(from, { kind: "snapshot_taken", id, part: number, storing: true });
    }
    this.#storeNext(current);
  }

  #storeNext(current: Incoming): void {
    const { from, id, unstored } = current;
    if (current.isStoring) return;
    const parts: SnapshotPart[] = [];
    let bytes = 0;
    while (bytes < JOINED_BYTES_MAX && unstored.has(current.next + parts.length) && !parts.at(-1)?.last) {
      const part = unstored.get(current.next + parts.length)!;
      // Add a further part to the write only if there is room. Otherwise the joined parts could use up the
      // disk reserve, without which the replica cannot start.
      if (parts.length > 0 && !this.#hasRoom(bytes + partBytes(part))) break;
      parts.push(part);
      bytes += partBytes(part);
    }
    if (parts.length === 0) return;
    const { last, applied } = parts.at(-1)!;
    const values = parts.flatMap(({ values }) => values);
    const clients = parts.flatMap(({ clients }) => clients);
    current.isStoring = true;
    this.#store({ ...parts[0]!, values, clients, last }, () => {
      if (this.#current !== current) return;
      this.#partMs = this.#nowMs();
      for (const { part } of parts) unstored.delete(part);
      current.unstoredBytes -= bytes;
      current.next += parts.length;
      current.isStoring = false;
      this.#send(from, { kind: "snapshot_taken", id, part: current.next - 1, index: last && applied.index });
      if (!last && this.#hasRoom(0)) this.#storeNext(current);
    });
  }

  /** Forgets the current snapshot, because its stored parts were dropped. The next one may be requested at once. */
  drop(): void {
    this.#current = undefined;
    this.#partMs = -Infinity;
  }

  #isCurrent(from: MemberName, id: number): boolean {
    return this.#current?.from === from && this.#current.id === id;
  }
}
