/**
 * An adaptive limit on the bytes of large puts in flight, which avoids work on puts that would time out under
 * overload. Like a TCP congestion window, the limit shrinks when a large put times out, and grows with each
 * large put that succeeds.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { REQUEST_BYTES_IN_FLIGHT_MAX, SMALL_VALUE_BYTES } from "../../protocol/limits.ts";

/** The lowest value of the limit. A single put in flight may still be larger. */
const BYTES_MIN = 2 * 1024 * 1024;

/** A successful large put raises the limit by this share of the size of its value. */
const GROWTH = 1 / 8;

/** The unanswered writes of one coordinator. */
export interface WriteLoad {
  readonly count: number;
  /** The total length of the values in flight, and the limit above which only small values are accepted. */
  readonly bytes: number;
  readonly bytesMax: number;
}

/** One coordinator's limit on the bytes of large puts in flight. */
export class PutWindow {
  #bytesMax = REQUEST_BYTES_IN_FLIGHT_MAX;
  #reducedMs = -Infinity;

  /**
   * The limit on the total size of all values in unfinished puts. Small values, or a single large one, may
   * exceed it.
   */
  get bytesMax(): number {
    return Math.floor(this.#bytesMax);
  }

  /** Called when a put succeeds in time. A large put raises the limit. */
  onAnswered(valueBytes: number): void {
    if (valueBytes <= SMALL_VALUE_BYTES) return;
    this.#bytesMax = Math.min(REQUEST_BYTES_IN_FLIGHT_MAX, this.#bytesMax + GROWTH * valueBytes);
  }

  /** Called when a put times out. A large put halves the limit, at most once per `timeoutMs`. */
  onTimeout(
    valueBytes: number,
    { nowMs, timeoutMs }: { readonly nowMs: number; readonly timeoutMs: number },
  ): void {
    // The limit falls at most once per `timeoutMs`. Why: the other puts that time out meanwhile began before
    // the reduction.
    if (valueBytes <= SMALL_VALUE_BYTES || nowMs - this.#reducedMs < timeoutMs) return;
    mark("put window: limit on large values reduced");
    this.#reducedMs = nowMs;
    this.#bytesMax = Math.max(BYTES_MIN, this.#bytesMax / 2);
  }
}
