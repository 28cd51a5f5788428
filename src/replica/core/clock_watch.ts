/**
 * Warns if this replica's clock differs too much from the clocks that its peers report in heartbeats.
 * @module
 */
import { spanText } from "../../base/span_text.ts";
import { advised, type Problem } from "../../base/problem.ts";
import type { Warnings } from "../../base/warnings.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";

/** The minimum interval between two comparisons of the clocks. */
const CHECK_INTERVAL_MS = 1000;
/** The smallest clock difference that causes a warning. */
const DIFFERENCE_MS_MIN = 1000;
/**
 * The number of consecutive checks that must detect skew before a warning is raised. Why: delayed heartbeats
 * look like clock skew.
 */
const CHECKS_MIN = 5;
const NAME = "clock";

/**
 * The offset of the reference clock from the local clock. The reference is the median of the local clock and
 * the peer clocks given by `offsets`. With an even count, the reference is the lower middle clock. With a
 * single peer, the reference is that peer's clock, since neither clock is known to be right. Requires: at
 * least one offset.
 *
 * The median includes the local clock. Why: otherwise, if one of three clocks is wrong, the other two
 * replicas would each see one right and one wrong clock. Both replicas could then warn about their own
 * clocks.
 */
export function referenceClockMs(offsets: readonly number[]): number {
  if (offsets.length === 1) return offsets[0]!;
  const sorted = [0, ...offsets].sort((a, b) => a - b);
  return sorted[Math.floor((sorted.length - 1) / 2)]!;
}

/** Watches the clock of one replica. */
export class ClockWatch {
  readonly #selfId: ReplicaId;
  readonly #warnings: Warnings;
  #checkedMs = -Infinity;
  /** The number of checks in a row that found a difference. */
  #differenceCount = 0;
  /**
   * The clock skew that the current warning reports, positive if the local clock is ahead; undefined without
   * a warning.
   */
  #warnedLeadMs: number | undefined;

  constructor(selfId: ReplicaId, warnings: Warnings) {
    this.#selfId = selfId;
    this.#warnings = warnings;
  }

  /** Compares the clocks once per interval. `offsets`: the clocks of live peers minus the local clock. */
  tick(nowMs: number, offsets: () => ReadonlyMap<ReplicaId, number>): void {
    if (nowMs - this.#checkedMs < CHECK_INTERVAL_MS) return;
    this.#checkedMs = nowMs;
    const clocks = offsets();
    const leadMs = clocks.size === 0 ? 0 : -referenceClockMs([...clocks.values()]);
    if (Math.abs(leadMs) < DIFFERENCE_MS_MIN) {
      this.#differenceCount = 0;
      this.#warnedLeadMs = undefined;
      return this.#warnings.clear(NAME);
    }
    if (++this.#differenceCount < CHECKS_MIN) return;
    // A small change causes no new warning. Why: a drifting clock would fill the log.
    const isKnown = this.#warnedLeadMs !== undefined &&
      Math.abs(leadMs - this.#warnedLeadMs) < Math.max(DIFFERENCE_MS_MIN, Math.abs(this.#warnedLeadMs) / 10);
    if (isKnown) return;
    this.#warnedLeadMs = leadMs;
    const { message, advice } = this.#problem(leadMs, [...clocks.keys()]);
    this.#warnings.set(NAME, message, { advice });
  }

  #problem(leadMs: number, peers: readonly ReplicaId[]): Problem {
    const off = `${spanText(Math.abs(leadMs))} ${leadMs > 0 ? "ahead of" : "behind"}`;
    const [others, wrong] = peers.length === 1
      ? [`the clock of ${peers[0]}`, "the wrong clock"]
      : [`the median of the clocks of ${[...peers, this.#selfId].sort().join(" ")}`, "it"];
    return advised(
      `the clock of ${this.#selfId} is ${off} ${others}`,
      `correct ${wrong}, for example with timedatectl set-ntp true`,
    );
  }
}
