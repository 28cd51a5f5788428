/**
 * The unfinished frames of one replica: collects client writes into frames (batches), sends and stores each
 * frame, answers its clients, and stores hints for the replicas that missed it.
 *
 * A frame is sent while the local disk commits it, or after the commit in keyspaces with siblings. Writes
 * that arrive while the disk is busy join the next frame. This way, many writes share messages and syncs.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { recordBytesMax } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { owedKey } from "../../placement/store_keys.ts";
import type { StoreChange, StoreResult, StoreWrite } from "../../ports.ts";
import { BATCH_BYTES_MAX } from "../../protocol/limits.ts";
import { hasLiveValue } from "../../versions/expiry.ts";
import { decodeRecord, firstDot, isSameFirst } from "../../versions/record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { compareVersions, type Version } from "../../versions/version.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Clock } from "../core/clock.ts";
import * as failures from "../core/failures.ts";
import type { Hints } from "../hints/hints.ts";
import type { NamedEntry, RefusedMessage, WrittenMessage } from "../messages/copies.ts";
import type { Completeness } from "../sessions/completeness.ts";
import type { CollectingCore } from "../tombstones/collecting.ts";
import { bytesOf, Frame, hasRoom, owedWriteOf, type PendingWrite } from "./acknowledgements.ts";
import type { NewVersions } from "./new_versions.ts";
import { PutWindow, type WriteLoad } from "./put_window.ts";
import { receiptOf } from "./write_answer.ts";

/** A frame usually accepts writes for at most this time, so that their deadlines are nearly the same. */
const JOIN_MS_MAX = 50;

/** The maximum number of pending-hint records (`owedWriteOf`) that one batch removes. */
const REMOVALS_MAX = 64;

const NOTHING = new Uint8Array(0);

/** The frames of one replica. */
export class Frames {
  readonly #core: CollectingCore;
  readonly #clock: Clock;
  readonly #versions: NewVersions;
  readonly #hints: Hints;
  readonly #complete: Completeness;
  readonly #bytesMax: number;
  /** The unfinished frames by number. Invariant: in order of their first stamps. */
  readonly #frames = new Map<number, Frame>();
  /** The frames that can still take more writes. */
  #open: Frame[] = [];
  /** Frames that cannot finish while the disk is full. */
  #delayed: Frame[] = [];
  /** Queued deletions of pending-hint records. Stored with the next frames, or separately on a tick. */
  #removals: StoreWrite[] = [];
  /** The greatest stamp in a closed frame. */
  #closedUntil: Stamp = 0;
  readonly #window = new PutWindow();
  #unansweredCount = 0;
  #unansweredBytes = 0;

  constructor(options: {
    readonly core: CollectingCore;
    readonly clock: Clock;
    readonly versions: NewVersions;
    readonly hints: Hints;
    readonly complete: Completeness;
  }) {
    this.#core = options.core;
    this.#clock = options.clock;
    this.#versions = options.versions;
    this.#hints = options.hints;
    this.#complete = options.complete;
    // The record size limit also applies. Why: a batch of that size fits into any WAL segment.
    this.#bytesMax = Math.min(BATCH_BYTES_MAX, recordBytesMax(options.core.config.settings));
  }

  /** The first stamp of the oldest frame that a replica has not fully acknowledged; `Infinity` if none. */
  oldestMissing(id: ReplicaId): Stamp {
    for (const frame of this.#frames.values()) {
      if (frame.replicas.includes(id) && frame.isMissedBy(id)) return frame.firstStamp;
    }
    return Infinity;
  }

