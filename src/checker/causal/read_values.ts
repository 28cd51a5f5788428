/**
 * Checks the values of gets and puts.
 *
 * Each value that a get returned must come from a write that did not fail (HAZARD H15). Each put must have
 * one version: a put with two versions was applied twice. Requires: the history has the values of all writes,
 * including failed writes.
 * @module
 */
import { impossibleRead, tell } from "../headline.ts";
import {
  heldVersions,
  type History,
  type Operation,
  touchedValues,
  touchedVersions,
} from "../history/history.ts";
import { describeOperation, nameVersion, showValue } from "../history/operation_text.ts";
import type { Violation } from "../verdict.ts";

/** The writes, indexed by key and then by value. */
type Writes = ReadonlyMap<string, ReadonlyMap<string, readonly Operation[]>>;

/** Reports each get of an impossible value, and puts that were applied twice. */
export function judgeReadValues(
  { operations, snapshots = [] }: Pick<History, "operations" | "snapshots">,
): Violation[] {
  const writes = writesIn(operations);
  return [...impossibleReads(operations, writes), ...repeatedPuts({ operations, snapshots }, writes)];
}

function writesIn(operations: readonly Operation[]): Writes {
  const writes = operations.filter(({ op, value }) => op !== "get" && value !== undefined);
  const byKey = Map.groupBy(writes, ({ key }) => key);
  return new Map([...byKey].map(([key, list]) => [key, Map.groupBy(list, ({ value }) => value!)]));
}

function impossibleReads(operations: readonly Operation[], writes: Writes): Violation[] {
  const violations: Violation[] = [];
  for (const read of operations) {
    if (read.op !== "get" || read.outcome !== "ok") continue;
    for (const value of new Set(touchedValues(read))) {
      const accuse = (
        kind: "unwritten" | "failed" | "early",
        sentence: string,
        guilty: readonly Operation[],
      ): void => {
        const headline = impossibleRead(read, value, kind);
        violations.push({ judge: "read_values", kind, headline, sentence, operations: guilty });
      };
      const got = describeOperation(read);
      const list = writes.get(read.key)?.get(value) ?? [];
      const done = list.filter(({ outcome }) => outcome !== "fail");
      const [write] = done.length > 0 ? done : list;
      if (!write) accuse("unwritten", `${got}, but no client had put ${showValue(value)}`, [read]);
      else if (done.length === 0) {
        accuse("failed", `${got}, but this write had failed: ${describeOperation(write)}`, [...list, read]);
      } else if (done.every(({ invokedMs }) => invokedMs > read.endedMs)) {
        accuse(
          "early",
          `${got}, but this value was written only later: ${describeOperation(write)}`,
          [read, ...done],
        );
      }
    }
  }
  return violations;
}

/** An observation of a put's value under a particular version. */
interface Sighting {
  readonly version: string;
  /** The operation that wrote or returned the value; absent if the value is in a snapshot of a replica. */
  readonly operation?: Operation;
}

/** Finds values that were put once, but have two versions. */
function repeatedPuts(
  { operations, snapshots }: Required<Pick<History, "operations" | "snapshots">>,
  writes: Writes,
): Violation[] {
  const violations: Violation[] = [];
  const first = new Map<Operation, Sighting>();
  const makers = new Map<string, Operation>();
  for (const operation of operations) {
    const { op, key, version } = operation;
    if (op !== "get" && version) makers.set(`${nameVersion(version)} ${key}`, operation);
  }
  const accused = new Set<Operation>();
  const see = (key: string, value: string | null | undefined, sighting: Sighting, where: string): void => {
    const [put, ...others] = (typeof value === "string" ? writes.get(key)?.get(value) : undefined) ?? [];
    if (!put || others.length > 0 || put.op !== "put" || accused.has(put)) return;
    // Skip the sighting if it shows this put's value under the version of another write. That is a different violation,
    // and does not show that this put was applied twice.
    if ((makers.get(`${sighting.version} ${key}`) ?? put) !== put) return;
    const before = first.get(put);
    if (!before) first.set(put, sighting);
    if (!before || before.version === sighting.version) return;
    accused.add(put);
    const guilty = [put, before.operation, sighting.operation].filter((each) => each !== undefined);
    violations.push({
      judge: "read_values",
      kind: "repeated",
      headline: `${tell(put)} once, but the put was applied twice.`,
      sentence: `${describeOperation(put)}, but this single put has two versions, ${before.version} and ` +
        `${sighting.version}: ${where}`,
      operations: [...new Set(guilty)].sort((a, b) => a.invokedMs - b.invokedMs),
    });
  };
  for (const operation of operations) {
    if (operation.outcome !== "ok") continue;
    for (const { value, ...version } of touchedVersions(operation)) {
      see(operation.key, value, { version: nameVersion(version), operation }, describeOperation(operation));
    }
  }
  for (const { replica, state } of snapshots) {
    for (const [key, held] of state) {
      for (const { value, ...version } of heldVersions(held)) {
        see(key, value, { version: nameVersion(version) }, `${replica} held the second version`);
      }
    }
  }
  return violations;
}
