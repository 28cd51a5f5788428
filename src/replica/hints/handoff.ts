/**
 * Hinted handoff (Dynamo, section 4.6): sends missed writes to a replica once the replica is live. Each hint
 * is removed when the replica has stored the write.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { hintRange, partsOfHintKey } from "../../placement/store_keys.ts";
import type { StoreWrite } from "../../ports.ts";
import { type ErrorCode, lacksRoom } from "../../protocol/error_codes.ts";
import { BATCH_BYTES_MAX } from "../../protocol/limits.ts";
import { decodeRecord, encodeRecord } from "../../versions/record.ts";
import { type Held, resolve } from "../../versions/resolve.ts";
import { type Stamp, wallMsOf } from "../../versions/stamp.ts";
import type { Core } from "../core/core.ts";
import { PAGE_SLACK_BYTES } from "../core/pages.ts";
import type { NoAnswer } from "../core/questions.ts";
import type { NamedEntry, WrittenMessage } from "../messages/copies.ts";
import { decodeHint } from "./hint_record.ts";
import type { Hints } from "./hints.ts";

/** The maximum number of hints in a batch. Why: a returning replica must not slow down client requests. */
const BATCH_MAX = 256;

/**
 * The pause after a delivery fails or is refused for a temporary reason, and when no hint can be sent yet.
 */
const RETRY_MS = 1000;

/** The usual delay before resending a hint that the target refused for a non-temporary reason. */
const REFUSED_RETRY_MS = 60_000;

/**
 * If a replica has at least this many pending hints, their delivery may wait for an anti-entropy pass with
 * that replica. Why: anti-entropy sends each key once, even if several replicas have a hint for the key.
 */
const COMPARED_FIRST = 1000;

/** If no pass makes the copies equal within this time, the hints are sent anyway. */
const COMPARISON_MS_MAX = 30_000;

/** A hint in a batch. `name` is its store key. */
interface SentHint {
  readonly name: ByteString;
  readonly stamp: Stamp;
}

/** The state of hint delivery to one replica. */
interface Delivery {
  /** The number of hints that may be sent now. */
  allowance: number;
  allowanceMs: number;
  isWaiting: boolean;
  pauseUntilMs: number;
  /** The next batch begins after this hint, or at the first hint if undefined. */
  after: ByteString | undefined;
  /** The time at which the target refused a hint, by store key. */
  readonly refused: Map<ByteString, number>;
  /** The time at which the hints began to wait for anti-entropy; undefined until then. */
  returnedMs: number | undefined;
  /**
   * Anti-entropy has delivered this replica's writes up to this stamp, in the keyspaces that use
   * anti-entropy. Reset to 0 when the target dies.
   */
  comparedUntil: Stamp;
}

/** The rules for old hints; see `replica/tombstones/collecting.ts`. */
interface OldHints {
  isProven(keyspace: string, stamp: number): boolean;
  isPromisedBy(peer: ReplicaId, keyspace: string, stamp: number): boolean;
}

/** The writes that this replica has coordinated. */
interface OwnWrites {
  /** No write up to this stamp is still waiting for the local disk. */
  readonly ownUntil: Stamp;
}

/** Delivers the hints of one replica. */
export class HintedHandoff {
  readonly #core: Core;
  readonly #hints: Hints;
  readonly #keyspaces: ReadonlyMap<string, Keyspace>;
  readonly #old: OldHints;
  readonly #complete: OwnWrites;
  readonly #deliveries = new Map<ReplicaId, Delivery>();
  /** Whether anti-entropy was enabled at startup for every keyspace that uses hinted handoff. */
  readonly #isCompared: boolean;
  /** Targets that would refuse some of their hints because the writes are too old. */
  readonly #tooOldFor = new Set<ReplicaId>();

