/**
 * Checks calls against the versions that replicas have stored. A stored value identifies its put, because each put has
 * a unique value. A tombstone identifies its delete only if the delete's answer (its receipt) named that version. Any
 * other tombstone may come from any delete with an unknown outcome.
 * @module
 */
import { compareVersions } from "../history/history.ts";
import { nameVersion, nameVersions } from "../history/operation_text.ts";
import {
  accuse,
  type BrokenPromise,
  byProgram,
  type Call,
  describeCall,
  endOf,
  isAcknowledged,
  type KeyCalls,
  type StoredWrite,
} from "./call.ts";

/**
 * Checks that each call has written at most once, and not at all if its failure was definite. In a keyspace with
 * `siblings`, deletes are not checked, because the library may send a second delete to remove the siblings.
 */
export function judgeAtMostOnce(
  key: KeyCalls,
  { siblings }: { readonly siblings: boolean },
): BrokenPromise[] {
  const puts = key.calls.filter(({ operation }) => operation.op === "put");
  return [...puts.flatMap((put) => surplusOfPut(put, key)), ...siblings ? [] : surplusTombstones(key)];
}

function surplusOfPut(put: Call, { calls, stored }: KeyCalls): BrokenPromise[] {
  const { value, outcome } = put.operation;
  if (calls.some((other) => other !== put && isPutOf(other, value!))) return [];
  const versions = stored.filter((each) => each.value === value);
  if (versions.length <= (outcome === "fail" ? 0 : 1)) return [];
  const kind = outcome === "fail" ? "definite_failure" : "put_twice";
  return [accuse(kind, put, `but it was stored as ${nameVersions(versions)}`)];
}

function surplusTombstones(key: KeyCalls): BrokenPromise[] {
  const deletes = key.calls.filter(({ operation }) => operation.op === "delete");
  const unknown = deletes.filter(({ operation }) => operation.outcome === "info");
  const surplus = unclaimedTombstones(key).find(({ atMs }, index) =>
    unknown.filter(({ operation }) => operation.invokedMs <= atMs).length <= index
  );
  const last = surplus && deletes.findLast(({ operation }) => operation.invokedMs <= surplus.atMs);
  if (last === undefined) return [];
  const problem = `but the key has more tombstones than deletes that may have happened: ${
    nameVersion(surplus)
  }`;
  return [accuse("surplus_delete", last, problem)];
}

/** The stored tombstones whose version no answer to a delete has named, oldest first. */
function unclaimedTombstones({ calls, stored }: KeyCalls): StoredWrite[] {
  const claimed = new Set(
    calls.filter(({ operation }) => operation.op === "delete").map(({ operation }) =>
      operation.version?.stamp
    ),
  );
  return stored.filter(({ value, stamp }) => value === null && !claimed.has(stamp));
}

/**
 * Checks that an acknowledged write has a greater version than each write of the same program that had ended before it
 * began, whatever the outcome of that earlier write.
 */
export function judgeWriteOrder(
  key: KeyCalls,
  isExcused: (later: Call, write: StoredWrite) => boolean = () => false,
): BrokenPromise[] {
  const unclaimed = new Set(unclaimedTombstones(key));
  return key.stored.flatMap((write) => {
    const writers = key.calls.filter((call) => mayHaveWritten(call, write, unclaimed));
    const losers = writers.map((writer) =>
      key.calls.find((later) => losesTo(later, writer, write) && !isExcused(later, write))
    );
    if (writers.length === 0 || losers.includes(undefined)) return [];
    const writer = writers.at(-1)!;
    const kind = writer.operation.outcome === "ok" ? "after_acknowledged" : "after_unknown";
    const problem = `but it loses to ${nameVersion(write)}, which is from an earlier call: ${
      describeCall(writer)
    }`;
    return accuse(kind, losers.at(-1)!, problem, writer);
  });
}

function mayHaveWritten(call: Call, write: StoredWrite, unclaimed: ReadonlySet<StoredWrite>): boolean {
  const { op, outcome, version, invokedMs } = call.operation;
  if (write.value !== null) return isPutOf(call, write.value);
  if (op !== "delete") return false;
  return unclaimed.has(write)
    ? outcome === "info" && invokedMs <= write.atMs
    : version?.stamp === write.stamp;
}

function losesTo(later: Call, writer: Call, write: StoredWrite): boolean {
  const { invokedMs, version } = later.operation;
  const isLater = later.program === writer.program && invokedMs > endOf(writer);
  return isLater && isAcknowledged(later) && version !== undefined && compareVersions(version, write) < 0;
}

/**
 * Checks that overlapping writes of one program get their versions in the order of the calls. This is required only if
 * both writes were sent to the same replica, and that replica coordinated them itself.
 */
export function judgeCallOrder({ calls }: KeyCalls): BrokenPromise[] {
  return [...byProgram(calls.filter(isCoordinatedByEntry))].flatMap((own) =>
    own.flatMap((later, index) => {
      const { coordinator, invokedMs, version } = later.operation;
      const earlier = own.slice(0, index).find(({ operation }) =>
        operation.endedMs > invokedMs && operation.coordinator === coordinator &&
        compareVersions(operation.version!, version!) > 0
      );
      if (earlier === undefined) return [];
      return accuse("overtaken", later, `but it loses to an earlier call: ${describeCall(earlier)}`, earlier);
    })
  );
}

function isCoordinatedByEntry(call: Call): boolean {
  const { coordinator, version } = call.operation;
  return isAcknowledged(call) && version !== undefined && call.sentTo.every((id) => id === coordinator);
}

function isPutOf({ operation }: Call, value: string): boolean {
  return operation.op !== "get" && operation.value === value;
}
