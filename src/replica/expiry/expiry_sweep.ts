/**
 * Replaces expired values in eventual keyspaces with tombstones, which are collected like any other
 * tombstone, and provisional deadlines with final ones. Each replica sweeps its own copies, and sends no
 * messages.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { recordBytesMax } from "../../config/cluster.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { StoreWrite } from "../../ports.ts";
import { BATCH_BYTES_MAX, BATCH_READ_BYTES, EXPIRED_KEYS_MAX } from "../../protocol/limits.ts";
import { asDelete, isDue, isProvisional, withFinalDeadline } from "../../versions/expiry.ts";
import { decodeRecord, encodeRecord } from "../../versions/record.ts";
import type { Version } from "../../versions/version.ts";
import type { Core } from "../core/core.ts";
import type { ExpiryIndex } from "./expiry_index.ts";

/** An upper bound for the overhead of a write in the write-ahead log. */
const WRITE_SLACK_BYTES = 16;

/** Removes the expired values of one replica. */
export class ExpirySweep {
  readonly #core: Core;
  readonly #byName: ReadonlyMap<string, Keyspace>;
  readonly #index: ExpiryIndex;
  /** The keyspaces that may have expiring keys, with the most recently searched last. */
  #names = new Set<string>();
  /**
   * The size limit for a batch of several writes. Invariant: the limit never exceeds the maximum record size.
   * Why: a batch of that size always fits into a log segment.
   */
  readonly #batchBytesMax: number;
  #isRemoving = false;

  constructor(options: {
    readonly core: Core;
    readonly index: ExpiryIndex;
    /** The eventual keyspaces. */
    readonly keyspaces: ReadonlyMap<string, Keyspace>;
  }) {
    this.#core = options.core;
    this.#index = options.index;
    this.#byName = options.keyspaces;
    this.#index.onSooner = (name) => {
      if (this.#byName.has(name)) this.#names.add(name);
    };
    this.configure();
    this.#batchBytesMax = Math.min(BATCH_BYTES_MAX, recordBytesMax(options.core.config.settings));
  }

  configure(): void {
    this.#names = new Set(this.#byName.keys());
  }

  /** Whether an eventual keyspace may have keys that expire at or before `untilMs`. */
  mayHave(untilMs = Infinity): boolean {
    return this.#firstDue(untilMs) !== undefined;
  }

  #firstDue(untilMs: number): string | undefined {
    for (const name of this.#names) {
      if (this.#index.mayHave(name, untilMs)) return name;
      if (!this.#index.mayHave(name)) this.#names.delete(name);
    }
    return undefined;
  }

  /** Removes one batch of expired values. */
  tick(): void {
    const { queue, peers, counters } = this.#core;
    if (this.#isRemoving || queue.isDiskFull || queue.isOverloaded) return;
    if (!this.mayHave()) return;
    const nowMs = peers.agreedWallMs();
    const name = this.#firstDue(nowMs);
    if (name === undefined) return;
    this.#names.delete(name);
    this.#names.add(name);
    const { writes, expiredCount } = this.#batch(this.#byName.get(name)!, nowMs);
    if (writes.length === 0) return;
    this.#isRemoving = true;
    queue.apply(writes, (result) => {
      this.#isRemoving = false;
      if (result.kind === "applied") counters.add("values_expired", expiredCount);
      else mark("expiry sweep: no room to remove expired values");
    });
  }

  #batch(keyspace: Keyspace, nowMs: number): { writes: readonly StoreWrite[]; expiredCount: number } {
    const writes: StoreWrite[] = [];
    let expiredCount = 0;
    let readBytes = 0;
    let bytes = 0;
    for (const { key } of this.#index.due(keyspace.name, nowMs, { countMax: EXPIRED_KEYS_MAX })) {
      const storeKey = keyspace.storeKey(key);
      const record = this.#core.store.get(storeKey);
      const due = record && decodeRecord(record).filter((version) => isDue(version, nowMs));
      if (due === undefined || due.length === 0) continue;
      const value = encodeRecord(due.map((version) => this.#afterDeadline(version)));
      readBytes += record!.length;
      bytes += storeKey.length + value.length + WRITE_SLACK_BYTES;
      if (writes.length > 0 && (bytes > this.#batchBytesMax || readBytes > BATCH_READ_BYTES)) break;
      writes.push({ key: storeKey, value });
      if (!due.every(isProvisional)) expiredCount++;
    }
    return { writes, expiredCount };
  }

  #afterDeadline(version: Version): Version {
    if (!isProvisional(version)) return asDelete(version);
    // The deadline has passed, so most clocks are known, and the start is certain.
    return withFinalDeadline(version, this.#core.peers.ttlStart().wallMs);
  }
}