  /** The peers that have not acknowledged a frame yet. A peer is listed once for each such frame. */
  awaited(): ReplicaId[] {
    return [...this.#frames.values()].flatMap((frame) => frame.awaited);
  }

  /** An upper bound on the stamps that this replica has sent or stored as coordinator since startup. */
  get sentUntil(): Stamp {
    return this.#closedUntil;
  }

  /** Unanswered writes: their number, the total length of their values, and the limit on this total. */
  get load(): WriteLoad {
    return {
      count: this.#unansweredCount,
      bytes: this.#unansweredBytes,
      bytesMax: this.#window.bytesMax,
    };
  }

  /** Adds a write to the newest open frame for `replicas`, or starts a new frame. */
  add(write: PendingWrite, replicas: readonly ReplicaId[]): void {
    const { request: { keyspace, key, value } } = write;
    const { config: { settings }, queue, selfId, nextRound, store } = this.#core;
    const { siblings: isStoredFirst, hintedHandoff } = keyspace.config;
    const hasHints = hintedHandoff && replicas.length > 1;
    let bytes = bytesOf(write);
    // The frame also sends the other siblings of the key.
    if (isStoredFirst) bytes += store.get(keyspace.storeKey(key))?.length ?? 0;
    const nowMs = queue.now.monotonicMs;
    const deadlineMs = nowMs + settings.requestTimeoutMs;
    // Only the newest frame takes writes. Why: the versions of a key must stay in order.
    let frame = this.#open.findLast((open) =>
      open.replicas === replicas && open.isStoredFirst === isStoredFirst && open.hasHints === hasHints
    );
    if (
      frame === undefined || !hasRoom(frame, bytes, this.#bytesMax) ||
      // With siblings, a key appears once. Why: each write carries all siblings, so growth is quadratic.
      isStoredFirst &&
        frame.writes.some(({ request }) => request.key === key && request.keyspace === keyspace) ||
      frame.deadlineMs < deadlineMs - JOIN_MS_MAX
    ) {
      frame = new Frame({ number: nextRound(), replicas, self: selfId, isStoredFirst, hasHints });
      frame.deadlineMs = deadlineMs;
      this.#open.push(frame);
      this.#frames.set(frame.number, frame);
    }
    frame.writes.push(write);
    frame.bytes += bytes;
    frame.unansweredCount++;
    this.#unansweredCount++;
    this.#unansweredBytes += value?.length ?? 0;
  }

  /** Sends and stores the open frames after a commit, or after a batch of events if the disk is idle. */
  close(): void {
    if (this.#open.length === 0) return;
    const frames = this.#open;
    this.#open = [];
    // Sets `after` only if there is a single frame. Why: the stamps of several frames may interleave.
    if (frames.length === 1) frames[0]!.after = Math.max(this.#closedUntil, this.#complete.run);
    for (const frame of frames) {
      this.#closedUntil = Math.max(this.#closedUntil, frame.lastStamp);
      this.#close(frame);
    }
  }

  #close(frame: Frame): void {
    for (const { request: { keyspace }, version } of frame.writes) {
      const sifted = this.#core.promises.sift(keyspace, [version], "put");
      if (sifted.kind !== "refused") continue;
      // Anti-entropy may already have proved that no more versions this old exist (HAZARD H14).
      mark("frames: waited for the disk until the promise was later");
      return this.#abandon(frame, sifted.failure);
    }
    frame.isClosed = true;
    if (!frame.isStoredFirst) this.#send(frame, frame.writes.map(({ version }) => [version]));
    const removals = this.#removals.splice(0, REMOVALS_MAX);
    const writes = [...removals];
    for (const { request: { keyspace, key }, record } of frame.writes) {
      writes.push({ key: keyspace.storeKey(key), value: record });
    }
    if (frame.hasHints) writes.push(owedWriteOf(frame));
    this.#core.queue.apply(writes, (result) => {
      if (result.kind === "applied") return this.#onStored(frame, result.changes, removals.length);
      this.#removals.push(...removals);
      this.#onUnstored(frame);
    });
  }

