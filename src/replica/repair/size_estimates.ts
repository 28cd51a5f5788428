/**
 * Estimates the number and size of the keys for which this replica counts towards consistency levels, so that
 * a move can be planned. Uses the Merkle leaves and a sample of the records, and keeps no count of its own.
 *
 * The keys of a hashed keyspace are spread evenly over its cells, so the fraction of empty cells shows how
 * many keys there are (linear counting, Whang et al. 1990). With 100,000 keys the error is usually below 1 %.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { heldCounters } from "../../placement/move_estimates.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { StoreReader } from "../../ports.ts";
import type { KeyspaceLeaves, Leaves } from "../merkle/leaves.ts";
import type { Gauges } from "./gauges.ts";

/**
 * `LOOK_INTERVAL_MS` is the minimum time between two updates of the same estimate, and `TURN_MS` between any
 * two updates. Both limit the cost of estimating.
 */
const LOOK_INTERVAL_MS = 1000;
const TURN_MS = 100;

/** The maximum number of cells whose records are read in one update. */
const SAMPLED_CELLS = 2;

/** After this many updates, an estimate is updated only if its keyspace has changed. */
const LOOKS_MIN = 64;

/** Once the sample has more keys than this, the weight of the older samples is halved. */
const SAMPLED_KEYS_MAX = 4096;

/**
 * With fewer empty cells than this, their fraction no longer shows the number of keys reliably, so the number is
 * estimated from the sampled cells instead.
 */
const EMPTY_CELLS_MIN = 64;

/**
 * The step from one sampled cell to the next: a prime above the number of cells, so that every cell is
 * sampled in turn.
 */
const STRIDE = 104_729;

/** The last result of `keysFilling`: about `keys` random keys make `cells` cells non-empty. */
interface FillingKeys {
  cells: number;
  keys: number;
}

/** The estimate for one keyspace. */
interface Estimate {
  readonly keyspace: Keyspace;
  readonly leaves: KeyspaceLeaves;
  /** The cells for which this replica counts towards consistency levels. */
  readonly cells: Uint32Array;
  readonly sample: { cells: number; keys: number; bytes: number };
  readonly filling: FillingKeys;
  next: number;
  lookedMs: number;
  lookCount: number;
  /** The `changeCount` of the leaves at the last update. */
  changeCount: number;
}

/** Estimates the number and size of the keys in each keyspace on one replica. */
export class SizeEstimates {
  readonly #store: StoreReader;
  readonly #gauges: Gauges;
  readonly #estimates: readonly Estimate[];
  #lookedMs = -Infinity;

  constructor({ store, gauges, leaves, keyspaces, selfId }: {
    readonly store: StoreReader;
    readonly gauges: Gauges;
    readonly leaves: Leaves;
    readonly keyspaces: readonly Keyspace[];
    readonly selfId: ReplicaId;
  }) {
    this.#store = store;
    this.#gauges = gauges;
    this.#estimates = keyspaces.filter((keyspace) => keyspace.isCountedOn(selfId)).map((keyspace) => ({
      keyspace,
      leaves: leaves.of(keyspace.name),
      cells: keyspace.cellsCountedOn(selfId),
      sample: { cells: 0, keys: 0, bytes: 0 },
      filling: { cells: 0, keys: 0 },
      next: 0,
      lookedMs: -Infinity,
      lookCount: 0,
      changeCount: -1,
    }));
    for (const { keyspace } of this.#estimates) this.#show(keyspace, 0, 0);
  }

  /** Removes the estimates from `status`, because the next configuration may lack their keyspaces. */
  close(): void {
    for (const { keyspace } of this.#estimates) {
      const names = heldCounters(keyspace.name);
      this.#gauges.remove(names.keys);
      this.#gauges.remove(names.bytes);
    }
  }

  /** Updates the estimate that is due, if any. */
  tick(nowMs: number): void {
    if (nowMs - this.#lookedMs < TURN_MS) return;
    this.#lookedMs = nowMs;
    let due: Estimate | undefined;
    for (const estimate of this.#estimates) {
      const { leaves, changeCount, lookedMs, lookCount } = estimate;
      const isSettled = leaves.changeCount === changeCount && lookCount >= LOOKS_MIN;
      if (leaves.isBlank || isSettled) continue;
      if (nowMs - lookedMs >= LOOK_INTERVAL_MS && lookedMs < (due?.lookedMs ?? Infinity)) due = estimate;
    }
    if (due === undefined) return;
    due.lookedMs = nowMs;
    this.#look(due);
  }

  #look(estimate: Estimate): void {
    const { keyspace, leaves, cells, sample } = estimate;
    estimate.changeCount = leaves.changeCount;
    estimate.lookCount++;
    const filled = leaves.filledAmong(cells);
    const filledCount = filled.length;
    for (let count = 0; count < Math.min(SAMPLED_CELLS, filledCount); count++) {
      estimate.next = (estimate.next + STRIDE) % filledCount;
      const keys = leaves.keysOf(filled.at(estimate.next)!);
      sample.cells++;
      sample.keys += keys.length;
      for (const key of keys) sample.bytes += this.#bytesOf(keyspace, key);
    }
    if (sample.keys > SAMPLED_KEYS_MAX) {
      sample.cells /= 2;
      sample.keys /= 2;
      sample.bytes /= 2;
    }
    const keys = estimateKeys(estimate, filledCount);
    const bytes = keys === 0 ? 0 : keys * sample.bytes / sample.keys;
    this.#show(keyspace, keys, bytes);
  }

  #show({ name }: Keyspace, keys: number, bytes: number): void {
    const names = heldCounters(name);
    this.#gauges.set(names.keys, Math.round(keys));
    this.#gauges.set(names.bytes, Math.round(bytes));
  }

  #bytesOf(keyspace: Keyspace, key: ByteString): number {
    return key.length + (this.#store.get(keyspace.storeKey(key))?.length ?? 0);
  }
}

/**
 * The expected number of random keys needed to make `filledCount` cells non-empty. The result is a sum with
 * one term per cell, so the function starts from the previous result in `last`, and updates it.
 */
function keysFilling(last: FillingKeys, filledCount: number, cellCount: number): number {
  while (last.cells < filledCount) last.keys += cellCount / (cellCount - last.cells++);
  while (last.cells > filledCount) last.keys -= cellCount / (cellCount - --last.cells);
  return last.keys;
}

/** The number of keys, from the fraction of empty cells where that is reliable, and otherwise from the sample. */
function estimateKeys({ keyspace, cells, sample, filling }: Estimate, filledCount: number): number {
  if (filledCount === 0 || sample.keys === 0) return 0;
  const isSpread = keyspace.config.keys === "text" && cells.length - filledCount >= EMPTY_CELLS_MIN;
  if (isSpread) return keysFilling(filling, filledCount, cells.length);
  return filledCount * sample.keys / sample.cells;
}
