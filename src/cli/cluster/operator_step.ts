/** While a command waits for the cluster, tells the user if the wait cannot end until an operator acts. @module */
import { advised } from "../../base/problem.ts";
import { silenceMs } from "../../client/ask.ts";
import type { Failure } from "../../protocol/failure.ts";
import { askStatuses } from "../../view/ask_statuses.ts";
import { type OperatorStep, operatorStepIn } from "../../view/remedies.ts";
import type { Call } from "../text/verb.ts";
import { presentCluster } from "./present.ts";

const CHECK_INTERVAL_MS = 1000;
const ANSWER_MS = 2000;

export class OperatorStepWatch {
  readonly #call: Call;
  #checkMs: number;
  #step: OperatorStep | undefined;
  #shown: string | undefined;

  constructor(call: Call) {
    this.#call = call;
    this.#checkMs = call.caller.clock.nowMs() + CHECK_INTERVAL_MS / 2;
  }

  /**
   * Checks whether an operator must act, at most once per `CHECK_INTERVAL_MS`, and prints the advice. Call this after
   * each poll that has not ended the wait.
   */
  async check(): Promise<void> {
    const { caller, output } = this.#call;
    if (caller.clock.nowMs() < this.#checkMs) return;
    const cluster = await presentCluster(this.#call);
    const members = cluster.ok ? cluster.value.members : [];
    const views = await askStatuses(caller, members, silenceMs(this.#call, ANSWER_MS));
    const step = operatorStepIn(views);
    // Show advice only if two consecutive checks agree on it, because a single check may happen during an election or
    // a restart.
    if (step !== undefined && step.advice === this.#step?.advice && step.advice !== this.#shown) {
      this.#shown = step.advice;
      output.note(step.advice);
    }
    this.#step = step;
    this.#checkMs = caller.clock.nowMs() + CHECK_INTERVAL_MS;
  }

  /** Adds the advice of the last check to the failure that ends the wait. */
  explain(failure: Failure): Failure {
    if (this.#step === undefined) return failure;
    const { advice, remedy } = this.#step;
    return { ...failure, ...advised(failure.message, advice), ...(remedy && { remedy }) };
  }
}
