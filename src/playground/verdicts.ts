/** Checks the history while it grows, one key at a time. @module */
import { judgeReadValues } from "../checker/causal/read_values.ts";
import type { History, Operation } from "../checker/history/history.ts";
import { judgeLinearizability } from "../checker/register/linearizability.ts";
import type { Judgement, Violation } from "../checker/verdict.ts";

export class Verdicts {
  endedCount = 0;
  readonly #hasSiblings: boolean;
  readonly #byKey = new Map<string, Operation[]>();
  readonly #changed = new Set<string>();
  readonly #judgements = new Map<string, Judgement>();

  constructor({ hasSiblings }: { readonly hasSiblings: boolean }) {
    this.#hasSiblings = hasSiblings;
  }

  /**
   * Adds an operation that has just begun, with an unknown outcome, because a get may already see its write. Returns a
   * function that replaces the operation with its ended form.
   */
  begin(open: Operation): (ended: Operation) => void {
    const all = this.#byKey.get(open.key) ?? [];
    this.#byKey.set(open.key, all);
    const at = all.push(open) - 1;
    return (ended) => {
      all[at] = ended;
      this.endedCount++;
      if (!this.#judgements.get(open.key)?.violations.length) this.#changed.add(open.key);
    };
  }

  operationsOn(key: string): readonly Operation[] {
    return this.#byKey.get(key) ?? [];
  }

  /**
   * Checks the keys that have changed. Returns one violation, preferably on the key `chosen`, and whether the checker
   * gave up on any key.
   */
  look(chosen: string): { readonly violation: Violation | undefined; readonly isUnknown: boolean } {
    for (const key of this.#changed) {
      const history: History = {
        operations: this.#byKey.get(key)!,
        copies: 0,
        diskLosses: [],
        clockSpreadMs: Infinity,
      };
      this.#judgements.set(
        key,
        this.#hasSiblings ? { violations: judgeReadValues(history) } : judgeLinearizability(history),
      );
    }
    this.#changed.clear();
    const all = [this.#judgements.get(chosen), ...this.#judgements.values()];
    return {
      violation: all.flatMap((each) => each?.violations ?? [])[0],
      isUnknown: all.some((each) => each?.unknown),
    };
  }
}
