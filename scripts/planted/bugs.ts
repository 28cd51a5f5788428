/**
 * Lists the planted bugs, which test the checkers and tests and are not part of the product. Each bug is
 * planted in a copy of the code, where a test must fail.
 * @module
 */
import type { DrawOptions } from "../../src/sim/scenario/draw_options.ts";
import type { Bug } from "./bug.ts";
import { EVENTUAL_BUGS } from "./eventual_bugs.ts";
import { FEED_BUGS } from "./feed_bugs.ts";
import { LEAK_BUGS } from "./leak_bugs.ts";
import { LEASE_BUGS } from "./lease_bugs.ts";
import { LIBRARY_BUGS } from "./library_bugs.ts";
import { MOVE_BUGS } from "./move_bugs.ts";
import { OPERATOR_BUGS } from "./operator_bugs.ts";
import { QUEUE_BUGS } from "./queue_bugs.ts";
import { RANGE_BUGS } from "./range_bugs.ts";
import { STORAGE_BUGS } from "./storage_bugs.ts";
import { STRONG_BUGS } from "./strong_bugs.ts";

/** The planted bugs, by name. */
const BUGS = {
  ...STORAGE_BUGS,
  ...EVENTUAL_BUGS,
  ...FEED_BUGS,
  ...STRONG_BUGS,
  ...QUEUE_BUGS,
  ...RANGE_BUGS,
  ...LEASE_BUGS,
  ...MOVE_BUGS,
  ...OPERATOR_BUGS,
  ...LEAK_BUGS,
  ...LIBRARY_BUGS,
};

/** The name of a planted bug. */
export type BugName = keyof typeof BUGS;

/** The names of all planted bugs. */
export const BUG_NAMES = Object.keys(BUGS) as readonly BugName[];

/** The bugs that a judge must find in random runs. */
export const SEARCHED_BUGS = BUG_NAMES.filter((name) => bugOf(name).judge !== undefined);

/** The planted bug with this name. */
export function bugOf(name: BugName): Bug {
  return BUGS[name];
}

/** The scenario options under which the bug can have an effect. */
export function drawFor(name: BugName): DrawOptions {
  // Anti-entropy and forwarding are off by default. Why: anti-entropy would repair the effect of many bugs,
  // and forwarding would change the coordinator.
  const plain = { antiEntropy: false, sessions: false, siblings: false, expiry: false, moves: false };
  return { ...plain, coordination: "asked", ...bugOf(name).draw };
}
