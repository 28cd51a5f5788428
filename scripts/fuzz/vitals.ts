/**
 * Watches the memory usage and responsiveness of the replicas during the attacks. Also measures the load of
 * the machine.
 * @module
 */
import type { Caller } from "../../src/client/caller.ts";
import type { LocalCluster } from "../../tests/harness/processes.ts";
import { sleep } from "./budget.ts";
import { usageOf } from "../bench/process_usage.ts";

const EVERY_MS = 250;
const STATUS_EVERY = 4;
/** If a timer fires more than this many milliseconds late, the machine is short of CPU time. */
const LATE_MS = 200;

/** The measurements of one run. */
export class Vitals {
  /**
   * The number of long delays of this thread, and the longest delay. During a long delay, the replicas
   * probably had no processor time either.
   */
  readonly standstill = { count: 0, worst_ms: 0 };
  /** The highest load average, and the number of processors. */
  readonly load = { max: 0, processors: navigator.hardwareConcurrency };
  /** The resident memory of each replica over time. */
  rssBytes: Record<string, number[]> = {};
  readonly #cluster: LocalCluster;
  readonly #caller: Caller;
  readonly #ids: readonly string[];
  readonly #complaints: string[];
  #lookCount = 0;

  constructor(cluster: LocalCluster, caller: Caller, ids: readonly string[], complaints: string[]) {
    this.#cluster = cluster;
    this.#caller = caller;
    this.#ids = ids;
    this.#complaints = complaints;
  }

  /** Discards the memory samples taken during the warm-up. */
  forgetSizes(): void {
    this.rssBytes = {};
  }

  /** Waits for a short time, and then measures each running replica. */
  async look(): Promise<void> {
    const sinceMs = performance.now();
    await sleep(EVERY_MS);
    const lateMs = Math.round(performance.now() - sinceMs - EVERY_MS);
    if (lateMs > LATE_MS) this.standstill.count++;
    this.standstill.worst_ms = Math.max(this.standstill.worst_ms, lateMs);
    this.load.max = Math.max(this.load.max, Deno.loadavg()[0]!);
    const asksStatus = this.#lookCount++ % STATUS_EVERY === 0;
    for (const id of this.#ids.filter((id) => this.#cluster.isRunning(id))) {
      if (asksStatus) void this.#askStatus(id);
      try {
        (this.rssBytes[id] ??= []).push(usageOf(this.#cluster.pid(id)).rssBytes);
      } catch (error) {
        // The replica has just exited. `LocalCluster` reports the crash.
        if (!(error instanceof Deno.errors.NotFound)) throw error;
      }
    }
  }

  async #askStatus(id: string): Promise<void> {
    const { result } = await this.#caller.ask(id, { op: "status" });
    if (!result.ok) {
      this.#complaints.push(`${new Date().toISOString()} status of ${id}: ${result.failure.message}`);
    }
  }
}
