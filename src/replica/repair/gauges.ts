/** Numbers that rise and fall, shown among the counters of `status`. @module */
import type { Counters } from "../core/counters.ts";

/** The gauges of one part of a replica. */
export class Gauges {
  readonly #counters: Counters;
  readonly #values = new Map<string, number>();

  constructor(counters: Counters) {
    this.#counters = counters;
  }

  /** Sets the value of a gauge. */
  set(name: string, value: number): void {
    this.#counters.add(name, value - (this.#values.get(name) ?? 0));
    this.#values.set(name, value);
  }

  /** Removes a gauge from `status`. */
  remove(name: string): void {
    this.#counters.remove(name);
    this.#values.delete(name);
  }
}
