/**
 * Describes a planted (deliberately injected) bug: its source changes, and what must notice them.
 * @module
 */
import type { JudgeName } from "../../src/checker/verdict.ts";
import type { DrawOptions } from "../../src/sim/scenario/draw_options.ts";

/** Replaces `find` with `put` in one file of `src/`. Requires: the file contains `find` exactly once. */
export interface SourceChange {
  readonly file: string;
  readonly find: string;
  readonly put: string;
}

/** A checker of histories, of calls or of rest, or the simulator's own checks of the replicas. */
export type Judge =
  | JudgeName
  | "healthy"
  | "outage"
  | "read_your_writes"
  | "watches"
  | "write_order"
  | "rest"
  | "simulator";

/** One planted bug. */
export interface Bug {
  readonly changes: readonly SourceChange[];
  /** The scenario options under which the bug can have an effect. `drawFor` adds defaults. */
  readonly draw?: DrawOptions;
  /** If set, the long run also searches a range of seeds, in which this judge must find the bug. */
  readonly judge?: Judge;
  /** The test file that fails with the bug. */
  readonly test: string;
  /** A part of the name of the test in that file. The other tests of the file then need not run. */
  readonly testName?: string;
}
