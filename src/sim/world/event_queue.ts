/** Implements virtual time: runs events in time order, and simultaneous events in insertion order. @module */
import { assert } from "../../base/assert.ts";

/**
 * The list of immediate events is cleared once all events have run and the list has at least this many
 * entries.
 */
const IMMEDIATE_MAX = 256;

interface Entry {
  readonly atMs: number;
  readonly sequence: number;
  readonly run: () => void;
}

/** A queue of events. Invariant: `#heap` is a binary heap ordered by time, then sequence. */
export class EventQueue {
  #nowMs = 0;
  #sequence = 0;
  readonly #heap: Entry[] = [];
  /**
   * Events without a delay, starting at `#immediateBegin`. These events bypass the heap. Why: many events
   * have no delay, and a list keeps them in order at no cost. Invariant: ordered by time, then sequence.
   */
  readonly #immediate: Entry[] = [];
  #immediateBegin = 0;

  /** Set when promises must settle before the next event. */
  needsSettling = false;

  /** Virtual time since the start of the run, in milliseconds. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Runs a function `delayMs` from now. */
  after(delayMs: number, run: () => void): void {
    assert(delayMs >= 0, () => `an event needs a non-negative delay, but got ${delayMs} ms`);
    const entry = { atMs: this.#nowMs + delayMs, sequence: this.#sequence++, run };
    if (delayMs === 0) {
      this.#immediate.push(entry);
      return;
    }
    this.#heap.push(entry);
    this.#rise(entry, this.#heap.length - 1);
  }

  /** Runs the next event. Returns false if no event is due by `endMs`. */
  runNext(endMs: number): boolean {
    const first = this.#first();
    if (first === undefined || first.atMs > endMs) return false;
    if (first === this.#immediate[this.#immediateBegin]) this.#removeImmediate();
    else this.#takeTop();
    this.#nowMs = first.atMs;
    first.run();
    return true;
  }

  /** Advances the clock to `ms`. Requires: there is no event before `ms`. */
  passTo(ms: number): void {
    assert(
      ms >= this.#nowMs && (this.#first()?.atMs ?? Infinity) >= ms,
      () => `cannot advance the clock to ${ms} ms`,
    );
    this.#nowMs = ms;
  }

  #first(): Entry | undefined {
    const soon = this.#immediate[this.#immediateBegin];
    const top = this.#heap[0];
    if (soon === undefined) return top;
    return top !== undefined && isBefore(top, soon) ? top : soon;
  }

  #removeImmediate(): void {
    this.#immediateBegin++;
    // A short list is not cleared, even if all its events have run. Why: the list would release its memory
    // and allocate it again with the next event.
    if (this.#immediateBegin < this.#immediate.length || this.#immediateBegin < IMMEDIATE_MAX) return;
    this.#immediate.length = 0;
    this.#immediateBegin = 0;
  }

  #takeTop(): void {
    const last = this.#heap.pop()!;
    if (this.#heap.length > 0) this.#sink(last);
  }

  /**
   * Replaces the root of the heap with `entry`. The hole first moves down to a leaf, and `entry` rises from
   * there. Why: `entry` usually belongs near the bottom.
   */
  #sink(entry: Entry): void {
    const heap = this.#heap;
    let index = 0;
    for (let child = 1; child < heap.length; child = 2 * index + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      heap[index] = heap[child]!;
      index = child;
    }
    this.#rise(entry, index);
  }

  /** Sifts `entry` up from the hole at `index`. */
  #rise(entry: Entry, index: number): void {
    const heap = this.#heap;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!isBefore(entry, heap[parent]!)) break;
      heap[index] = heap[parent]!;
      index = parent;
    }
    heap[index] = entry;
  }
}

function isBefore(a: Entry, b: Entry): boolean {
  return a.atMs !== b.atMs ? a.atMs < b.atMs : a.sequence < b.sequence;
}
