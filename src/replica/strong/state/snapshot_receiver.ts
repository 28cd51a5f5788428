/** Receives a snapshot of a strong keyspace, and stores each part before acknowledging it. @module */
import { mark } from "../../../base/mark.ts";
import type { MemberName } from "../../../consensus/messages.ts";
import type { AppliedRecord, SnapshotPart, SnapshotTaken, SnapshotWanted } from "../../../messages/group.ts";

/** The snapshot is requested again if no part arrives within this time. */
const PARTS_MS = 2000;

/** Stores and acknowledges the parts of a snapshot, or requests one. */
export class SnapshotReceiver {
  readonly #nowMs: () => number;
  readonly #send: (to: MemberName, body: SnapshotTaken | SnapshotWanted) => void;
  readonly #store: (part: SnapshotPart, done: () => void) => void;
  /** The time when a part last arrived or was stored, or when a snapshot was last requested. */
  #partMs = -Infinity;
  /** The snapshot that is being received. */
  #current: { readonly from: MemberName; readonly id: number; next: number; isStoring: boolean } | undefined;

  constructor(options: {
    readonly nowMs: () => number;
    readonly send: (to: MemberName, body: SnapshotTaken | SnapshotWanted) => void;
    /**
     * Stores a part, and calls `done` when the part is on disk. The first part of another snapshot cancels
     * the current snapshot, whose `done` is then ignored.
     */
    readonly store: (part: SnapshotPart, done: () => void) => void;
  }) {
    this.#nowMs = options.nowMs;
    this.#send = options.send;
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
    if (number === 0 && !this.#isCurrent(from, id)) this.#current = { from, id, next: 0, isStoring: false };
    const current = this.#current;
    // After a restart this member does not have the earlier parts.
    if (current === undefined || !this.#isCurrent(from, id) || number > current.next) return this.want(from);
    this.#partMs = this.#nowMs();
    if (number < current.next) return this.#send(from, { kind: "snapshot_taken", id, part: number });
    if (current.isStoring) {
      mark("snapshots: a part that is being stored came again");
      return this.#send(from, { kind: "snapshot_taken", id, part: number, storing: true });
    }
    current.isStoring = true;
    this.#store(part, () => {
      if (this.#current !== current) return;
      this.#partMs = this.#nowMs();
      current.isStoring = false;
      current.next++;
      const index = part.last && part.applied.index;
      this.#send(from, { kind: "snapshot_taken", id, part: number, index });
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
