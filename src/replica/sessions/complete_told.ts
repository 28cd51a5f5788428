/**
 * Tracks which of this replica's writes each peer has without gaps, as one span (`spans.ts`) per peer. Each
 * peer is told its span (HAZARD H12).
 *
 * The span ends before the oldest unfinished write that the peer has not acknowledged, and does not grow
 * while there are hints for the peer. Some missing writes are not recorded anywhere. Such writes include
 * writes whose hint was dropped, writes in a keyspace without hints, and writes that a wiped peer had
 * acknowledged. Writes that were sent before a crash and lost on the local disk are not recorded either.
 * After such a loss, a new span begins.
 *
 * Invariant: a reported span remains valid, even after either replica restarts, as long as the peer keeps its
 * data directory.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Span } from "./spans.ts";

/** The state of the coordinator's own writes. */
export interface Bookkeeping {
  /** All future writes get a greater stamp than this, even after a restart. */
  readonly latest: Stamp;
  /** The stamp of the oldest unfinished write that the peer may lack; `Infinity` if there is none. */
  readonly oldest: Stamp;
  /** Whether there are hints for the peer, or owed records that are not yet converted to hints. */
  readonly isOwed: boolean;
}

interface Target {
  /** The epoch of the peer's data directory; undefined before its first heartbeat. */
  epoch: string | undefined;
  /**
   * Whether the peer has acknowledged writes from this process, with its current or an earlier data
   * directory.
   */
  hasAcked: boolean;
  after: Stamp;
  until: Stamp;
}

/** The spans that one replica reports for its own writes. */
export class CompleteTold {
  /** The peers and this replica, whose own copies may also lack a write. */
  readonly #targets: ReadonlyMap<string, Target>;
  #run: Stamp = 0;
  #lossesUntil: Stamp = 0;

  constructor(ids: readonly string[]) {
    this.#targets = new Map(
      ids.map((id) => [id, { epoch: undefined, hasAcked: false, after: 0, until: 0 }]),
    );
  }

  /** The stamp at the start of this process. All writes of the process have greater stamps. */
  get run(): Stamp {
    return this.#run;
  }

  /** The stamp up to which a replica may lack writes that no hint or other record covers. */
  get lossesUntil(): Stamp {
    return this.#lossesUntil;
  }

  /**
   * Starts new spans at startup. Earlier writes, up to the stamp `run`, may have been sent and then lost on
   * the local disk. For a new data directory, `run` is 0.
   */
  begin(run: Stamp): void {
    if (run > 0) mark("complete: new spans after a restart");
    this.#run = run;
    for (const id of this.#targets.keys()) this.#lose(id, run);
  }

  /**
   * Begins a new span for a replica that missed a write at or before `latest` and will get no hint for it.
   */
  onMissed(id: string, latest: Stamp): void {
    mark("complete: new span after a missed write without a hint");
    this.#lose(id, latest);
  }

  /** Records that a peer has acknowledged writes. */
  onAcked(id: string): void {
    const target = this.#targets.get(id);
    if (target !== undefined) target.hasAcked = true;
  }

  /**
   * Records the epoch of a peer's data directory. Begins a new span if an earlier directory may have held
   * acknowledged writes.
   */
  onEpoch(id: string, epoch: string, latest: Stamp): void {
    const target = this.#targets.get(id);
    if (target === undefined || target.epoch === epoch) return;
    if (target.epoch !== undefined || target.hasAcked) {
      mark("complete: new span after a peer lost its directory");
      this.#lose(id, latest);
    }
    target.epoch = epoch;
  }

  /**
   * The span to report to a replica, with the epoch of its data directory; undefined before its first
   * heartbeat.
   */
  tell(id: string, books: Bookkeeping): Span & { readonly epoch: string } | undefined {
    const target = this.#targets.get(id)!;
    const { epoch, after } = target;
    if (epoch === undefined) return undefined;
    if (books.isOwed) mark("complete: unchanged while there are hints");
    else target.until = Math.max(target.until, Math.min(books.latest, books.oldest - 1));
    return { epoch, after, until: target.until };
  }

  /** The end of the current span of a replica. */
  toldTo(id: string): Stamp {
    return this.#targets.get(id)!.until;
  }

  #lose(id: string, latest: Stamp): void {
    const target = this.#targets.get(id);
    // Only members get reports.
    if (target === undefined) return;
    target.after = target.until = Math.max(target.after, latest);
    this.#lossesUntil = Math.max(this.#lossesUntil, latest);
  }
}
