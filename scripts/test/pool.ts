/** Runs jobs side by side, as many as keep the cores busy. @module */
import { cpus } from "node:os";

const SAMPLE_MS = 250;

/** Jobs that wait now will compute again. This limits how much they then slow each other down. */
const JOBS_PER_CORE_MAX = 3;

/**
 * Runs the jobs in order, one more than there are cores. Many tests mostly wait, so another job begins whenever half a core
 * has been idle. `DENO_JOBS` fixes the number.
 */
export async function runPool(jobs: readonly (() => Promise<void>)[]): Promise<void> {
  const fixed = Number(Deno.env.get("DENO_JOBS"));
  const least = fixed || navigator.hardwareConcurrency + 1;
  const most = fixed || navigator.hardwareConcurrency * JOBS_PER_CORE_MAX;
  const running = new Set<Promise<void>>();
  const idle = new IdleCores();
  for (const job of jobs) {
    while (running.size >= most || running.size >= least && idle.take() < 0.5) {
      let timer: ReturnType<typeof setTimeout> | undefined;
      await Promise.race([...running, new Promise((resolve) => timer = setTimeout(resolve, SAMPLE_MS))]);
      clearTimeout(timer);
    }
    const begun = job().finally(() => running.delete(begun));
    running.add(begun);
  }
  await Promise.all(running);
}

class IdleCores {
  #atMs = performance.now();
  #idleMs = idleMs();

  /** The mean number of idle cores since the last sample; 0 if it is too early for another sample. */
  take(): number {
    const [atMs, before] = [this.#atMs, this.#idleMs];
    if (performance.now() - atMs < SAMPLE_MS) return 0;
    [this.#atMs, this.#idleMs] = [performance.now(), idleMs()];
    return (this.#idleMs - before) / (this.#atMs - atMs);
  }
}

function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0);
}
