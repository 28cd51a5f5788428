/**
 * Runs long computations one after the other, in short time slices, so that the replica keeps serving requests.
 * @module
 */

const SLICE_MS = 5;

/** A computation that may be interrupted at each `yield`. */
export type Job<Result> = Generator<void, Result>;

/** Lets sockets and timers run. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve));
}

export class SlicedJobs {
  #last: Promise<unknown> = Promise.resolve();

  /** Begins the job when all earlier ones have ended. */
  run<Result>(job: Job<Result>): Promise<Result> {
    const result = this.#last.then(() => runInSlices(job));
    // Ignore a failure here, so that later jobs still run. The caller gets the failure through `result`.
    this.#last = result.then(() => {}, () => {});
    return result;
  }
}

async function runInSlices<Result>(job: Job<Result>): Promise<Result> {
  for (;;) {
    await nextTurn();
    const endMs = performance.now() + SLICE_MS;
    do {
      const step = job.next();
      if (step.done) return step.value;
    } while (performance.now() < endMs);
  }
}
