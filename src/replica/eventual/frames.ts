/**
 * The unfinished frames of one replica: collects client writes into frames (batches), sends and stores each
 * frame, answers its clients, and passes the keys that a replica missed to the log of the feed.
 *
 * A frame is sent while the local disk commits it, or after the commit in keyspaces with siblings. Writes
 * that arrive while the disk is busy join the next frame. This way, many writes share messages and syncs.
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { ByteString } from "../../base/bytes.ts";
import { fail } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import { writeBytesMax } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { StoreChange } from "../../ports.ts";
import { BATCH_BYTES_MAX } from "../../protocol/limits.ts";
import type { Receipt } from "../../protocol/reply.ts";
import { hasLiveValue } from "../../versions/expiry.ts";
import { decodeRecord, firstDot, isSameFirst } from "../../versions/record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { compareVersions, type Version } from "../../versions/version.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Clock } from "../core/clock.ts";
import type { Core } from "../core/core.ts";
import * as failures from "../core/failures.ts";
import type { FeedLog } from "../feed/feed_log.ts";
import type { Positions } from "../feed/positions.ts";
import type { NamedEntry, RefusedMessage, WrittenMessage } from "../../messages/copies.ts";
import type { AddSeen } from "../sessions/tokens.ts";
import { bytesOf, Frame, hasRoom, type PendingWrite, withWritesOf } from "./acknowledgements.ts";
import type { NewVersions } from "./new_versions.ts";
import { PutWindow, type WriteLoad } from "./put_window.ts";
import { receiptOf } from "./write_answer.ts";

/** A frame usually accepts writes for at most this time, so that their deadlines are nearly the same. */
const JOIN_MS_MAX = 50;

/** The frames of one replica. */
export class Frames {
  readonly #core: Core;
  readonly #clock: Clock;
  readonly #versions: NewVersions;
  readonly #log: FeedLog;
  readonly #positions: Positions;
  readonly #addSeen: AddSeen;
  readonly #bytesMax: number;
  /** The unfinished frames by number. Invariant: in order of their first stamps. */
  readonly #frames = new Map<number, Frame>();
  /** The frames that can still take more writes. */
  #open: Frame[] = [];
  /** Frames that were sent, and that wait for room on the local disk. */
  #delayed: Frame[] = [];
  /** The greatest stamp in a closed frame. */
  #closedUntil: Stamp = 0;
  readonly #window = new PutWindow();
  #unansweredCount = 0;
  #unansweredBytes = 0;

  constructor(options: {
    readonly core: Core;
    readonly clock: Clock;
    readonly versions: NewVersions;
    readonly log: FeedLog;
    readonly positions: Positions;
    readonly addSeen: AddSeen;
  }) {
    this.#core = options.core;
    this.#clock = options.clock;
    this.#versions = options.versions;
    this.#log = options.log;
    this.#positions = options.positions;
    this.#addSeen = options.addSeen;
    // With small limits, a segment or a line has no room for a full batch.
    this.#bytesMax = Math.min(BATCH_BYTES_MAX, writeBytesMax(options.core.config.settings));
  }

  /** The first stamp of the oldest frame that a replica has not fully acknowledged; `Infinity` if none. */
  oldestMissing(id: ReplicaId): Stamp {
    for (const frame of this.#frames.values()) {
      if (frame.replicas.includes(id) && frame.isMissedBy(id)) return frame.firstStamp;
    }
    return Infinity;
  }

