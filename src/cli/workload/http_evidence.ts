/** Decides from the answers of another store whether a run proves anything, and picks examples if not. @module */
import type { Operation } from "../../checker/history/history.ts";
import type { Exchange } from "./http_store.ts";

export class HttpEvidence {
  readonly #run: string;
  readonly #canProbe: boolean;
  /** The last acknowledged put of each key. */
  readonly #acknowledged = new Map<string, Exchange>();
  /** A failed request for each error code. */
  readonly #failures = { put: new Map<string, Exchange>(), get: new Map<string, Exchange>() };
  /** An acknowledged put, and a later get of its key. */
  #putAndGet: Exchange[] = [];
  #hasReadBack = false;
  #hasFoundNothing = false;

  /** `canProbe`: whether the clients can ask for a key that is certainly missing. */
  constructor(run: string, canProbe: boolean) {
    this.#run = run;
    this.#canProbe = canProbe;
  }

  add(
    { op, key, value, outcome, code }: Pick<Operation, "key" | "value" | "outcome" | "code"> & {
      readonly op: "put" | "get";
    },
    exchange: Exchange,
  ): void {
    if (outcome !== "ok") this.#failures[op].set(code!, exchange);
    else if (op === "put") this.#acknowledged.set(key, exchange);
    else if (value === undefined) this.#hasFoundNothing = true;
    else this.#hasReadBack ||= value.startsWith(this.#run);
    const put = this.#acknowledged.get(key);
    const isBetter = exchange.isAnswered || this.#putAndGet.length === 0;
    if (op === "get" && put && isBetter) this.#putAndGet = [put, exchange];
  }

  /** Whether the clients should still ask for a missing key. */
  get needsProbe(): boolean {
    return this.#canProbe && !this.#hasFoundNothing;
  }

  /** Why the run could not have shown a lost write, if so. */
  get inconclusive(): string | undefined {
    if (!this.#hasReadBack) {
      return "no get returned a value that was put: do --put, --get and --field fit this store?";
    }
    if (this.#hasFoundNothing) return undefined;
    // Every integer key may have a value from an earlier run. Then only an error can hide a missing key.
    if (!this.#canProbe && this.#errorsOfGets.length === 0) return undefined;
    return "no get reported a missing key, so a lost key would go unnoticed: answer such a get with status 404" +
      (this.#canProbe ? "" : ", and start with an empty store");
  }

  /** The requests that show best what is wrong with the templates; empty if nothing is. */
  get examples(): readonly Exchange[] {
    if (this.#acknowledged.size === 0) {
      const puts = [...this.#failures.put.values()];
      const answered = puts.filter(({ isAnswered }) => isAnswered);
      return [...answered, ...puts].slice(0, 1);
    }
    if (!this.#hasReadBack) return this.#putAndGet;
    return this.inconclusive === undefined ? [] : this.#errorsOfGets.slice(0, 1);
  }

  /** Errors that only gets were answered with. An error that puts share comes from an outage. */
  get #errorsOfGets(): Exchange[] {
    return [...this.#failures.get]
      .filter(([code, { isAnswered }]) => isAnswered && !this.#failures.put.has(code))
      .map(([, exchange]) => exchange);
  }
}
