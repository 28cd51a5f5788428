/**
 * Counts the keys that this replica copies during a move, while its copies of them do not count towards consistency
 * levels. The counts are stored on disk. They remain after the copying has ended, and are reset when this replica
 * begins to copy keys for another placement.
 * @module
 */
import { type ByteString, decodeText, encodeText } from "../../base/bytes.ts";
import { contentHash } from "../../config/agreed.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { COPIED_KEY } from "../../placement/store_keys.ts";
import type { StoreReader } from "../../ports.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import type { Capacity } from "../core/capacity.ts";
import type { Gauges } from "./gauges.ts";

/** The shortest time between two writes of the counts to disk, except at the end of a pass. */
const SAVE_INTERVAL_MS = 1000;

/** The counts for one step of a move. Disk format: only append. */
interface Counts {
  /** Identifies the step of the move: a hash of the placements to which its keyspaces are moving. */
  readonly move: string;
  readonly keys: number;
  readonly bytes: number;
  /** The time from the first copied key to the last, excluding restarts. */
  readonly ms: number;
}

/** Counts the keys and bytes that this replica copies during a move. */
export class CopyCounts {
  readonly #queue: EffectQueue;
  readonly #capacity: Capacity;
  readonly #store: StoreReader;
  readonly #selfId: ReplicaId;
  /**
   * Identifies the current step of the move; undefined if all copies on this replica count towards
   * consistency levels.
   */
  #move: string | undefined;
  #counts: Counts = { move: "", keys: 0, bytes: 0, ms: 0 };
  #countedMs: number | undefined;
  #savedMs = -Infinity;
  #isSaved = true;

  constructor({ queue, capacity, store, selfId, keyspaces }: {
    readonly queue: EffectQueue;
    readonly capacity: Capacity;
    readonly store: StoreReader;
    readonly selfId: ReplicaId;
    readonly keyspaces: readonly Keyspace[];
  }) {
    this.#queue = queue;
    this.#capacity = capacity;
    this.#store = store;
    this.#selfId = selfId;
    this.configure(keyspaces);
  }

  /**
   * Applies a new configuration. Resets the counts if it begins a new step in which this replica gains keys.
   */
  configure(keyspaces: readonly Keyspace[]): void {
    const gaining = keyspaces.filter((keyspace) =>
      keyspace.config.former === undefined && keyspace.gainsKeys(this.#selfId)
    );
    const targets = Object.fromEntries(gaining.map(({ name, config: { next } }) => [name, next]));
    const move = gaining.length === 0 ? undefined : contentHash(targets);
    this.#move = move;
    if (move === undefined || move === this.#counts.move) return;
    this.#counts = { move, keys: 0, bytes: 0, ms: 0 };
    this.#countedMs = undefined;
  }

  /** Reads the stored counts. */
  recover(): void {
    const stored = this.#store.get(COPIED_KEY);
    const counts = stored && JSON.parse(decodeText(stored)) as Counts;
    if (counts !== undefined && (this.#move === undefined || this.#move === counts.move)) {
      this.#counts = counts;
    }
  }

  /** Counts a new record from a peer, if the local copy of its key does not count towards any level. */
  add(keyspace: Keyspace, key: ByteString, record: Uint8Array): void {
    if (this.#move === undefined || !keyspace.isGainedBy(this.#selfId, key)) return;
    const { monotonicMs } = this.#queue.now;
    const { keys, bytes, ms } = this.#counts;
    this.#counts = {
      move: this.#move,
      keys: keys + 1,
      bytes: bytes + key.length + record.length,
      ms: ms + monotonicMs - (this.#countedMs ?? monotonicMs),
    };
    this.#countedMs = monotonicMs;
    this.#isSaved = false;
  }

  /** Shows the counts in `status`, and stores them when a write is due. */
  tick(gauges: Gauges): void {
    const { move, keys, bytes, ms } = this.#counts;
    if (move === "") return;
    gauges.set("copied_keys", keys);
    gauges.set("copied_bytes", bytes);
    gauges.set("copied_ms", Math.round(ms));
    if (this.#queue.now.monotonicMs - this.#savedMs >= SAVE_INTERVAL_MS) this.save();
  }

  /** Stores the counts, unless unchanged. */
  save(): void {
    if (this.#isSaved || this.#capacity.isDiskFull) return;
    this.#isSaved = true;
    this.#savedMs = this.#queue.now.monotonicMs;
    this.#queue.apply([{ key: COPIED_KEY, value: encodeText(JSON.stringify(this.#counts)) }], () => {});
  }
}