  /** Whether a frame is unfinished that was begun before this round. */
  hasFrameBefore(round: number): boolean {
    return (this.#frames.keys().next().value ?? Infinity) < round;
  }

  /** The versions of a key that this replica has stamped and not yet stored. */
  *unstoredOf({ keyspace, key }: PendingWrite["request"]): Iterable<Version> {
    for (const frame of this.#frames.values()) {
      if (frame.isOnDisk(frame.self)) continue;
      for (const { request, version } of frame.writes) {
        if (request.key === key && request.keyspace.name === keyspace.name) yield version;
      }
    }
  }

  invariants(): void {
    let [count, stamp] = [0, 0];
    for (const frame of this.#frames.values()) {
      assert(frame.firstStamp > stamp, "the frames are not in the order of their stamps");
      assert(frame.isClosed !== this.#open.includes(frame), "a frame is neither open nor closed");
      assert(
        frame.replicas.includes(frame.self),
        "a frame is coordinated by a replica that does not store it",
      );
      stamp = frame.firstStamp;
      count += frame.unansweredCount;
    }
    assert(count === this.#unansweredCount, "a write without an answer is in no frame");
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
        frame.writes.some(({ request }) => request.key === key && request.keyspace.name === keyspace.name) ||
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
    if (frames.length === 1) frames[0]!.after = Math.max(this.#closedUntil, this.#positions.run);
    for (const frame of frames) {
      this.#closedUntil = Math.max(this.#closedUntil, frame.lastStamp);
      this.#close(frame);
    }
  }

  #close(frame: Frame): void {
    frame.isClosed = true;
    if (!frame.isStoredFirst) this.#send(frame, frame.writes.map(({ version }) => [version]));
    const removals = this.#log.takeRemovals();
    this.#core.queue.apply(withWritesOf(frame, [...removals]), (result) => {
      if (result.kind === "applied") return this.#onStored(frame, result.changes, removals.length);
      this.#log.putBack(removals);
      this.#onUnstored(frame);
    });
  }

  /** Sends a frame to the other live replicas. `versions` has the versions to send for each write. */
  #send(frame: Frame, versions: readonly (readonly Version[])[]): void {
    const { queue, peers, epoch } = this.#core;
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
    queue.send(alive, { type: "write", round: frame.number, cause: "put", entries, after, epoch });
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
      const { old, new: newRecord } = changes[begin + i]!;
      write.isNew = !hasLiveValue(old, this.#core.peers.clocks.agreedWallMs);
      if (frame.isStoredFirst) {
        // All siblings are sent. Why: a context holds only the latest stamp that its reader saw from each
        // origin. A replica with a version must therefore have every earlier, unreplaced version of the same
        // origin. Otherwise a reader could replace siblings without having seen them (HAZARD H10).
        this.#versions.release(request, record.length);
        const all = decodeRecord(newRecord!);
        write.beside = all.filter((other) => compareVersions(other, version) !== 0);
        sent.push(all);
      }
      const by = !frame.isStoredFirst && newRecord && !isSameFirst(newRecord, record)
        ? firstDot(newRecord)
        : undefined;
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
    this.#positions.onAcked(from);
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

  /** Handles frames past their deadline, stores those that a full disk delayed, and tidies the log. */
  tick(): void {
    const { queue } = this.#core;
    // Checks all frames. Why: after `request_timeout_ms` is lowered, newer frames may have earlier deadlines.
    for (const frame of this.#frames.values()) {
      if (frame.deadlineMs <= queue.now.monotonicMs) this.#onLate(frame);
    }
    if (!queue.isDiskFull) { for (const frame of this.#delayed.splice(0)) this.#storeLate(frame); }
    this.#log.tidy({ isIdle: this.#open.length === 0 });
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
        this.#fail(write, failure);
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
    if (frame.isSettled && !frame.isDelayed) this.#finish(frame);
  }

  #reply(frame: Frame, write: PendingWrite): void {
    this.#end(frame, write);
    this.#window.onAnswered(write.request.value?.length ?? 0);
    const { id, entry } = write.request;
    const receipt = (): Receipt => receiptOf(frame, write, this.#addSeen);
    if (entry === undefined) this.#core.queue.reply(id, { kind: "written", receipt: receipt() });
    else entry.batch.onWritten(entry, write, frame.ackedFor(write), receipt);
  }

  #refuse(frame: Frame, write: PendingWrite): void {
    this.#end(frame, write);
    const { selfId, peers, queue, config: { settings: { requestTimeoutMs: timeoutMs } } } = this.#core;
    const { request: { level }, required, quorums } = write;
    const isLate = frame.deadlineMs <= queue.now.monotonicMs;
    const lost = isLate ? [] : frame.others.filter((id) => frame.isMissedBy(id) && !peers.isAlive(id));
    const outcome = {
      level,
      required,
      quorums,
      acked: frame.ackedFor(write),
      uncounted: frame.uncounted,
      isDiskLate: frame.isWaitingFor(selfId) && isLate,
      refusal: frame.refusal ?? lost.map(failures.lostText).join("; "),
      timeoutMs,
    };
    this.#fail(write, failures.writeTimeout(selfId, outcome));
  }

  #fail({ request: { id, entry } }: PendingWrite, failure: Failure): void {
    if (entry === undefined) this.#core.queue.refuse(id, failure);
    else entry.batch.onFailed(entry, fail(failure));
  }

  #end(frame: Frame, write: PendingWrite): void {
    write.isReplied = true;
    frame.unansweredCount--;
    this.#unansweredCount--;
    this.#unansweredBytes -= write.request.value?.length ?? 0;
  }

  /**
   * Adds the writes that replicas have missed to their backlogs. Without hinted handoff, these writes become
   * a gap instead. Requires: every replica has acknowledged or failed.
   */
  #finish(frame: Frame): void {
    if (frame.hasHints && !frame.isOnDisk(frame.self)) return this.#delay(frame);
    const { selfId, peers } = this.#core;
    const lacking = frame.replicas.filter((id) => frame.isMissedBy(id) && (id === selfId || peers.has(id)));
    if (!frame.hasHints) { for (const id of lacking) this.#positions.onGap(id); }
    else if (lacking.length > 0) this.#keep(frame, lacking);
    else this.#log.release(frame.firstStamp);
    this.#frames.delete(frame.number);
    if (!frame.isDelayed) { for (const { request } of frame.writes) request.trace?.release(); }
  }

  /** Leaves a frame unfinished until the local disk has room. Meanwhile the frame holds the cursors back. */
  #delay(frame: Frame): void {
    frame.isDelayed = true;
    this.#delayed.push(frame);
    const replicas = frame.others.filter((id) => frame.isMissedBy(id));
    for (const { request: { trace } } of frame.writes) {
      if (replicas.length > 0) {
        for (const what of ["owed", "hint_waits"] as const) trace?.step(what, { replicas });
      }
      trace?.release();
    }
  }

  #storeLate(frame: Frame): void {
    this.#core.queue.apply(withWritesOf(frame, []), ({ kind }) => {
      if (kind !== "applied") return void this.#delayed.push(frame);
      mark("frames: local copies stored late");
      frame.onAck(frame.self, { counts: false });
      this.#finish(frame);
    });
  }

  #keep(frame: Frame, lacking: readonly ReplicaId[]): void {
    mark("frames: hints needed for missing replicas");
    const nameOf = ({ request: { keyspace, key } }: PendingWrite): ByteString => keyspace.storeKey(key);
    const missedBy = (id: ReplicaId): ByteString[] =>
      frame.writes.filter(({ refusedBy }) => !frame.isOnDisk(id) || refusedBy.includes(id)).map(nameOf);
    for (const id of lacking) this.#positions.onMissed(id);
    const dropped = this.#log.keep(
      { stamp: frame.firstStamp, names: frame.writes.map(nameOf) },
      new Map(frame.others.map((id) => [id, lacking.includes(id) ? missedBy(id) : []])),
    );
    for (const write of frame.isDelayed ? [] : frame.writes) {
      write.request.trace?.hinted(lacking, lacking.filter((id) => dropped.get(id)!.includes(nameOf(write))));
    }
  }
}
