/**
 * Maps times to positions on the timeline. The mapping is not linear.
 *
 * Why: requests take milliseconds and histories take minutes, so most bars would be hairlines. The width
 * between two successive instants depends on the time between them, but has a minimum and a maximum. So the
 * order is always visible, and distances are proportional within these limits.
 * @module
 */

/** The distance between two successive instants, in pixels. `first` is the minimum and `last` the maximum. */
export interface StretchWidths {
  readonly first: number;
  /** Width of an interval of median length. */
  readonly median: number;
  readonly last: number;
}

/** An interval that is drawn much narrower than its duration requires. */
export interface Gap {
  readonly x: number;
  readonly width: number;
  readonly lengthMs: number;
}

/** A mark on the axis. */
export interface Tick {
  readonly ms: number;
  readonly x: number;
}

/** Smallest distance between two ticks, in pixels. */
const TICK_PX_MIN = 76;

/**
 * Steps between ticks: 1, 2 and 5 times powers of ten, down to a microsecond.
 * Invariant: the steps are in descending order.
 */
const TICK_STEPS_MS: readonly number[] = tickSteps();

/**
 * The axis is filled with ticks from the coarsest step to the finest. A step adds ticks between two existing ticks only
 * if at most this many such steps fit between them. The limit avoids a tick at 312 ms between 200 ms and 400 ms.
 */
const STEPS_MAX = 20;

/** A monotonic mapping from milliseconds to pixels. */
export class TimeAxis {
  readonly #instants: readonly number[];
  readonly #xs: readonly number[];
  readonly #gaps: readonly Gap[];

  /** Assigns a distinct position to each finite instant. */
  constructor(instants: readonly number[], widths: StretchWidths) {
    const sorted = [...new Set(instants.filter(Number.isFinite))].sort((a, b) => a - b);
    const lengths = sorted.slice(1).map((ms, index) => ms - sorted[index]!);
    const median = [...lengths].sort((a, b) => a - b)[Math.floor(lengths.length / 2)] ?? 1;
    const xs = [0];
    const gaps: Gap[] = [];
    for (const [index, lengthMs] of lengths.entries()) {
      const asked = lengthMs * widths.median / median;
      const width = Math.max(widths.first, Math.min(widths.last, asked));
      if (asked > 1.5 * widths.last) gaps.push({ x: xs[index]!, width, lengthMs });
      xs.push(xs[index]! + width);
    }
    this.#instants = sorted.length > 0 ? sorted : [0];
    this.#xs = xs;
    this.#gaps = gaps;
  }

  get firstMs(): number {
    return this.#instants[0]!;
  }

  get lastMs(): number {
    return this.#instants.at(-1)!;
  }

  get width(): number {
    return this.#xs.at(-1)!;
  }

  get gaps(): readonly Gap[] {
    return this.#gaps;
  }

  /** The position of a time. A time outside the axis is clamped to the nearer end. */
  x(ms: number): number {
    if (ms <= this.firstMs) return 0;
    if (ms >= this.lastMs) return this.width;
    let low = 0;
    let high = this.#instants.length - 1;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (this.#instants[middle]! <= ms) low = middle;
      else high = middle;
    }
    const share = (ms - this.#instants[low]!) / (this.#instants[high]! - this.#instants[low]!);
    return this.#xs[low]! + share * (this.#xs[high]! - this.#xs[low]!);
  }

  /** Ticks at round times, counted from `originMs`. */
  ticks(originMs = 0): readonly Tick[] {
    let ticks: Tick[] = [];
    const ends = [
      { ms: this.firstMs, x: -TICK_PX_MIN },
      { ms: this.lastMs, x: this.width + TICK_PX_MIN / 2 },
    ];
    for (const stepMs of TICK_STEPS_MS) {
      const fixed = [ends[0]!, ...ticks, ends[1]!];
      const added = fixed.slice(1).flatMap((right, index) =>
        this.#ticksBetween(fixed[index]!, right, stepMs, originMs)
      );
      if (added.length > 0) ticks = [...ticks, ...added].sort((a, b) => a.x - b.x);
    }
    return ticks;
  }

  #ticksBetween(left: Tick, right: Tick, stepMs: number, originMs: number): Tick[] {
    if (right.x - left.x < 2 * TICK_PX_MIN || stepMs * STEPS_MAX < right.ms - left.ms) return [];
    const first = Math.ceil((left.ms - originMs) / stepMs);
    const last = Math.floor((right.ms - originMs) / stepMs);
    const ticks: Tick[] = [];
    let lastX = left.x;
    for (let multiple = first; multiple <= last; multiple++) {
      const ms = originMs + multiple * stepMs;
      const x = this.x(ms);
      if (x - lastX < TICK_PX_MIN || right.x - x < TICK_PX_MIN) continue;
      ticks.push({ ms, x });
      lastX = x;
    }
    return ticks;
  }
}

function tickSteps(): number[] {
  const steps: number[] = [];
  for (let power = 10_000_000_000; power >= 1; power /= 10) steps.push(5 * power, 2 * power, power);
  return [...steps, 0.5, 0.2, 0.1, 0.05, 0.02, 0.01, 0.005, 0.002, 0.001];
}
