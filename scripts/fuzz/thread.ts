/** Runs a module in a worker thread, and stores the last report that the thread posted. @module */
import { Worker } from "node:worker_threads";

/** Runs a module from this folder in a worker thread until `end` is called. */
export class Thread<Report> {
  last: Report | undefined;
  /** Whether an error ended the thread. The reports of the thread then prove nothing. */
  hasFailed = false;
  readonly #worker: Worker;

  constructor(file: "attacker.ts" | "answerer.ts" | "disk_probe.ts", workerData: unknown) {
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
