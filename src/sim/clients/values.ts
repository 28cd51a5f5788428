/** Tracks the values that a client has seen, for compare-and-set operations in strong keyspaces. @module */
import type { Operation } from "../../checker/history/history.ts";
import type { KeyRequest } from "./record.ts";

/** Limit on the estimated combined size of the expected value and the new value in a compare-and-set. */
const CHARS_MAX = 3000;

/** The values that one client knows, by key. */
export class ClientValues {
  readonly #known = new Map<string, string | undefined>();

  /**
   * Turns a put into a compare-and-set with the known value, unless `isBlind` is set, the value is unknown,
   * or both values together are too long.
   */
  expect(request: KeyRequest, { isBlind }: { readonly isBlind: boolean }): KeyRequest {
    const place = placeOf(request);
    if (request.op !== "put" || isBlind || !this.#known.has(place)) return request;
    const value = this.#known.get(place);
    // Keep a plain put if the two values together may be too large, because the size limit of a value applies
    // to the sum of the expected value and the new value.
    if (JSON.stringify(value ?? "").length + 3 * request.value.length > CHARS_MAX) return request;
    return { ...request, expect: value === undefined ? { absent: true } : { value } };
  }

  /** Remembers the value after a successful answer. After any other answer, the value is unknown. */
  onAnswer(request: KeyRequest, { op, outcome, value }: Operation): void {
    if (outcome === "ok") this.#known.set(placeOf(request), op === "delete" ? undefined : value);
    else this.#known.delete(placeOf(request));
  }
}

function placeOf({ keyspace, key }: KeyRequest): string {
  return `${keyspace} ${key}`;
}
