/** Decides when a read compares all copies, and which copies it repairs. @module */
import type { Settings } from "../../config/cluster.ts";
import type { Held } from "../../versions/resolve.ts";
import type { ReadRound } from "./read_round.ts";

/** The replicas to repair, and the versions to send them. */
export interface RepairPlan {
  readonly targets: readonly string[];
  readonly held: Held;
}

/** The maximum number of keys whose last comparison is remembered. */
const KEYS_MAX = 65_536;

/** The rate limit for comparisons. Why: each comparison costs as much as a read at `ALL`. */
const COMPARISONS_PER_S = 200;
const COMPARISONS_BURST = 256;

/** Read repair of one keyspace. */
export class ReadRepair {
  readonly #settings: Pick<Settings, "readRepairIntervalMs">;
  /**
   * The time of the last comparison, for the keys that were compared most recently. Invariant: oldest first.
   */
  readonly #comparedMs = new Map<string, number>();
  /** The number of comparisons that are allowed now. */
  #allowance = COMPARISONS_BURST;
  #allowanceMs = -Infinity;

  constructor(settings: Pick<Settings, "readRepairIntervalMs">) {
    this.#settings = settings;
  }

  /**
   * Whether a read at `ONE` should compare all copies. A key is usually compared at most once per interval,
   * and all keys share one rate limit. With an interval of 0, every read compares. A result of true starts a
   * new interval for the key.
   */
  isComparisonDue(key: string, nowMs: number): boolean {
    if (this.#settings.readRepairIntervalMs > 0 && !this.#hasAllowance(nowMs)) return false;
    const lastMs = this.#comparedMs.get(key);
    if (lastMs !== undefined && nowMs - lastMs < this.#settings.readRepairIntervalMs) return false;
    if (this.#settings.readRepairIntervalMs > 0) this.#allowance--;
    this.#comparedMs.delete(key);
    this.#comparedMs.set(key, nowMs);
    if (this.#comparedMs.size > KEYS_MAX) {
      this.#comparedMs.delete(this.#comparedMs.keys().next().value!);
    }
    return true;
  }

  #hasAllowance(nowMs: number): boolean {
    const earned = (nowMs - this.#allowanceMs) / 1000 * COMPARISONS_PER_S;
    this.#allowance = Math.min(COMPARISONS_BURST, this.#allowance + earned);
    this.#allowanceMs = nowMs;
    return this.#allowance >= 1;
  }

  /** The repair that the answers so far require; undefined if no copy is stale. */
  plan(round: ReadRound): RepairPlan | undefined {
    const targets = round.stale();
    if (targets.length === 0) return undefined;
    return { targets, held: round.held() };
  }
}
