/**
 * Request latencies of the well-behaved clients, with and without the requests that a disk stall delayed.
 * @module
 */
import { Histogram } from "../bench/histogram.ts";
import type { Span } from "./disk_probe.ts";

/** A failed request from a well-behaved client. */
export interface Undone extends Span {
  /** Whether the replica answered with a timeout. Only timeouts can be attributed to a disk stall. */
  readonly isLate: boolean;
  readonly text: string;
}

/** Requests below this latency are always included, even if the disk stalled. */
const SLOW_MS = 100;

/** The total duration of the spans. */
export function lengthMs(spans: readonly Span[]): number {
  return spans.reduce((sum, { began_ms, ended_ms }) => sum + ended_ms - began_ms, 0);
}

/**
 * Whether the disk stalled for at least half of the span. Why: a stall of 0.3 s does not explain a latency of
 * 2 s.
 */
export function isExplained({ began_ms, ended_ms }: Span, stalls: readonly Span[]): boolean {
  const stalledMs = stalls.reduce(
    (sum, stall) =>
      sum + Math.max(0, Math.min(ended_ms, stall.ended_ms) - Math.max(began_ms, stall.began_ms)),
    0,
  );
  return 2 * stalledMs >= ended_ms - began_ms;
}

/**
 * The latencies of all phases with attacks, or of all phases without attacks. Slow requests are stored
 * individually. Why: a disk stall is reported only after the stall has ended.
 */
export class Latencies {
  readonly #quick = new Histogram();
  readonly #slow: Span[] = [];

  add(span: Span): void {
    if (span.ended_ms - span.began_ms < SLOW_MS) this.#quick.add(1000 * lengthMs([span]));
    else this.#slow.push(span);
  }

  /** Computes the quantiles, excluding slow requests that can be attributed to the given disk stalls. */
  quantiles(stalls: readonly Span[] = []): Quantiles {
    const times = new Histogram(this.#quick);
    for (const span of this.#slow) if (!isExplained(span, stalls)) times.add(1000 * lengthMs([span]));
    return {
      count: times.count,
      p50_us: times.quantileUs(0.5),
      p99_us: times.quantileUs(0.99),
      p999_us: times.quantileUs(0.999),
      max_us: times.quantileUs(1),
    };
  }
}

/** The request count and latency quantiles that the report shows. */
export type Quantiles = Readonly<Record<"count" | "p50_us" | "p99_us" | "p999_us" | "max_us", number>>;
