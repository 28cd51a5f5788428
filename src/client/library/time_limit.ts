/**
 * The time limit of a call. The limit restarts if the call has only been waiting for other calls, and one of those is
 * answered. The default limit also does not count the few longest freezes of the process: periods in which it was
 * suspended or its event loop was blocked.
 *
 * Most calls have a limit of their own. The gets and writes of an update share one.
 * @module
 */
import type { Freezes } from "../freezes.ts";

/**
 * How many freezes the default limit does not count. One is too few: after a freeze, a write needs several round
 * trips, and a busy program may freeze again during each.
 */
const FREEZES_MAX = 5;

/** The length of a time limit. */
export interface Duration {
  readonly timeoutMs: number;
  /**
   * Set if `timeoutMs` is the default, and not the program's choice. Only then is the limit extended for freezes and
   * large answers.
   */
  readonly isElastic?: boolean;
}

/** What a limit needs to know of the client. */
export interface Circumstances {
  readonly freezes: Freezes;
  /**
   * Whether a replica has failed since the last answer. If so, the limit is extended by only one freeze of the process,
   * because the allowance for several is meant to keep calls from failing in a healthy cluster.
   */
  readonly isOutage: boolean;
}

export class TimeLimit {
  readonly #duration: Duration;
  /** When the limit last started, and when it ends if no freeze extends it. */
  #startMs = -Infinity;
  #endMs = -Infinity;
  /**
   * The call that runs under this limit. A queue restarts the limit of a waiting call only when `refresh` is called, so
   * `follow` calls that before it reads the limit.
   */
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

  /** Restarts the limit from `startMs`, unless it has already started at or after that time. */
  restart(startMs: number, limitMs: number = this.#duration.timeoutMs): void {
    if (startMs <= this.#startMs) return;
    this.#startMs = startMs;
    this.#endMs = Math.max(this.#endMs, startMs + limitMs);
  }

  /** Lets this call use the limit from now on. */
  passTo(call: { refresh(): void }): void {
    this.#call = call;
  }

  /** Restarts this limit from the time at which `earlier` last started, if that was after `sinceMs`. */
  follow(earlier: TimeLimit, sinceMs = -Infinity): void {
    earlier.#call?.refresh();
    if (earlier.#startMs <= sinceMs) return;
    // If both are default limits, take over the length of the earlier limit, which may have been extended for large
    // answers.
    const areElastic = this.#duration.isElastic && earlier.#duration.isElastic;
    this.restart(earlier.#startMs, areElastic ? earlier.#endMs - earlier.#startMs : undefined);
  }
}
