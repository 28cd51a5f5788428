/**
 * Requests that wait while one replica replaces another in the same process. Clients stay connected, and
 * usually notice only a delay.
 * @module
 */
import { REQUEST_BYTES_IN_FLIGHT_MAX } from "../../protocol/limits.ts";
import { isAboutConfig, type Request } from "../../protocol/request.ts";

/** Requests that a replica answers even while others wait, because operators need them. */
const URGENT: readonly string[] = ["status", "fault"];

/** The waiting requests of all clients. */
export class HeldRequests {
  /**
   * `held`: a replica runs, but most new requests wait. `none`: no replica runs. Then only requests about the
   * configuration are answered, by the process itself.
   */
  #state: "serving" | "held" | "none" = "serving";
  readonly #waiting: (() => void)[] = [];
  /** The approximate size of the waiting requests. */
  #chars = 0;
  /** The time at which requests stop waiting for `release`, if a replica runs then. */
  #endMs = Infinity;

  /** Whether a request must wait. If so, `start` runs later, or `refuse` runs now if the queue is full. */
  mustWait(request: Request, start: () => void, refuse: () => void): boolean {
    if (this.#state === "serving" || isAboutConfig(request)) return false;
    if (this.#state === "held" && URGENT.includes(request.op)) return false;
    const chars = charsOf(request);
    if (this.#waiting.length > 0 && this.#chars + chars > REQUEST_BYTES_IN_FLIGHT_MAX) refuse();
    else {
      this.#waiting.push(start);
      this.#chars += chars;
    }
    return true;
  }

  /** Makes most new requests wait until `release`, or until `endMs` if a replica runs then. */
  hold(endMs: number): void {
    this.#endMs = endMs;
    if (this.#state === "serving") this.#state = "held";
  }

  /** Called when the replica ends. */
  onLeft(): void {
    this.#state = "none";
  }

  /** Called when another replica has started. Requests still wait until `release`, or until `endMs`. */
  onBegun(endMs: number): void {
    this.#state = "held";
    this.#endMs = endMs;
  }

  /** Starts the waiting requests when their time limit has passed, if a replica runs. */
  sweep(nowMs: number): void {
    if (this.#state === "held" && nowMs >= this.#endMs) this.release();
  }

  /** Starts the waiting requests, and holds no new ones. Does nothing while there is no replica. */
  release(): void {
    if (this.#state === "none") return;
    this.#state = "serving";
    this.#chars = 0;
    for (const start of this.#waiting.splice(0)) start();
  }
}

/** The memory of a request, in addition to its values. */
const REQUEST_CHARS = 1024;

function charsOf(request: Request): number {
  if (request.op === "put_many") {
    return request.entries.reduce(
      (sum, [key, value]) => sum + String(key).length + value.length,
      REQUEST_CHARS,
    );
  }
  const written = request.op === "txn" ? [...request.then, ...request.else] : [request];
  return written.reduce(
    (sum, each) => sum + ("value" in each && typeof each.value === "string" ? each.value.length : 0),
    REQUEST_CHARS,
  );
}
