/**
 * Measures the disk in a separate thread, which repeatedly writes a few bytes to a file, syncs the file, and
 * reports slow syncs. Why: a pause of the main thread must not look like a slow disk.
 * @module
 */
import { parentPort, workerData } from "node:worker_threads";
import { sleep } from "./budget.ts";

/** An interval of wall-clock time. The fields have the same names in the output of `--json`. */
export interface Span {
  readonly began_ms: number;
  readonly ended_ms: number;
}

/** The disk latencies that the probe thread has measured. */
export interface DiskRecord {
  readonly stalls: readonly Span[];
  /** The duration of the measurement. */
  readonly watched_ms: number;
  /** The duration of the slowest sync. */
  readonly worst_ms: number;
}

/** The wall clock in milliseconds, with fractions; the same in all threads. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}

/** A sync that takes at least this long counts as a stall. For comparison, requests time out after 2 s. */
const STALL_MS_MIN = 250;
const EVERY_MS = 100;
const TICK_MS = 20;

if (parentPort !== null) {
  // `lostMs` is the time during which this thread got no CPU time, and is subtracted from the duration of a
  // sync. Why: such a delay is not caused by the disk.
  let lostMs = 0;
  let lastMs = nowMs();
  setInterval(() => {
    lostMs += Math.max(0, nowMs() - lastMs - TICK_MS);
    lastMs = nowMs();
  }, TICK_MS);

  using file = await Deno.open(workerData as string, { create: true, write: true, mode: 0o600 });
  const stalls: Span[] = [];
  const sinceMs = nowMs();
  for (let worst_ms = 0;;) {
    const [began_ms, lostBeforeMs] = [nowMs(), lostMs];
    // Always writes at the same position. Why: replicas also overwrite their log files in place. A growing
    // file would also wait for the journal of the file system.
    await file.seek(0, Deno.SeekMode.Start);
    await file.write(new TextEncoder().encode("a few bytes, again and again\n"));
    await file.syncData();
    const ended_ms = nowMs();
    // Waits before computing the duration. Why: the timer must run once more, so that `lostMs` includes all
    // time lost during the sync.
    await sleep(EVERY_MS);
    const waitedMs = ended_ms - began_ms - (lostMs - lostBeforeMs);
    worst_ms = Math.max(worst_ms, Math.round(waitedMs));
    if (waitedMs >= STALL_MS_MIN) stalls.push({ began_ms, ended_ms });
    parentPort.postMessage(
      { stalls, watched_ms: Math.round(nowMs() - sinceMs), worst_ms } satisfies DiskRecord,
    );
  }
}