  /** Sends a frame to the other live replicas. `versions` has the versions to send for each write. */
  #send(frame: Frame, versions: readonly (readonly Version[])[]): void {
    const { queue, peers } = this.#core;
    const others = frame.others;
    const alive = peers.aliveOf(others);
    frame.isSent = alive.length > 0;
    const entries: NamedEntry[] = [];
    for (let i = 0; i < frame.writes.length; i++) {
      const { keyspace, key, trace } = frame.writes[i]!.request;
      entries.push({ keyspace: keyspace.name, key: keyspace.wireKey(key), versions: versions[i]! });
      trace?.asked(others, alive);
    }
    const after = frame.isStoredFirst ? undefined : frame.after;
    queue.send(alive, { type: "write", round: frame.number, cause: "put", entries, after });
    if (alive.length === others.length) return;
    for (const id of others) if (!alive.includes(id)) frame.onFailure(id);
  }

  /** Handles a frame that was stored locally. The results of its writes start at `changes[begin]`. */
  #onStored(frame: Frame, changes: readonly StoreChange[], begin: number): void {
    const { selfId } = this.#core;
    const counts = !this.#core.isRecovering();
    const sent: Version[][] = [];
    frame.onAck(selfId, { counts });
    for (let i = 0; i < frame.writes.length; i++) {
      const write = frame.writes[i]!;
      const { request, version, record } = write;
      const { old, new: held } = changes[begin + i]!;
      write.isNew = !hasLiveValue(old, this.#core.peers.agreedWallMs);
      if (frame.isStoredFirst) {
        // All siblings are sent. Why: a context holds only the latest stamp that its reader saw from each
        // origin. A replica with a version must therefore have every earlier, unreplaced version of the same
        // origin. Otherwise a reader could replace siblings without having seen them (HAZARD H10).
        this.#versions.release(request, record.length);
        const all = decodeRecord(held!);
        write.beside = all.filter((other) => compareVersions(other, version) !== 0);
        sent.push(all);
      }
      const by = !frame.isStoredFirst && held && !isSameFirst(held, record) ? firstDot(held) : undefined;
      if (by !== undefined) this.#supersede(write, by);
      request.trace?.written("stored", selfId, { by, counts });
      if (frame.hasHints) request.trace?.step("owed_kept", { replicas: frame.others });
    }
    if (frame.isStoredFirst) this.#send(frame, sent);
    this.#advance(frame);
  }

  /** Handles a frame that could not be stored because the local disk is full. */
  #onUnstored(frame: Frame): void {
    const { selfId } = this.#core;
    const failure = failures.diskFull(selfId);
    if (!frame.isSent) {
      mark("frames: local disk is full, and the frame was not sent");
      return this.#abandon(frame, failure);
    }
    mark("frames: local disk is full after the frame was sent");
    for (const { request } of frame.writes) {
      request.trace?.step("refused", { replica: selfId, ...failure });
    }
    frame.refusal = failure.message;
    frame.onFailure(selfId);
    this.#complete.onMissed(selfId);
    this.#advance(frame);
  }

  /** Handles a replica's acknowledgement or refusal. Returns false if the frame is unknown or finished. */
  onAnswer(from: ReplicaId, message: WrittenMessage | RefusedMessage): boolean {
    const frame = this.#frames.get(message.round);
    if (frame === undefined) return false;
    if (message.type === "written") this.#onWritten(frame, from, message);
    else {
      mark("frames: replica refused");
      frame.onFailure(from);
      frame.refusal = `${from} refused: ${message.message}`;
      const { code, message: text } = message;
      for (const { request } of frame.writes) {
        request.trace?.step("refused", { replica: from, code, message: text });
      }
    }
    this.#advance(frame);
    return true;
  }

  #onWritten(frame: Frame, from: ReplicaId, { superseded, refused, recovering }: WrittenMessage): void {
    const counts = recovering !== true;
    if (!counts) mark("frames: acknowledgement from a recovering replica");
    frame.onAck(from, { counts });
    this.#complete.onAcked(from);
    if (refused !== undefined) {
      mark("frames: replica refused some writes");
      frame.onRefused(from, refused);
      frame.refusal = `${from} refused: ${refused[0]!.message}`;
    }
    for (const { index, stamp, origin } of superseded ?? []) {
      const write = frame.writes[index];
      if (write !== undefined) this.#supersede(write, { stamp, origin });
    }
    for (const [index, { request: { trace } }] of frame.writes.entries()) {
      if (trace === undefined) continue;
      const refusal = refused?.find((entry) => entry.index === index);
      const by = superseded?.find((entry) => entry.index === index);
      if (refusal === undefined) trace.written("acked", from, { by, counts });
      else trace.step("refused", { replica: from, code: refusal.code, message: refusal.message });
    }
  }

  /** Stops waiting for acknowledgements from a peer that has died. */
  onDied(id: ReplicaId): void {
    for (const frame of this.#frames.values()) {
      if (!frame.isSent || !frame.isWaitingFor(id)) continue;
      mark("frames: replica died before it acknowledged");
      for (const { request } of frame.writes) request.trace?.step("died", { replica: id });
      frame.refusal = failures.lostText(id);
      frame.onFailure(id);
      this.#advance(frame);
    }
  }

  /** Discards the acknowledgements of a peer that has a new data directory, which may lack those frames. */
  onReplaced(id: ReplicaId): void {
    for (const frame of this.#frames.values()) frame.onLost(id);
  }

  /** Handles frames past their deadline, and finishes those that a full disk delayed. */
  tick(): void {
    const { queue } = this.#core;
    // Checks all frames. Why: after `request_timeout_ms` is lowered, newer frames may have earlier deadlines.
    for (const frame of this.#frames.values()) {
      if (frame.deadlineMs <= queue.now.monotonicMs) this.#onLate(frame);
    }
    if (queue.isDiskFull) return;
    for (const frame of this.#delayed.splice(0)) this.#finish(frame);
    if (this.#open.length === 0) this.#remove();
  }

  #onLate(frame: Frame): void {
    const { selfId, queue, config } = this.#core;
    if (!frame.isClosed) {
      mark("frames: timed out before the frame was stored");
      this.#open = this.#open.filter((open) => open !== frame);
      return this.#abandon(frame, failures.diskSlow(selfId));
    }
    if (frame.unansweredCount > 0) {
      mark("frames: timed out with an unknown outcome");
      const time = { nowMs: queue.now.monotonicMs, timeoutMs: config.settings.requestTimeoutMs };
      for (const write of frame.writes) {
        if (write.isReplied) continue;
        this.#refuse(frame, write);
        this.#window.onTimeout(write.request.value?.length ?? 0, time);
      }
    }
    // An unsent frame stays unfinished. Why: only the local disk can still store it.
    if (!frame.isSent || frame.isLate) return;
    frame.isLate = true;
    if (frame.isSettled) return;
    mark("frames: replica did not acknowledge before the deadline");
    const waiting = frame.replicas.filter((id) => frame.isWaitingFor(id));
    for (const { request } of frame.writes) request.trace?.step("deadline", { replicas: waiting });
    for (const id of waiting) if (id !== selfId) frame.onFailure(id);
    this.#advance(frame);
  }

  /** Fails a frame that was neither stored nor sent. The failure is definite (HAZARD H15). */
  #abandon(frame: Frame, failure: Failure): void {
    this.#frames.delete(frame.number);
    for (const write of frame.writes) {
      if (frame.isStoredFirst) this.#versions.release(write.request, write.record.length);
      if (!write.isReplied) {
        this.#end(frame, write);
        this.#core.queue.refuse(write.request.id, failure);
      }
      write.request.trace?.release();
    }
  }

  #supersede(write: PendingWrite, by: { readonly stamp: number; readonly origin: string }): void {
    mark("frames: write superseded before it was acknowledged");
    this.#clock.observe(by.stamp);
    if (!write.supersededBy || compareVersions(by, write.supersededBy) > 0) {
      write.supersededBy = { stamp: by.stamp, origin: by.origin };
    }
  }

  /** Answers each write whose level is met or out of reach. Finishes the frame once no replica is pending. */
  #advance(frame: Frame): void {
    if (frame.unansweredCount > 0) {
      for (const write of frame.writes) {
        if (write.isReplied) continue;
        const verdict = frame.verdictOf(write);
        if (verdict === "done") this.#reply(frame, write);
        else if (verdict === "failed") {
          mark("frames: level out of reach");
          this.#refuse(frame, write);
        }
      }
    }
    if (frame.isSettled && !frame.isFinishing) this.#finish(frame);
  }

  #reply(frame: Frame, write: PendingWrite): void {
    this.#end(frame, write);
    this.#window.onAnswered(write.request.value?.length ?? 0);
    this.#core.queue.reply(write.request.id, {
      kind: "written",
      receipt: receiptOf(frame, write, this.#complete.addSeen),
    });
  }

  #refuse(frame: Frame, write: PendingWrite): void {
    this.#end(frame, write);
    const { selfId, queue, config: { settings: { requestTimeoutMs: timeoutMs } } } = this.#core;
    const { request: { id, level }, required } = write;
    const outcome = { level, required, acked: frame.ackedFor(write), refusal: frame.refusal, timeoutMs };
    queue.refuse(id, failures.writeTimeout(selfId, outcome));
  }

  #end(frame: Frame, write: PendingWrite): void {
    write.isReplied = true;
    frame.unansweredCount--;
    this.#unansweredCount--;
    this.#unansweredBytes -= write.request.value?.length ?? 0;
  }

  /**
   * With hinted handoff, stores hints for replicas that lack writes, and retries a failed local write. The
   * frame stays unfinished while the disk is full. Requires: every replica has acknowledged or failed.
   */
  #finish(frame: Frame): void {
    frame.isFinishing = true;
    const { selfId } = this.#core;
    const lacking = frame.replicas.filter((id) => frame.isMissedBy(id));
    if (!frame.hasHints) {
      for (const id of lacking) if (id !== selfId) this.#complete.onMissed(id);
      return this.#onFinished(frame);
    }
    if (lacking.length === 0) return this.#onFinished(frame);
    const targets = lacking.filter((id) => id !== selfId);
    if (targets.length > 0) mark("frames: hints needed for missing replicas");
    for (const { request } of frame.writes) {
      if (!frame.isTraced && targets.length > 0) request.trace?.step("owed", { replicas: targets });
    }
    let openCount = 1;
    let isStored = true;
    const dropped = new Map<ReplicaId, readonly PendingWrite[]>();
    const close = (result: StoreResult["kind"]): void => {
      if (result !== "applied") isStored = false;
      if (--openCount > 0) return;
      this.#endTraces(frame, targets, { isStored, dropped });
      if (isStored) this.#onFinished(frame);
      else this.#delayed.push(frame);
    };
    if (lacking.includes(selfId)) {
      openCount++;
      this.#storeLate(frame, close);
    }
    for (const id of targets) {
      openCount++;
      const missed = frame.writes.filter(({ refusedBy }) => !frame.isOnDisk(id) || refusedBy.includes(id));
      const left = this.#hints.keep(id, missed, close);
      if (left.length > 0) dropped.set(id, left);
    }
    close("applied");
  }

  #onFinished(frame: Frame): void {
    this.#frames.delete(frame.number);
    if (frame.hasHints && frame.isOnDisk(frame.self)) {
      // The deletion is stored with the next frame. Why: the deletion then needs no separate sync.
      this.#removals.push({ key: owedKey(frame.firstStamp), value: NOTHING });
    }
    this.#endTraces(frame, [], { isStored: true, dropped: new Map() });
  }

  /**
   * Retries the local write of a frame after the disk was full. Versions that are now too old to store are
   * skipped; anti-entropy can restore them if any replica has them.
   */
  #storeLate(frame: Frame, done: (result: StoreResult["kind"]) => void): void {
    const { queue, promises } = this.#core;
    const copies = frame.writes.filter(({ request: { keyspace }, version }) =>
      promises.mayStore(keyspace, [version])
    );
    // Report skipped writes as missed. Why: a hint cannot deliver a write that is not stored locally.
    if (copies.length < frame.writes.length) {
      for (const id of frame.replicas) if (frame.isMissedBy(id)) this.#complete.onMissed(id);
    }
    if (copies.length === 0) return done("applied");
    const writes = copies.map(({ request: { keyspace, key }, record }) => ({
      key: keyspace.storeKey(key),
      value: record,
    }));
    queue.apply(writes, (result) => {
      if (result.kind === "applied") mark("frames: local copies stored late");
      done(result.kind);
    });
  }

  /** Ends the traces of a frame. `targets` are the replicas that needed hints. */
  #endTraces(frame: Frame, targets: readonly ReplicaId[], { isStored, dropped }: {
    readonly isStored: boolean;
    readonly dropped: ReadonlyMap<ReplicaId, readonly PendingWrite[]>;
  }): void {
    if (frame.isTraced) return;
    frame.isTraced = true;
    for (const write of frame.writes) {
      const { trace } = write.request;
      if (trace === undefined) continue;
      if (targets.length > 0) {
        const isDropped = (id: ReplicaId): boolean => dropped.get(id)?.includes(write) ?? false;
        trace.hinted(targets, { isStored, dropped: targets.filter(isDropped) });
      }
      trace.release();
    }
  }

  #remove(): void {
    for (const all = this.#removals.splice(0); all.length > 0;) {
      const removals = all.splice(0, REMOVALS_MAX);
      this.#core.queue.apply(removals, (result) => {
        if (result.kind === "applied") return;
        mark("frames: owed records could not be removed");
        this.#removals.push(...removals);
      });
    }
  }
}
