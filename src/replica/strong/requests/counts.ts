/**
 * Counts the keys of a range in this replica's copy (`state/key_spans.ts`).
 *
 * A linearizable count first removes the range's expired values through the log, as a get does for its key. So it never
 * counts a value that a get would have missed, and no later leader shows a value that the count has left out.
 *
 * Both jobs may be long, and then continue at each tick. If that takes too long for one request, the answer has no count,
 * and the client asks again. Neither the removals nor the measured spans are lost in between.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import type { KeyRange } from "../../../ports.ts";
import type { Core } from "../../core/core.ts";
import type { Expirations, Unsettled } from "../expirations.ts";
import type { Group } from "../group.ts";
import type { StateMachine } from "../state/state_machine.ts";
import type { Pending } from "./pending.ts";

/** A count works for at most this share of `request_timeout_ms`. */
const WORK_SHARE = 1 / 4;

/** The number of keys; null if the work is not done yet; or the reason why this replica cannot count now. */
export type CountOutcome = number | null | Unsettled;

interface Count {
  readonly pending: Pending;
  readonly group: Group;
  /** The state that was recent enough when the count began. All later states of the same object are so too. */
  readonly state: StateMachine;
  readonly range: KeyRange;
  readonly untilMs: number;
  readonly then: (outcome: CountOutcome) => void;
  /** Whether the expired values of the range must still be removed. At `ONE` they stay, and are counted. */
  removal: "due" | "running" | "needless";
}

export class Counts {
  readonly #core: Core;
  readonly #expirations: Expirations;
  readonly #open = new Set<Count>();

  constructor(core: Core, expirations: Expirations) {
    this.#core = core;
    this.#expirations = expirations;
  }

  /** Requires: the state of the group is recent enough for the request's level. */
  start(pending: Pending, group: Group, range: KeyRange, then: Count["then"]): void {
    const { queue, config } = this.#core;
    const untilMs = queue.now.monotonicMs + WORK_SHARE * config.settings.requestTimeoutMs;
    const removal = pending.asked.level === "ONE" ? "needless" : "due";
    const count: Count = { pending, group, state: group.state, range, untilMs, then, removal };
    this.#open.add(count);
    this.#continue(count);
  }

  tick(): void {
    for (const count of [...this.#open]) {
      if (count.removal !== "running") this.#continue(count);
      if (this.#core.queue.now.monotonicMs < count.untilMs) continue;
      mark("counts: a count has run out of time");
      this.#end(count, null);
    }
  }

  #continue(count: Count): void {
    const { pending, group, range } = count;
    const hasSameState = group.state === count.state && (group.isServing || group.hasState);
    if (pending.state === "ended" || !hasSameState) return this.#end(count, "lost");
    const totals = group.tryCount(range);
    if (totals === undefined) return;
    if (count.removal === "needless" || totals.expiringCount === 0) return this.#end(count, totals.count);
    count.removal = "running";
    this.#expirations.settleRanges(group, [range], (unsettled) => {
      if (unsettled !== undefined) return this.#end(count, unsettled);
      count.removal = "needless";
      this.#continue(count);
    }, () => !this.#open.has(count));
  }

  #end(count: Count, outcome: CountOutcome): void {
    if (this.#open.delete(count) && count.pending.state !== "ended") count.then(outcome);
  }
}
