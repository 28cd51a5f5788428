/**
 * Describes a planted (deliberately injected) bug: its source changes, and the scenario options that expose
 * the bug.
 * @module
 */
import type { JudgeName } from "../../src/checker/verdict.ts";
import type { DrawOptions } from "../../src/sim/scenario/draw.ts";

/** Replaces `find` with `put` in one file of `src/`. Requires: the file contains `find` exactly once. */
export interface SourceChange {
  readonly file: string;
  readonly find: string;
  readonly put: string;
}

/** One planted bug. */
export interface Bug {
  readonly changes: readonly SourceChange[];
  /** The scenario options under which the bug can have an effect. `drawFor` adds defaults. */
  readonly draw?: DrawOptions;
  /**
   * A seed with which a checker finds the bug; `deno task soak --planted` prints one. Required unless the bug is
   * rare or has a test.
   */
  readonly seed?: number;
  /** The checker that must detect the bug. Detection by another checker does not count. */
  readonly judge?: JudgeName;
  /**
   * Set if random runs almost never trigger the bug. The transcript tests in `tests/consensus` or the
   * transfer tests in `tests/sim` trigger the bug instead.
   */
  readonly isRare?: true;
  /** The test file that finds the bug. Set if the simulator skips the changed code or hides the bug. */
  readonly test?: string;
  /** A part of the name of the test in that file. The other tests of the file then need not run. */
  readonly testName?: string;
}
