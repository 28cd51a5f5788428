/**
 * Checks that calls on several keys are linearizable and atomic, including the numbers of keys that they return.
 *
 * `register/` checks each key alone, so it accepts a range delete of which a reader has seen only a part. This search
 * has all keys as its state, and tries the orders of whole calls (Wing and Gong 1993). It suits a few dozen calls.
 * @module
 */

type Covers = (key: string) => boolean;

/** One part of a call. A result that the client has not learned is undefined. */
export type RangeStep =
  | { readonly op: "put"; readonly key: string; readonly value: string; readonly mayExpire?: boolean }
  | { readonly op: "delete"; readonly covers: Covers; readonly count?: number | undefined }
  | { readonly op: "count"; readonly covers: Covers; readonly count: number }
  /** `found` has all keys of the range that have a value, with the values that were read. */
  | { readonly op: "list"; readonly covers: Covers; readonly found: ReadonlyMap<string, string | undefined> };

/** A call that has succeeded, or a write with an unknown outcome. Its steps happen at one moment. */
export interface RangeCall {
  readonly program: number;
  readonly invokedMs: number;
  /** When the program got its answer or gave up. */
  readonly endedMs: number;
  /** If false, the call may happen at any later time, or never. But it may not undo a later write of its program. */
  readonly isKnown: boolean;
  readonly steps: readonly RangeStep[];
}

export type RangeVerdict =
  | { readonly outcome: "found" | "exhausted" }
  /** `stuckAt` is the first call for which the longest order has no place. */
  | { readonly outcome: "none"; readonly stuckAt: RangeCall };

type Put = Extract<RangeStep, { op: "put" }>;
type State = ReadonlyMap<string, Put>;

const STATES_MAX = 20_000;

/** Searches for an order of the calls. Requires: no key has a value before them, and each put has its own value. */
export function linearizeRanges(calls: readonly RangeCall[]): RangeVerdict {
  return new Search(calls).run();
}

class Search {
  /** The known calls by their ends, and then the others. */
  readonly #calls: readonly RangeCall[];
  /** For each call, the bits of the calls after which it can no longer happen. */
  readonly #excludedBy: readonly bigint[];
  readonly #puts: readonly Put[];
  readonly #seen = new Set<string>();
  #furthest = 0;

  constructor(calls: readonly RangeCall[]) {
    this.#calls = calls.toSorted((a, b) => Number(b.isKnown) - Number(a.isKnown) || a.endedMs - b.endedMs);
    this.#puts = calls.flatMap(({ steps }) => steps.filter((step) => step.op === "put"));
    this.#excludedBy = this.#calls.map((call) => call.isKnown ? 0n : this.#laterWritesOf(call));
  }

  run(): RangeVerdict {
    if (this.#completes(0n, new Map())) return { outcome: "found" };
    if (this.#seen.size >= STATES_MAX) return { outcome: "exhausted" };
    return { outcome: "none", stuckAt: this.#calls[this.#furthest]! };
  }

  /** Whether the known calls without a bit in `placed` can follow in some order. */
  #completes(placed: bigint, state: State): boolean {
    const dueAt = this.#calls.findIndex(({ isKnown }, at) => isKnown && (placed & bitOf(at)) === 0n);
    if (dueAt < 0) return true;
    const name = `${placed} ${this.#puts.map((put) => state.get(put.key) === put ? 1 : 0).join("")}`;
    if (this.#seen.has(name) || this.#seen.size >= STATES_MAX) return false;
    this.#seen.add(name);
    this.#furthest = Math.max(this.#furthest, dueAt);
    for (const [at, { invokedMs, steps }] of this.#calls.entries()) {
      if (invokedMs > this.#calls[dueAt]!.endedMs) continue;
      if ((placed & (bitOf(at) | this.#excludedBy[at]!)) !== 0n) continue;
      const next = stateAfter(state, steps);
      if (next === undefined) continue;
      if (this.#completes(placed | bitOf(at), next)) return true;
      // Try no other order after a read that fits, because placing it at once excludes none.
      if (steps.every(({ op }) => op === "count" || op === "list")) return false;
    }
    const expiring = [...state.values()].filter(({ mayExpire }) => mayExpire);
    return expiring.some(({ key }) => this.#completes(placed, without(state, [key])));
  }

  /** The bits of the writes that the program began after it gave up `call`, and that share a key with it. */
  #laterWritesOf(call: RangeCall): bigint {
    const keys = this.#puts.map(({ key }) => key).filter((key) => writes(call, key));
    let bits = 0n;
    for (const [at, other] of this.#calls.entries()) {
      const isLater = other.program === call.program && other.invokedMs > call.endedMs;
      if (isLater && keys.some((key) => writes(other, key))) bits |= bitOf(at);
    }
    return bits;
  }
}

/** Undefined if a step has a result that it cannot have in this state. */
function stateAfter(before: State, steps: readonly RangeStep[]): State | undefined {
  let state = before;
  let own: Map<string, Put> | undefined;
  for (const step of steps) {
    if (step.op === "put") {
      if (own !== state) own = new Map(state);
      state = own!.set(step.key, step);
      continue;
    }
    const keys = [...state.keys()].filter(step.covers);
    const fits = step.op === "list"
      ? isListing(step.found, keys, state)
      : (step.count ?? keys.length) === keys.length;
    if (!fits) return undefined;
    if (step.op === "delete") state = without(state, keys);
  }
  return state;
}

/** A listing may lack a value with a time to live, because a page drops the values that expire while it waits. */
function isListing(
  found: ReadonlyMap<string, string | undefined>,
  keys: readonly string[],
  state: State,
): boolean {
  const isStored = ([key, value]: [string, string | undefined]): boolean =>
    state.has(key) && (value === undefined || value === state.get(key)!.value);
  return [...found].every(isStored) && keys.every((key) => found.has(key) || state.get(key)!.mayExpire);
}

function without(state: State, keys: readonly string[]): State {
  const rest = new Map(state);
  for (const key of keys) rest.delete(key);
  return rest;
}

function writes({ steps }: RangeCall, key: string): boolean {
  return steps.some((step) =>
    step.op === "put" ? step.key === key : step.op === "delete" && step.covers(key)
  );
}

function bitOf(index: number): bigint {
  return 1n << BigInt(index);
}
