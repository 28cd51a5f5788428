/** The client's side of `--queue`. @module */
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { LoadCommand } from "../load_command.ts";

export interface JobQueue {
  add(data: string): Promise<unknown>;
  /** Takes `count` jobs, at most `concurrency` at a time. Resolves when the store has confirmed the end of each. */
  finish(count: number, concurrency: number): Promise<unknown>;
  close(): unknown;
}

/** Jobs a second. */
export interface QueueRates {
  readonly add: number;
  readonly finish: number;
}

/** Adds `keyCount` jobs, and then finishes them all. */
export async function timeQueue(
  queue: JobQueue,
  { keyCount, clientCount, valueBytes }: LoadCommand,
): Promise<QueueRates> {
  const data = "v".repeat(valueBytes);
  const rateOf = async (work: () => Promise<unknown>): Promise<number> => {
    const beganMs = performance.now();
    await work();
    return 1000 * keyCount / (performance.now() - beganMs);
  };
  let startedCount = 0;
  const addJobs = async (): Promise<void> => {
    while (startedCount++ < keyCount) await queue.add(data);
  };
  const add = await rateOf(() => Promise.all(Array.from({ length: clientCount }, addJobs)));
  const finish = await rateOf(() => queue.finish(keyCount, clientCount));
  await queue.close();
  return { add, finish };
}

export function quartetQueue(kv: KvClient): JobQueue {
  const queue = kv.queue("bench");
  return {
    add: (data) => queue.add(data),
    finish(count, concurrency): Promise<void> {
      const stop = new AbortController();
      return queue.work(() => --count === 0 && stop.abort(), { concurrency, signal: stop.signal });
    },
    close: () => kv.close(),
  };
}
