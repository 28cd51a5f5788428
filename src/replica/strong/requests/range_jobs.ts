/**
 * Does the work on a range that precedes the answer to a count, and the proposal of a range delete. Its cost depends on
 * the range alone, and it runs in slices, so that other requests do not wait.
 *
 * First it removes the range's expired values through the log, as a get does for its key. So neither request counts a
 * value that a get would have missed, and no later leader shows a value that they have left out.
 *
 * Then it counts the keys in this replica's copy (`state/key_spans.ts`), which measures what is unmeasured. A range
 * delete needs no count yet, but would otherwise be measured as an entry of the log, and hold up all later entries.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import type { KeyRange } from "../../../ports.ts";
import type { Expirations, Unsettled } from "../expirations.ts";
import type { Group } from "../group.ts";
import type { StateMachine } from "../state/state_machine.ts";

export interface RangeJob {
  readonly group: Group;
  /** The ranges whose expired values are to be removed. */
  readonly settled: readonly KeyRange[];
  /** The wall time by which those values have expired. */
  readonly untilMs: number;
  /** The range that is to be counted. */
  readonly counted: KeyRange | undefined;
  /** Is asked between two slices, and returns false to end the job. The work that it has done is not lost. */
  mayContinue(): boolean;
  /** Gets the number of keys in `counted`, or the reason why this replica cannot do the job now. */
  onEnd(outcome: number | Unsettled): void;
}

interface Running {
  readonly job: RangeJob;
  /** The state that was recent enough when the job began. All later states of the same object are so too. */
  readonly state: StateMachine;
  unsearched: readonly KeyRange[];
}

export class RangeJobs {
  readonly #expirations: Expirations;
  /** The jobs that continue at the next tick. */
  #paused: Running[] = [];

  constructor(expirations: Expirations) {
    this.#expirations = expirations;
  }

  start(job: RangeJob): void {
    this.#step({ job, state: job.group.state, unsearched: job.settled });
  }

  tick(): void {
    const [first, ...others] = this.#paused;
    if (first === undefined) return;
    this.#paused = [];
    // Let the jobs take turns in going first, because one of them may use up the reads of a turn.
    for (const running of [...others, first]) if (running.job.mayContinue()) this.#step(running);
  }

  #step(running: Running): void {
    const { group, counted, onEnd } = running.job;
    const isSearching = running.unsearched.length > 0;
    const mayRead = group.isServing || (group.hasState && !isSearching);
    if (group.state !== running.state || !mayRead) return onEnd("lost");
    if (isSearching) return this.#removeBatch(running);
    const count = counted === undefined ? 0 : group.useSpans().tryCount(counted);
    if (count === undefined) this.#pause(running);
    else onEnd(count);
  }

  #removeBatch(running: Running): void {
    const { job } = running;
    const { keys, rest } = this.#expirations.findDue(job.group, running.unsearched, job.untilMs);
    running.unsearched = rest;
    if (keys.length === 0 && rest.length > 0) return this.#pause(running);
    this.#expirations.settle(job.group, keys, (unsettled) => {
      if (unsettled !== undefined) job.onEnd(unsettled);
      else if (rest.length === 0 || job.mayContinue()) this.#step(running);
    });
  }

  #pause(running: Running): void {
    mark("range jobs: a job continues at the next tick");
    this.#paused.push(running);
  }
}
