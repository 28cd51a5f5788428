/**
 * Reading takes no time in the simulator, but a real replica answers nobody while it reads. So a run fails if a replica
 * reads too much from its disk in one turn of the event loop.
 * @module
 */
import type { Machine } from "../../replica/runner.ts";

/** Reading this much takes 80 ms at 125 MB/s. */
const TURN_BYTES_MAX = 10_000_000;

/** The kind of the violation. */
export const LONG_READ = "long read";

/** Counts the bytes that the steps and commits of one replica read. The reads of judges lie between them. */
export class ReadMeter {
  readonly #onExcess: (bytes: number) => void;
  #workBytes = 0;
  #turnBytes = 0;

  constructor(onExcess: (bytes: number) => void) {
    this.#onExcess = onExcess;
  }

  onRead(bytes: number): void {
    this.#workBytes += bytes;
  }

  beginWork(): void {
    this.#workBytes = 0;
  }

  /** Charges the turn for the reads since `beginWork`. */
  endWork(): void {
    this.#turnBytes += this.#workBytes;
    this.#workBytes = 0;
  }

  endTurn(): void {
    if (this.#turnBytes > TURN_BYTES_MAX) this.#onExcess(this.#turnBytes);
    this.#turnBytes = 0;
  }

  metered(machine: Machine): Machine {
    return {
      step: (now, event) => {
        this.beginWork();
        const effects = machine.step(now, event);
        this.endWork();
        return effects;
      },
    };
  }
}
