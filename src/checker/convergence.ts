/**
 * Checks convergence: after the last fault and the last write, all replicas of a key must end up with the
 * same versions of the key.
 * @module
 */
import { heldContent, keyName } from "./headline.ts";
import {
  type FinalState,
  finalStates,
  type HeldKey,
  type HeldVersion,
  heldVersions,
  type History,
  type Holders,
  type Snapshot,
  statesOf,
} from "./history/history.ts";
import { nameVersion, nameVersions, showValue } from "./history/operation_text.ts";
import type { Judgement, Violation } from "./verdict.ts";

/** Options for the comparison of replica states. */
interface Comparison extends Pick<History, "collectsTombstones"> {
  readonly when?: string;
  readonly holders?: Holders | undefined;
}

/** Reports each key whose copies differ between two replicas. */
export function judgeConvergence(
  finals: ReadonlyMap<string, FinalState>,
  { when = "in the end", holders, collectsTombstones = false }: Comparison = {},
): Violation[] {
  const violations: Violation[] = [];
  const keys = new Set([...finals.values()].flatMap((state) => [...state.keys()]));
  for (const key of keys) {
    const [first, ...others] = statesOf(key, finals, holders);
    if (!first) continue;
    const expected = first[1].get(key);
    const other = others.find(([, state]) => !isSame(state.get(key), expected, collectsTombstones));
    if (!other) continue;
    const [one, two] = show(expected, other[1].get(key));
    const sentence = `key ${key} differs ${when}: ${first[0]} holds ${one}, ${other[0]} holds ${two}`;
    const [here, there] = [first, other].map(([, state]) => heldContent(heldVersions(state.get(key))));
    const contents = here && there && here !== there ? `: one holds ${here}, the other ${there}` : "";
    const headline = `Replicas ${first[0]} and ${other[0]} disagree about ${
      keyName(key)
    } ${when}${contents}.`;
    violations.push({ judge: "convergence", headline, sentence, operations: [] });
  }
  return violations;
}

/**
 * Checks that the replicas converge, and do so within `convergenceBoundMs` if that limit is set. Measures the
 * time until convergence.
 */
export function judgeConvergenceInTime(history: History): Judgement {
  const { snapshots = [], convergenceBoundMs: boundMs, holders, collectsTombstones = false } = history;
  const finals = finalStates(history);
  if (finals.size < 2) {
    return {
      violations: [],
      unknown: "fewer than two replicas have a final state, so convergence cannot be checked",
    };
  }
  const calmMs = lastDisturbanceMs(history);
  if (boundMs !== undefined) {
    const due = snapshots.filter(({ atMs }) => atMs > calmMs + boundMs);
    const when = `more than ${boundMs} ms after the last fault and write`;
    const late = firstDifference(due, { when, holders, collectsTombstones });
    if (late.length > 0) return { violations: late };
  }
  const violations = judgeConvergence(finals, { holders, collectsTombstones });
  const isDue = [...finals.keys()].every((replica) =>
    snapshots.findLast((snapshot) => snapshot.replica === replica)!.atMs > calmMs + (boundMs ?? -Infinity)
  );
  if (violations.length > 0 && !isDue) {
    return {
      violations: [],
      unknown:
        `replicas differ, but a final state was recorded within the ${boundMs} ms allowed for convergence`,
    };
  }
  if (violations.length > 0) return { violations };
  const tookMs = Math.max(0, equalSinceMs(snapshots, finals, collectsTombstones) - calmMs);
  return {
    violations,
    measured: `${finals.size} replicas converged within ${tookMs.toFixed(1)} ms of the last fault and write`,
  };
}

/** The latest known end of a fault or write; 0 if there was no fault or write. */
export function lastDisturbanceMs({ operations, faults = [], diskLosses }: History): number {
  let lastMs = 0;
  for (const { atMs, untilMs = atMs } of faults) lastMs = Math.max(lastMs, untilMs);
  for (const { atMs } of diskLosses) lastMs = Math.max(lastMs, atMs);
  for (const { op, outcome, invokedMs, endedMs, gaveUpMs = invokedMs } of operations) {
    if (op === "get" || outcome === "fail") continue;
    lastMs = Math.max(lastMs, outcome === "info" ? gaveUpMs : endedMs);
  }
  return lastMs;
}

/** Compares snapshots that must agree, including snapshots of one replica at different times. */
function firstDifference(
  snapshots: readonly Snapshot[],
  { holders, ...comparison }: Comparison,
): Violation[] {
  const nameOf = ({ replica, atMs }: Snapshot): string => `${replica} (at ${atMs} ms)`;
  const states = new Map(snapshots.map((snapshot) => [nameOf(snapshot), snapshot.state]));
  const named = holders &&
    new Map([...holders].map(([key, ids]) => [
      key,
      new Set(snapshots.filter(({ replica }) => ids.has(replica)).map(nameOf)),
    ]));
  return judgeConvergence(states, { ...comparison, holders: named });
}

/** The earliest time after which each snapshot equals the final state of its replica. */
function equalSinceMs(
  snapshots: readonly Snapshot[],
  finals: ReadonlyMap<string, FinalState>,
  collectsTombstones: boolean,
): number {
  const sinceMs = new Map<string, number>();
  for (const { replica, atMs, state } of snapshots) {
    const both = new Map([["now", state], ["in the end", finals.get(replica)!]]);
    const isFinal = judgeConvergence(both, { collectsTombstones }).length === 0;
    if (!isFinal) sinceMs.delete(replica);
    else if (!sinceMs.has(replica)) sinceMs.set(replica, atMs);
  }
  return Math.max(...sinceMs.values());
}

/**
 * Whether two copies have the same versions and, as far as known, the same values. Tombstones are ignored if
 * the store collects them, because replicas drop a tombstone at different times.
 */
function isSame(a: HeldKey | undefined, b: HeldKey | undefined, collectsTombstones: boolean): boolean {
  const one = heldVersions(a);
  const two = heldVersions(b);
  // Gather the tombstones from both copies, so that each is ignored in both. One snapshot may list a version without
  // its value, and then only the other snapshot shows that the version is a tombstone.
  const deleted = new Set(
    [...one, ...two].filter(({ value }) => collectsTombstones && value === null).map(nameVersion),
  );
  const seen = (versions: readonly HeldVersion[]): readonly HeldVersion[] =>
    versions.filter((version) => !deleted.has(nameVersion(version)) || typeof version.value === "string");
  const first = seen(one);
  const second = seen(two);
  return nameVersions(first) === nameVersions(second) && first.every(({ value }, index) => {
    const other = second[index]!.value;
    return value === undefined || other === undefined || value === other;
  });
}

/**
 * Describes the versions on two replicas. If the versions are equal, describes a version whose value differs
 * between the replicas.
 */
function show(a: HeldKey | undefined, b: HeldKey | undefined): readonly [string, string] {
  const one = heldVersions(a);
  const two = heldVersions(b);
  const names = [nameVersions(one), nameVersions(two)] as const;
  if (names[0] !== names[1]) return names;
  const index = one.findIndex(({ value }, place) => {
    const other = two[place]!.value;
    return value !== undefined && other !== undefined && value !== other;
  });
  const name = nameVersion(one[index]);
  return [`${name} = ${showValue(one[index]?.value)}`, `${name} = ${showValue(two[index]?.value)}`];
}
