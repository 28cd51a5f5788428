/** Runs jobs side by side. @module */

/**
 * One process of tests for each core, unless `DENO_JOBS` says otherwise. With more, the replicas of a test would wait
 * for a processor until their requests time out.
 */
export const JOB_COUNT: number = Number(Deno.env.get("DENO_JOBS")) || navigator.hardwareConcurrency;

/** Begins the jobs in order. */
export async function runPool(jobs: readonly (() => Promise<void>)[]): Promise<void> {
  const waiting = jobs.values();
  await Promise.all(Array.from({ length: JOB_COUNT }, async () => {
    for (let next = waiting.next(); !next.done; next = waiting.next()) await next.value();
  }));
}
