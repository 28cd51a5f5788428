/** Models the expiry of values as writes and reads, which are all that the checkers know. @module */
import {
  compareVersions,
  type FinalState,
  heldKey,
  heldVersions,
  type HistoryVersion,
  type Operation,
  touchedVersions,
} from "../../checker/history/history.ts";
import { EXPIRY, hasLost } from "../../checker/register/register.ts";

/** A value whose time to live may be over. */
export interface Expiry {
  readonly put: Operation;
  /** The earliest time at which the value may have expired. */
  readonly dueMs: number;
}

interface Lifetime extends Expiry {
  /** The time by which another write had certainly replaced the value; Infinity if no write did. */
  readonly replacedMs: number;
  /** The put, and the increments that may have inherited its time to live. */
  readonly writes: readonly Operation[];
}

const DELETE = {
  client: 0,
  op: "delete",
  outcome: "info",
  code: EXPIRY,
  required: 0,
  coordinator: "",
  acked: [],
} as const;

export class Expiries {
  readonly #operations: ReadonlyMap<string, readonly Operation[]>;
  readonly #lifetimes: ReadonlyMap<string, readonly Lifetime[]>;

  constructor(
    operations: readonly Operation[],
    expiries: readonly Expiry[],
    increments: ReadonlySet<Operation>,
  ) {
    this.#operations = Map.groupBy(operations, ({ key }) => key);
    const lifetimes = expiries.map((each) =>
      lifetimeOf(each, this.#operations.get(each.put.key)!, increments)
    );
    this.#lifetimes = Map.groupBy(lifetimes, ({ put }) => put.key);
  }

  /**
   * Returns a made-up delete for each expiry that an operation may have noticed by finding the key absent. The
   * deletes belong to client 0, and have an unknown outcome.
   */
  deletes(): Operation[] {
    return [...this.#lifetimes.values()].flat().flatMap(({ put, dueMs, replacedMs }) => {
      if (replacedMs < dueMs) return [];
      const witnesses = this.#operations.get(put.key)!.filter((each) =>
        each !== put && each.endedMs >= dueMs && each.invokedMs <= replacedMs && mayHaveFoundNothing(each)
      );
      if (witnesses.length === 0) return [];
      const endedMs = witnesses.reduce((ms, each) => Math.max(ms, each.endedMs), dueMs);
      return { ...DELETE, key: put.key, invokedMs: dueMs, gaveUpMs: dueMs, endedMs };
    });
  }

  /** The writes of a key that may have expired at this time. */
  expiredAt(key: string, atMs: number): Operation[] {
    return (this.#lifetimes.get(key) ?? []).filter(({ dueMs }) => dueMs <= atMs).flatMap(({ writes }) =>
      writes
    );
  }

  /**
   * Returns a get as it would be had no value expired. An expired value reads as a tombstone with the version
   * of its put, so each such tombstone is replaced with the value of that put.
   */
  restoredGet(get: Operation): Operation {
    if (get.op !== "get" || get.version === undefined) return get;
    const expired = this.expiredAt(get.key, get.endedMs).flatMap(touchedVersions);
    if (expired.length === 0) return get;
    const valueOf = (version: HistoryVersion): string | null =>
      expired.find((each) => compareVersions(each, version) === 0)?.value ?? null;
    return {
      ...get,
      value: get.value ?? valueOf(get.version) ?? undefined,
      siblings: get.siblings?.map((each) => ({ ...each, value: each.value ?? valueOf(each) })),
    };
  }

  /** The state of a replica as if it had kept the expired keys, which would otherwise count as lost. */
  restoredState(state: FinalState, { siblings }: { readonly siblings: boolean }): FinalState {
    const restored = new Map(state);
    for (const key of this.#lifetimes.keys()) {
      const deletes = this.#operations.get(key)!.filter(({ op }) => op === "delete");
      const gone = [...this.expiredAt(key, Infinity), ...deletes].flatMap(touchedVersions);
      const [last, ...earlier] = gone.sort((a, b) => compareVersions(b, a));
      const isGone = heldVersions(state.get(key)).every((held) =>
        gone.some((each) => compareVersions(each, held) === 0)
      );
      if (last && isGone) restored.set(key, siblings ? heldKey([last, ...earlier]) : last);
    }
    return restored;
  }
}

function lifetimeOf(
  { put, dueMs }: Expiry,
  ofKey: readonly Operation[],
  increments: ReadonlySet<Operation>,
): Lifetime {
  const replacedMs = ofKey
    .filter((each) =>
      each.invokedMs > put.endedMs && each.op !== "get" && each.outcome === "ok" && !increments.has(each)
    )
    .reduce((ms, { endedMs }) => Math.min(ms, endedMs), Infinity);
  const heirs = ofKey.filter((each) =>
    each.endedMs > put.invokedMs && each.invokedMs < replacedMs && increments.has(each)
  );
  return { put, dueMs, replacedMs, writes: [put, ...heirs] };
}

function mayHaveFoundNothing(operation: Operation): boolean {
  const { op, outcome, value, expected } = operation;
  if (hasLost(operation)) return expected !== undefined;
  if (outcome === "fail") return false;
  return op === "get" ? value === undefined : op === "compare_and_set" && expected === undefined;
}
