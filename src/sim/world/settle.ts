/** Lets promises settle between two simulated events, without waiting in real time. @module */
import { setImmediate } from "../../base/real_time.ts";

/**
 * Number of turns of the event loop that are requested together. Why: promises settle between any two turns,
 * and one batch costs little more than a single turn.
 */
const BATCH = 32;

/** Callers that wait for a turn of the event loop. Each turn resumes at most one caller. */
const waiting: (() => void)[] = [];

/** Number of turns that were requested and have not run yet. */
let dueCount = 0;

/**
 * Resolves when all promises that can settle have settled.
 *
 * Uses `setImmediate`. Why: `setImmediate` is the cheapest way to run after all microtasks. A
 * `MessageChannel` callback can overtake a chain of more than three awaits, which would make runs
 * nondeterministic.
 */
export function settle(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (dueCount === 0) askForTurns();
  });
}

function askForTurns(): void {
  dueCount = BATCH;
  for (let i = 0; i < BATCH; i++) setImmediate(onTurn);
}

function onTurn(): void {
  dueCount--;
  waiting.shift()?.();
  // Request more turns if a caller is still waiting. Several callers may wait at once, for example if one
  // simulated cluster starts while another shuts down.
  if (dueCount === 0 && waiting.length > 0) askForTurns();
}
