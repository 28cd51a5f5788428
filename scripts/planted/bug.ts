/** The description of a planted bug: its source changes, and the scenario options for its runs. @module */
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
  /** A seed with which a checker found the bug. Tests begin their search with this seed to save time. */
  readonly seed?: number;
  /** This checker must find the bug, even if another checker finds it first. */
  readonly judge?: JudgeName;
  /**
   * Set if random runs almost never trigger the bug. The transcripts in `tests/consensus` or the transfers in
   * `tests/sim` trigger it instead.
   */
  readonly isRare?: true;
  /** The test file that finds the bug. Set if the simulator does not run the changed code, or hides the bug. */
  readonly test?: string;
}
