/** Searches for one planted bug with the soak's ordinary seeds, and with all judges and invariants. @module */
import type { SeedOutcome } from "./seed_outcome.ts";

/** The search gives up after this many seeds have hung or died, because each may cost the whole time limit. */
export const LOST_SEEDS_MAX = 3;

export interface SearchOptions {
  readonly from: number;
  readonly seeds: number;
  readonly runPlanted: (seed: number) => Promise<SeedOutcome>;
  readonly runUnplanted: (seed: number) => Promise<SeedOutcome>;
}

/** Why a seed that has failed with the bug is no find. */
type Discount = Exclude<SeedOutcome["kind"], "passed" | "noticed"> | "failed_without_bug";

export interface SearchResult {
  /** The number of seeds that were run, including the one that has found the bug. */
  readonly seedCount: number;
  /** Null if the bug was missed. */
  readonly found: { readonly seed: number; readonly by: string; readonly sentence: string } | null;
  /** The seeds that have failed, but do not count. */
  readonly discounted: Readonly<Partial<Record<Discount, readonly number[]>>>;
}

/** Runs consecutive seeds until one fails a check with the bug, and passes without it. */
export async function searchSeeds(options: SearchOptions): Promise<SearchResult> {
  const { from, seeds, runPlanted, runUnplanted } = options;
  const discounted: Partial<Record<Discount, number[]>> = {};
  let seedCount = 0;
  let lostCount = 0;
  while (seedCount < seeds && lostCount < LOST_SEEDS_MAX) {
    const seed = from + seedCount;
    seedCount++;
    const outcome = await runPlanted(seed);
    if (outcome.kind === "passed") continue;
    if (outcome.kind === "noticed" && (await runUnplanted(seed)).kind === "passed") {
      return { seedCount, found: { seed, by: outcome.by, sentence: outcome.sentence }, discounted };
    }
    if (outcome.kind === "hung" || outcome.kind === "died") lostCount++;
    const discount = outcome.kind === "noticed" ? "failed_without_bug" : outcome.kind;
    discounted[discount] = [...discounted[discount] ?? [], seed];
  }
  return { seedCount, found: null, discounted };
}
