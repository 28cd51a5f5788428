/** The workloads of YCSB, as calls of a client library. @module */
import { randomBytes } from "node:crypto";
import { Histogram } from "../histogram.ts";
import type { LoadCommand, LoadResult, Workload } from "../load_command.ts";

/** What the workloads need of a store. */
export interface Calls {
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  /** Reads at most `limit` records in the order of their keys. */
  range?(after: string, limit: number): Promise<unknown>;
}

/** A connected client library. */
export interface Library extends Calls {
  /** Yields entries, or arrays of them. */
  scan?(isReverse?: boolean): AsyncIterable<unknown>;
  /** Reports the new values of a key until the client is closed. */
  watch?(key: string, onChange: (value: string) => void): Promise<void>;
  close(): unknown;
}

const ZIPF_EXPONENT = 0.99;

/** The records that this process has written to a store. */
export class Records {
  readonly #calls: Calls;
  readonly #values: readonly string[];
  /** The numbers of the records, in the order in which the store has acknowledged them. */
  readonly #stored: number[] = [];
  #nextNumber = 0;

  readonly #steps: Record<Workload, () => Promise<unknown>> = {
    load: () => this.#insert(),
    A: () => Math.random() < 0.5 ? this.#put(this.#popular()) : this.#get(this.#popular()),
    B: () => Math.random() < 0.05 ? this.#put(this.#popular()) : this.#get(this.#popular()),
    C: () => this.#get(this.#popular()),
    U: () => this.getAny(),
    F: async () => {
      const key = this.#popular();
      await this.#get(key);
      if (Math.random() < 0.5) await this.#put(key);
    },
    D: () => Math.random() < 0.05 ? this.#insert() : this.#get(this.#keyAt(-1 - zipf(this.#stored.length))),
    E: () => Math.random() < 0.05 ? this.#insert() : this.#calls.range!(this.#popular(), 1 + below(100)),
  };

  constructor(calls: Calls, valueBytes: number) {
    this.#calls = calls;
    const draw = (): string => randomBytes(valueBytes).toString("base64").slice(0, valueBytes);
    this.#values = Array.from({ length: 1000 }, draw);
  }

  /** Runs a workload. The time ends with the last answer, so that slow calls count too. */
  async run({ workload, clientCount, durationMs, operationCount }: LoadCommand): Promise<LoadResult> {
    const [step, latency, beganMs] = [this.#steps[workload!], new Histogram(), performance.now()];
    const errors = { errorCount: 0, firstError: undefined as string | undefined };
    const endMs = operationCount === undefined ? beganMs + durationMs : Infinity;
    let leftCount = operationCount ?? Infinity;
    await Promise.all(Array.from({ length: clientCount }, async () => {
      for (let atMs = performance.now(); atMs < endMs && leftCount-- > 0; atMs = performance.now()) {
        try {
          await step();
          latency.add((performance.now() - atMs) * 1000);
        } catch (error) {
          errors.errorCount++;
          errors.firstError ??= String(error);
        }
      }
    }));
    return { perSecond: 1000 / (performance.now() - beganMs) * latency.count, latency, ...errors };
  }

  getAny(): Promise<unknown> {
    return this.#get(this.#keyAt(below(this.#stored.length)));
  }

  putAny(): Promise<unknown> {
    return this.#put(this.#keyAt(below(this.#stored.length)));
  }

  async #insert(): Promise<void> {
    const number = this.#nextNumber++;
    await this.#put(keyOf(number));
    this.#stored.push(number);
  }

  #put(key: string): Promise<unknown> {
    return this.#calls.put(key, this.#values[below(this.#values.length)]!);
  }

  async #get(key: string): Promise<void> {
    if (typeof await this.#calls.get(key) !== "string") throw new Error(`${key} has no value`);
  }

  #popular(): string {
    return this.#keyAt(zipf(this.#stored.length));
  }

  #keyAt(index: number): string {
    return keyOf(this.#stored.at(index)!);
  }
}

/** Scatters the records over the keys. The factor is odd, so no two get the same. */
function keyOf(number: number): string {
  return `user${String(Math.imul(number, 2654435761) >>> 0).padStart(10, "0")}`;
}

function below(count: number): number {
  return Math.floor(Math.random() * count);
}

/** Draws a rank below `count` from the continuous form of Zipf's distribution. */
function zipf(count: number): number {
  const power = 1 - ZIPF_EXPONENT;
  return Math.min(count, Math.floor((1 + Math.random() * ((count + 1) ** power - 1)) ** (1 / power))) - 1;
}
