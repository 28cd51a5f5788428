/** Records what became of the steps of a scenario, to tell its author which of them had no effect. @module */
import type { Result } from "../../base/failure.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Scenario, Step } from "../scenario/scenario.ts";

export class StepLog {
  readonly #sent = new Set<Step>();
  /** The steps that were refused for a mistake in the request, such as a level that the keyspace lacks. */
  readonly #invalid = new Map<Step, Failure>();

  onSent(step: Step): void {
    this.#sent.add(step);
  }

  onAnswer(step: Step, result: Result<unknown, Failure>): void {
    if (result.ok) return;
    const isMistake = ERRORS[result.failure.code].exit === ERRORS.malformed_request.exit;
    if (isMistake) this.#invalid.set(step, result.failure);
  }

  /** If every step that was sent was invalid, returns the reason for the first. */
  whyAllInvalid({ steps }: Scenario): string | undefined {
    const failures = steps.filter((step) => this.#sent.has(step)).map((step) => this.#invalid.get(step));
    return failures.includes(undefined) ? undefined : failures[0]?.message;
  }

  /** One sentence for each reason why steps had no effect. */
  warnings({ steps, phases }: Scenario): string[] {
    const idle = steps.flatMap((step) => {
      const problem = this.#problemOf(step, phases.faultsMs);
      return problem === undefined ? [] : [{ step, problem }];
    });
    // Group invalid keys regardless of their number, because a load may have the same problem with thousands of
    // keys.
    const groups = Map.groupBy(idle, ({ problem }) => problem.replace(/^(was invalid: key) \d+/, "$1"));
    return [...groups.values()].map(([first, ...others]) => {
      const { step: { op, client, atMs }, problem } = first!;
      const more = others.length > 0 ? ` (and ${others.length} more like it)` : "";
      return `the ${op} of client ${client} at ${atMs} ms ${problem}${more}`;
    });
  }

  #problemOf(step: Step, faultsMs: number): string | undefined {
    const failure = this.#invalid.get(step);
    if (failure !== undefined) return `was invalid: ${failure.message}`;
    if (this.#sent.has(step)) return undefined;
    return step.atMs >= faultsMs
      ? `was never sent: requests end at faults_ms = ${faultsMs}`
      : `was never sent: its client was busy until faults_ms = ${faultsMs}`;
  }
}
