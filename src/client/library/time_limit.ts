/**
 * The time limit of a call. It starts again when the call has only waited for others that were answered, and the default
 * limit leaves out a few freezes of the process.
 *
 * Most calls have a limit of their own. The gets and writes of an update share one.
 * @module
 */
import type { Freezes } from "../freezes.ts";

/** After a freeze, a write needs several round trips, and a busy program may freeze again during each. */
const FREEZES_MAX = 5;

/** The length of a time limit. */
export interface Duration {
  readonly timeoutMs: number;
  /** Set if the program has not chosen `timeoutMs`. */
  readonly isElastic?: boolean;
}

/** What a limit needs to know of the client. */
export interface Circumstances {
  readonly freezes: Freezes;
  /** Whether a replica has failed since the last answer. Then only one freeze is left out. */
  readonly isOutage: boolean;
}

export class TimeLimit {
  readonly #duration: Duration;
  /** When the limit last started, and its end without freezes. */
  #startMs = -Infinity;
  #endMs = -Infinity;
  /** The call that runs under this limit. Its queue restarts the limit only when it is asked to. */
  #call: { refresh(): void } | undefined;

  constructor(duration: Duration) {
    this.#duration = duration;
  }

  get startMs(): number {
    return this.#startMs;
  }

  get hasStarted(): boolean {
    return this.#startMs > -Infinity;
  }

  /** The time until the deadline. */
  leftMs(nowMs: number, circumstances: Circumstances): number {
    if (!this.#duration.isElastic) return this.#endMs - nowMs;
    const { freezes, isOutage } = circumstances;
    return this.#endMs + freezes.longestSince(this.#startMs, nowMs, isOutage ? 1 : FREEZES_MAX) - nowMs;
  }

  /** Starts the limit at this time, unless it has started later. */
  restart(startMs: number, limitMs: number = this.#duration.timeoutMs): void {
    if (startMs <= this.#startMs) return;
    this.#startMs = startMs;
    this.#endMs = Math.max(this.#endMs, startMs + limitMs);
  }

  /** Lets this call use the limit from now on. */
  passTo(call: { refresh(): void }): void {
    this.#call = call;
  }

  /** Restarts this limit whenever that of an earlier call has restarted, unless that was before `sinceMs`. */
  follow(earlier: TimeLimit, sinceMs = -Infinity): void {
    earlier.#call?.refresh();
    if (earlier.#startMs <= sinceMs) return;
    // A default limit that was stretched for large answers stretches the next one too.
    const areElastic = this.#duration.isElastic && earlier.#duration.isElastic;
    this.restart(earlier.#startMs, areElastic ? earlier.#endMs - earlier.#startMs : undefined);
  }
}
