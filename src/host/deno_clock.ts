/** The clock and the random numbers of the real machine. @module */
import type { Entropy, Now } from "../ports.ts";

/** The clock of this machine. */
export class DenoClock {
  /** Injected clock skew: positive if this replica's wall clock is ahead of the machine's clock. */
  skewMs = 0;

  /** The current time. Monotonic milliseconds count from the start of the process. */
  now(): Now {
    return { monotonicMs: performance.now(), wallMs: Date.now() + this.skewMs };
  }
}

/** Random numbers from the operating system. */
export class DenoEntropy implements Entropy {
  uint32(): number {
    return crypto.getRandomValues(new Uint32Array(1))[0]!;
  }
}
