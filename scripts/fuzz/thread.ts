/** Runs a file in a separate thread, and stores its last report. @module */
import { Worker } from "node:worker_threads";

/** Runs a file of this folder in a thread until `end`. */
export class Thread<Report> {
  last: Report | undefined;
  /** Whether an error ended the thread. The reports of the thread then prove nothing. */
  hasFailed = false;
  readonly #worker: Worker;

  constructor(file: "attacker.ts" | "disk_probe.ts", workerData: unknown) {
    this.#worker = new Worker(new URL(file, import.meta.url), { workerData });
    this.#worker.on("message", (report: Report) => this.last = report);
    this.#worker.on("error", () => this.hasFailed = true);
  }

  tell(word: string): void {
    this.#worker.postMessage(word);
  }

  async end(): Promise<void> {
    await this.#worker.terminate();
  }
}
