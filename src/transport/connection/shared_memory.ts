/** Counts the memory of values that wait in the output of several connections (`codec/shared_json.ts`). @module */
import type { SharedJson } from "../codec/shared_json.ts";

/** The shared values in the output of a server. Each counts once, however many connections hold it. */
export class SharedMemory {
  readonly #holderCounts = new Map<SharedJson, number>();
  readonly #onHeld: (bytes: number) => void;

  /** `onHeld` is called when the total has changed by this many bytes. */
  constructor(onHeld: (bytes: number) => void) {
    this.#onHeld = onHeld;
  }

  /** Requires: `release` is called later with the same values. */
  hold(values: readonly SharedJson[]): void {
    let bytes = 0;
    for (const value of values) {
      const count = this.#holderCounts.get(value) ?? 0;
      if (count === 0) bytes += value.json.length;
      this.#holderCounts.set(value, count + 1);
    }
    this.#onHeld(bytes);
  }

  release(values: readonly SharedJson[]): void {
    let bytes = 0;
    for (const value of values) {
      const count = this.#holderCounts.get(value)! - 1;
      if (count > 0) this.#holderCounts.set(value, count);
      else {
        this.#holderCounts.delete(value);
        bytes += value.json.length;
      }
    }
    this.#onHeld(-bytes);
  }
}
