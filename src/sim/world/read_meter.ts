/**
 * Fails a run if a replica reads too much from its disk in one turn of the event loop. Reading takes no time in
 * the simulator, but a real replica cannot answer any request while it reads.
 * @module
 */
import type { Machine } from "../../replica/runner.ts";

/** The most bytes that a replica may read in one turn. Reading them takes 80 ms at 125 MB/s. */
const TURN_BYTES_MAX = 10_000_000;

/** The kind of the violation that is reported when a turn reads too much. */
export const LONG_READ = "long read";

/**
 * Counts the bytes that one replica reads in its steps and commits. Only reads between `beginWork` and
 * `endWork` count, which leaves out the reads that the checkers make on the same disk.
 */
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

  /** Adds the bytes read since `beginWork` to the total of the current turn. */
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
