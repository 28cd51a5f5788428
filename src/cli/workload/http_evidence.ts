/** Decides from the answers of another store whether a run proves anything, and picks examples if not. @module */
import type { Operation } from "../../checker/history/history.ts";
import type { Exchange } from "./http_store.ts";

type Result = Pick<Operation, "op" | "coordinator" | "key" | "value" | "outcome">;

export class HttpEvidence {
  readonly #run: string;
  readonly #canProbe: boolean;
  /** The last acknowledged put of each key. */
  readonly #acknowledged = new Map<string, Exchange>();
  /** A failed put, if possible one with an answer. */
  #failedPut: Exchange | undefined;
  /** For each server, what has failed since its last success: only gets, or also a put or a connection. */
  readonly #failing = new Map<string, Exchange | "outage">();
  /** A get that failed outside an outage of its server. That may be how the store reports a missing key. */
  #suspectGet: Exchange | undefined;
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
    result: Result,
    exchange: Exchange,
  ): void {
    const { op, key, value, outcome } = result;
    this.#followServer(result, exchange);
    if (outcome !== "ok") {
      if (op === "put" && !this.#failedPut?.isAnswered) this.#failedPut = exchange;
    } else if (op === "put") this.#acknowledged.set(key, exchange);
    else if (value === undefined) this.#hasFoundNothing = true;
    else this.#hasReadBack ||= value.startsWith(this.#run);
    const put = this.#acknowledged.get(key);
    const isBetter = exchange.isAnswered || this.#putAndGet.length === 0;
    if (op === "get" && put && isBetter) this.#putAndGet = [put, exchange];
  }

  #followServer({ op, coordinator, outcome }: Result, exchange: Exchange): void {
    const failing = this.#failing.get(coordinator);
    if (outcome === "ok") {
      if (typeof failing === "object" && !this.#suspectGet?.isAnswered) this.#suspectGet = failing;
      this.#failing.delete(coordinator);
    } else if (op === "put" || outcome === "fail") this.#failing.set(coordinator, "outage");
    else if (failing === undefined) this.#failing.set(coordinator, exchange);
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
    if (!this.#canProbe && this.#suspectGet === undefined) return undefined;
    return "no get reported a missing key, so a lost key would go unnoticed: answer such a get with status 404" +
      (this.#canProbe ? "" : ", and start with an empty store");
  }

  /** The requests that show best what is wrong with the templates; empty if nothing is. */
  get examples(): readonly Exchange[] {
    if (this.#acknowledged.size === 0) return this.#failedPut ? [this.#failedPut] : [];
    if (!this.#hasReadBack) return this.#putAndGet;
    return this.inconclusive !== undefined && this.#suspectGet ? [this.#suspectGet] : [];
  }
}
