/**
 * Deletions whose tombstones may have been collected. Such a deletion may explain why a replica has no
 * version of a key.
 * @module
 */
import type { Descent } from "./causal/descent.ts";
import type { HistoryVersion, Operation } from "./history/history.ts";

/** The deletions of one key. */
export class Deletions {
  readonly #deletions: readonly Operation[];
  readonly #descent: Descent;

  /**
   * `collects` is true if tombstones are collected. Otherwise a deletion never explains a missing version.
   */
  constructor(
    operations: readonly Operation[],
    descent: Descent,
    { collects }: { readonly collects: boolean },
  ) {
    this.#descent = descent;
    this.#deletions = collects
      ? operations.filter(({ op, outcome }) => op === "delete" && outcome !== "fail")
      : [];
  }

  /**
   * Whether a deletion that was invoked no later than `untilMs` may have removed this version. A deletion
   * without a version or with unknown outcome may have removed any version.
   */
  explain(version: HistoryVersion, untilMs: number): boolean {
    return this.#deletions.some((deletion) =>
      deletion.invokedMs <= untilMs &&
      (deletion.outcome === "info" || !deletion.version ||
        this.#descent.uncovered([deletion.version], [version]) === undefined)
    );
  }
}
