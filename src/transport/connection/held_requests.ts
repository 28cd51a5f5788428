/**
 * Holds client requests while the process replaces its replica with a new instance. Clients stay connected,
 * and usually notice only a delay.
 * @module
 */
import { REQUEST_BYTES_IN_FLIGHT_MAX } from "../../protocol/limits.ts";
import { isAboutConfig, type Request } from "../../protocol/request.ts";

/**
 * Operations that a running replica answers even while other requests are held, because operators need them.
 */
const URGENT: readonly string[] = ["status", "fault"];

/** The waiting requests of all clients. */
export class HeldRequests {
  /**
   * In state `held`, a replica is running, but most new requests wait. In state `none`, no replica is
   * running, and the process itself answers only requests about the configuration.
   */
  #state: "serving" | "held" | "none" = "serving";
  readonly #waiting: (() => void)[] = [];
  /** The approximate size of the waiting requests. */
  #chars = 0;
  /** The time at which held requests start even without `release`, provided that a replica is running. */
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

  /** Holds most new requests until `release`, or until `endMs` has passed and a replica is running. */
  hold(endMs: number): void {
    this.#endMs = endMs;
    if (this.#state === "serving") this.#state = "held";
  }

  /** Called when the replica stops. */
  onLeft(): void {
    this.#state = "none";
  }

  /** Called when the new replica instance has started. Requests still wait until `release` or `endMs`. */
  onBegun(endMs: number): void {
    this.#state = "held";
    this.#endMs = endMs;
  }

  /** Starts the held requests if their time limit has passed and a replica is running. */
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

/** The estimated memory overhead of a request, excluding its values. */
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
