/**
 * Decides whether a workload on another store could have detected a lost write. If it could not, picks requests
 * and answers that show the user why.
 *
 * @module
 */
import type { Operation } from "../../checker/history/history.ts";
import type { Exchange } from "./http_store.ts";

type Result = Pick<Operation, "op" | "coordinator" | "key" | "value" | "outcome">;

export class HttpEvidence {
  readonly #run: string;
  readonly #canProbe: boolean;
  /** The last acknowledged put of each key. */
  readonly #acknowledged = new Map<string, Exchange>();
  /** A put that failed. One that got an HTTP response is preferred to one that got a connection error. */
  #failedPut: Exchange | undefined;
  /**
   * The failures of each server since its last success. The value is "outage" if a put has failed or a connection
   * was refused. Otherwise only gets have failed, and the value is the first of these gets.
   */
  readonly #failing = new Map<string, Exchange | "outage">();
  /**
   * A get that failed although its server had no outage. The failure may be the store's way to report a missing
   * key.
   */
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

  /** Whether the clients should still get a key that does not exist, to see how the store reports a missing key. */
  get needsProbe(): boolean {
    return this.#canProbe && !this.#hasFoundNothing;
  }

  /** The reason why the run could not have detected a lost write; undefined if it could have. */
  get inconclusive(): string | undefined {
    if (!this.#hasReadBack) {
      return "no get returned a value that was put: do --put, --get and --field fit this store?";
    }
    if (this.#hasFoundNothing) return undefined;
    // With integer keys it is normal that no key was missing, since each may have a value from an earlier run. So
    // accept the run, unless a get has failed in a way that might mean "missing".
    if (!this.#canProbe && this.#suspectGet === undefined) return undefined;
    return "no get reported a missing key, so a lost key would go unnoticed: answer such a get with status 404" +
      (this.#canProbe ? "" : ", and start with an empty store");
  }

  /**
   * The requests and answers that best show why `--put`, `--get` or `--field` do not fit the store; empty if they
   * fit.
   */
  get examples(): readonly Exchange[] {
    if (this.#acknowledged.size === 0) return this.#failedPut ? [this.#failedPut] : [];
    if (!this.#hasReadBack) return this.#putAndGet;
    return this.inconclusive !== undefined && this.#suspectGet ? [this.#suspectGet] : [];
  }
}