  constructor(options: {
    readonly core: Core;
    readonly hints: Hints;
    readonly keyspaces: ReadonlyMap<string, Keyspace>;
    readonly collecting: OldHints;
    readonly complete: OwnWrites;
  }) {
    this.#core = options.core;
    this.#hints = options.hints;
    this.#keyspaces = options.keyspaces;
    this.#old = options.collecting;
    this.#complete = options.complete;
    this.#isCompared = [...options.keyspaces.values()].every(({ config }) =>
      config.antiEntropy || !config.hintedHandoff
    );
  }

  /**
   * Whether there are hints that are too old for their targets. Such hints are removed once anti-entropy has
   * delivered the writes.
   */
  get hasOld(): boolean {
    return this.#tooOldFor.size > 0;
  }

  /** Sends due hints to the live replicas. */
  tick(): void {
    for (const id of this.#hints.targets) {
      if (this.#hints.waiting(id).count === 0) this.#tooOldFor.delete(id);
      else if (this.#core.peers.isAlive(id)) this.#deliver(id);
    }
  }

  /** Resets the delivery to a replica that died, so that the delivery restarts at the first hint. */
  onDied(id: ReplicaId): void {
    const delivery = this.#deliveryTo(id);
    delivery.isWaiting = false;
    delivery.after = undefined;
    delivery.pauseUntilMs = -Infinity;
    delivery.returnedMs = undefined;
    delivery.comparedUntil = 0;
  }

  /**
   * Called when an anti-entropy pass has made the compared copies on this replica and `id` equal. When the
   * pass began, none of this replica's writes up to `until` was still waiting for the local disk.
   */
  onCompared(id: ReplicaId, until: Stamp): void {
    const delivery = this.#deliveryTo(id);
    delivery.comparedUntil = Math.max(delivery.comparedUntil, until);
    this.#tooOldFor.delete(id);
  }

  /** Whether the hints for a replica are waiting for an anti-entropy pass, or some are too old to be sent. */
  needsComparison(id: ReplicaId): boolean {
    return this.#tooOldFor.has(id) || this.awaitsComparison(id);
  }

  /** Whether the hints for a live replica are waiting for an anti-entropy pass with that replica. */
  awaitsComparison(id: ReplicaId): boolean {
    if (!this.#isCompared || this.#hints.waiting(id).count < COMPARED_FIRST) return false;
    if (!this.#core.peers.isAlive(id)) return false;
    const delivery = this.#deliveryTo(id);
    const nowMs = this.#core.queue.now.monotonicMs;
    delivery.returnedMs ??= nowMs;
    return delivery.comparedUntil === 0 && nowMs - delivery.returnedMs < COMPARISON_MS_MAX;
  }

  #deliver(id: ReplicaId): void {
    if (this.awaitsComparison(id)) return mark("handoff: hints wait for anti-entropy");
    const delivery = this.#deliveryTo(id);
    const { store, questions, config, queue: { now } } = this.#core;
    if (delivery.isWaiting || now.monotonicMs < delivery.pauseUntilMs || !this.#hasAllowance(delivery)) {
      return;
    }
    const range = hintRange(id);
    const begin = delivery.after === undefined ? range.begin : `${delivery.after}\0` as ByteString;
    const { entries: found, more } = store.scan({
      begin,
      end: range.end,
      countMax: Math.floor(delivery.allowance),
      bytesMax: BATCH_BYTES_MAX,
    });
    const entries: NamedEntry[] = [];
    const sent: SentHint[] = [];
    // `valueBytesMax` limits a batch too. Why: the JSON of a batch must fit into one line.
    const bytesMax = Math.min(BATCH_BYTES_MAX, config.settings.valueBytesMax + PAGE_SLACK_BYTES);
    let bytes = 0;
    let last = found.at(-1)?.key;
    let isCut = false;
    for (const hint of found) {
      const versions = this.#versionsFor(id, delivery, hint);
      if (versions === undefined) continue;
      const { keyspace, key } = partsOfHintKey(hint.key);
      const size = key.length + encodeRecord(versions).length;
      isCut = entries.length > 0 && bytes + size > bytesMax;
      if (isCut) break;
      bytes += size;
      entries.push({ keyspace, key: this.#keyspaces.get(keyspace)!.wireKey(key), versions });
      sent.push({ name: hint.key, stamp: decodeHint(hint.value).stamp });
    }
    if (isCut) last = sent.at(-1)!.name;
    delivery.after = more || isCut ? last : undefined;
    delivery.allowance -= entries.length;
    if (entries.length === 0) {
      if (delivery.after === undefined) delivery.pauseUntilMs = now.monotonicMs + RETRY_MS;
      return;
    }
    delivery.isWaiting = true;
    questions.ask([id], { type: "write", cause: "hint", entries }, {
      deadlineMs: now.monotonicMs + config.settings.requestTimeoutMs,
      onAnswer: (_from, answer) => this.#onDelivered(id, delivery, sent, answer),
      onFailure: (_from, why) => this.#onFailure(delivery, sent, why),
    });
  }

  /** The versions to send for a hint; undefined if the hint was removed or must wait. */
  #versionsFor(id: ReplicaId, delivery: Delivery, { key: name, value }: StoreWrite): Held | undefined {
    const { store, counters, config, peers, queue: { now } } = this.#core;
    const hint = decodeHint(value);
    const { stamp, sinceMs, record } = hint;
    const refusedMs = delivery.refused.get(name);
    // The refusal is forgotten first. Why: a hint that is removed below must not delay a later hint for the
    // same key.
    delivery.refused.delete(name);
    const parts = partsOfHintKey(name);
    const keyspace = this.#keyspaces.get(parts.keyspace);
    // The age is based on two clocks and the stamp. Why: the local clock may be wrong now, or may have been
    // wrong when the hint was stored.
    const nowMs = peers.isTimeConfirmed ? Math.min(now.wallMs, peers.agreedWallMs()) : 0;
    const ageMs = nowMs - Math.max(sinceMs, wallMsOf(stamp));
    if (keyspace === undefined || ageMs > config.settings.hintAgeMaxMs) {
      mark("handoff: hint dropped because of its age");
      this.#hints.drop(id, { name, stamp });
      return undefined;
    }
    if (stamp <= delivery.comparedUntil && record === undefined && keyspace.isCompared) {
      mark("handoff: hint removed because anti-entropy has sent the write");
      counters.add("hints_known", 1);
      this.#hints.remove(id, [{ name, stamp }]);
      return undefined;
    }
    // The hint waits until its write is on the local disk. Why: the disk may have been too full for the
    // write, and a hint contains no value.
    if (stamp > this.#complete.ownUntil) return undefined;
    // Old hints are detected before the copy is read. Why: until an anti-entropy pass ends, there may be many
    // old hints, and their values may be large.
    const isOld = record === undefined && this.#old.isPromisedBy(id, keyspace.name, stamp);
    if (isOld && !this.#old.isProven(keyspace.name, stamp)) {
      this.#tooOldFor.add(id);
      return undefined;
    }
    const copy = store.get(keyspace.storeKey(parts.key));
    const held = copy === undefined ? [] : decodeRecord(copy);
    // A hint without a local copy waits during recovery. Why: the value may have been in a damaged table, and
    // this replica then fetches it again.
    if (copy === undefined && record === undefined && this.#core.isRecovering()) return undefined;
    const versions = record === undefined ? held : resolve(held, decodeRecord(record), keyspace.config);
    if (versions.length === 0 || this.#old.isProven(keyspace.name, versions[0]!.stamp)) {
      mark("handoff: hint removed because all replicas have the write");
      counters.add("hints_known", 1);
      this.#hints.remove(id, [{ name, stamp }]);
      return undefined;
    }
    if (this.#old.isPromisedBy(id, keyspace.name, versions[0]!.stamp)) {
      mark("handoff: hint too old for its target to accept");
      this.#tooOldFor.add(id);
      return undefined;
    }
    if (refusedMs === undefined || now.monotonicMs - refusedMs >= REFUSED_RETRY_MS) return versions;
    delivery.refused.set(name, refusedMs);
    return undefined;
  }

  #onDelivered(
    id: ReplicaId,
    delivery: Delivery,
    sent: readonly SentHint[],
    { refused = [] }: WrittenMessage,
  ): void {
    delivery.isWaiting = false;
    for (const { index, code } of refused) this.#onRefused(delivery, sent.slice(index, index + 1), code);
    const delivered = sent.filter((_, index) => !refused.some((entry) => entry.index === index));
    if (delivered.length > 0) mark("handoff: hints delivered");
    this.#core.counters.add("hints_delivered", delivered.length);
    this.#hints.remove(id, delivered);
  }

  #onFailure(delivery: Delivery, sent: readonly SentHint[], why: NoAnswer): void {
    delivery.isWaiting = false;
    if (why.kind === "refused") return this.#onRefused(delivery, sent, why.code);
    mark("handoff: delivery not answered");
    this.#pause(delivery);
  }

  /** Pauses the delivery if the reason is temporary. Otherwise only the refused hints wait. */
  #onRefused(delivery: Delivery, sent: readonly SentHint[], code: ErrorCode): void {
    if (lacksRoom(code) || code === "overloaded" || code === "unavailable" || code === "clock_skew") {
      mark("handoff: hints refused for a temporary reason");
      return this.#pause(delivery);
    }
    this.#core.counters.add("hints_refused", sent.length);
    for (const { name } of sent) delivery.refused.set(name, this.#core.queue.now.monotonicMs);
  }

  #pause(delivery: Delivery): void {
    delivery.after = undefined;
    delivery.pauseUntilMs = this.#core.queue.now.monotonicMs + RETRY_MS;
  }

  #hasAllowance(delivery: Delivery): boolean {
    const { config: { settings }, queue: { now } } = this.#core;
    const earned = (now.monotonicMs - delivery.allowanceMs) * settings.hintsPerSecond / 1000;
    delivery.allowance = Math.min(BATCH_MAX, delivery.allowance + earned);
    delivery.allowanceMs = now.monotonicMs;
    if (delivery.allowance >= 1) return true;
    mark("handoff: slowed down by the rate limit");
    return false;
  }

  #deliveryTo(id: ReplicaId): Delivery {
    let delivery = this.#deliveries.get(id);
    if (delivery === undefined) {
      const { monotonicMs } = this.#core.queue.now;
      delivery = {
        allowance: 0,
        // The allowance starts one second in the past. Why: the rate limit must not delay the first batch.
        allowanceMs: monotonicMs - 1000,
        isWaiting: false,
        pauseUntilMs: -Infinity,
        after: undefined,
        refused: new Map(),
        returnedMs: undefined,
        comparedUntil: 0,
      };
      this.#deliveries.set(id, delivery);
    }
    return delivery;
  }
}
