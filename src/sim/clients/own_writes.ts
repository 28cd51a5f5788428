/** Checks that a client which keeps to one replica reads its own writes, without a session. @module */
import { compareVersions, type History, type Operation } from "../../checker/history/history.ts";
import { describeOperation } from "../../checker/history/operation_text.ts";
import type { Violation } from "../../checker/verdict.ts";

/**
 * Reports each operation that saw an older version than its client had written through the same replica. `ttls`
 * has the shortest time to live of each key that expires. Requires: the cluster had no fault and equal clocks,
 * and the keyspace has no siblings.
 */
export function judgeOwnWrites(
  { operations }: Pick<History, "operations">,
  ttls: ReadonlyMap<string, number>,
): Violation[] {
  const succeeded = operations.filter(({ outcome }) => outcome === "ok");
  const groups = Map.groupBy(succeeded, ({ client, coordinator, key }) => `${client} ${coordinator} ${key}`);
  const violations: Violation[] = [];
  for (const group of groups.values()) {
    let written: Operation | undefined;
    for (const operation of group) {
      if (written !== undefined && isBehind(operation, written, succeeded, ttls.get(operation.key))) {
        const sentence = `${describeOperation(operation)}, with an older version than the same client ` +
          `had written through the same replica: ${describeOperation(written)}`;
        violations.push({ judge: "sessions", kind: "own_write", sentence, operations: [written, operation] });
      }
      if (operation.op !== "get") written = operation;
    }
  }
  return violations;
}

function isBehind(
  { version, key, endedMs }: Operation,
  written: Operation,
  all: readonly Operation[],
  ttlMs = Infinity,
): boolean {
  if (version !== undefined) return compareVersions(version, written.version!) < 0;
  // A get that found no version is correct only if this write or a later one may have vanished: a delete whose
  // tombstone was collected, or a put whose value has expired.
  return !all.some((other) =>
    other.op !== "get" && other.key === key &&
    other.invokedMs + (other.op === "delete" ? 0 : ttlMs) <= endedMs &&
    compareVersions(other.version!, written.version!) >= 0
  );
}
