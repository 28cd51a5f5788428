/** Formats operations, versions and values for the messages of all checkers. @module */
import { listed } from "../../base/counted.ts";
import type { HistoryVersion, Operation } from "./history.ts";

const VALUE_CHARS_MAX = 20;

/** Matches a padded value that the `workload` command has written: the id of the run, a number, and the padding. */
const PADDED = /^([0-9a-f]{8}\.\d{1,11})[.\p{Cc}]+$/u;

/**
 * Maximum number of operations shown in one list. The timeline page shows all operations of the violation.
 */
const SHOWN_MAX = 8;

/**
 * Describes an operation and omits any unknown details: `client 1 put 7 = v5 (r1.a@5) through r1 at 10.0–20.0
 * ms, acknowledged by r1 and r2`.
 */
export function describeOperation(operation: Operation): string {
  const { client, op, version, siblings, context = [], coordinator, outcome, code, acked } = operation;
  const versions = siblings ?? (version ? [version] : []);
  const named = versions.length === 0 ? "" : ` (${nameVersions(versions)})`;
  const through = coordinator === "" ? "" : ` through ${coordinator}`;
  const answered = op === "get" ? "answered" : "acknowledged";
  const reason = code === undefined ? "" : ` (${code})`;
  return [
    `client ${client} ${actionOf(operation)}${named}${through} ${timesOf(operation)}`,
    ...(context.length > 0 ? [`replacing ${nameVersions(context)}`] : []),
    ...(outcome === "ok" ? [] : [`${failureText(operation)}${reason}`]),
    ...(operation.maybeStale ? ["maybe stale"] : []),
    ...(acked.length > 0 ? [`${answered} by ${listed(acked)}`] : []),
  ].join(", ");
}

/** Says how an operation has ended. Requires: its outcome is not `ok`. */
function failureText({ op, outcome }: Operation): string {
  if (outcome === "fail") return "which failed";
  return op === "get" ? "which got no answer" : "with unknown outcome";
}

/** Describes several operations in order. A long list is shortened to its first and last operations. */
export function describeOperations(operations: readonly Operation[]): string {
  const texts = operations.map(describeOperation);
  if (texts.length <= SHOWN_MAX) return texts.join("; ");
  const half = SHOWN_MAX / 2;
  return [...texts.slice(0, half), `${texts.length - SHOWN_MAX} more`, ...texts.slice(-half)].join("; ");
}

/** A version as text, or `nothing`. */
export function nameVersion(version: HistoryVersion | undefined): string {
  return version ? `${version.origin}@${version.stamp}` : "nothing";
}

/** Several versions as text, or `nothing`. */
export function nameVersions(versions: readonly HistoryVersion[]): string {
  return versions.length === 0 ? nameVersion(undefined) : versions.map(nameVersion).join(", ");
}

/** Formats a value, and shortens long values. An absent value is shown as `nothing`. */
export function showValue(value: string | null | undefined): string {
  if (value === undefined || value === null) return "nothing";
  if (PADDED.test(value)) return unpadded(value);
  return value.length > VALUE_CHARS_MAX ? `${value.slice(0, VALUE_CHARS_MAX)}…` : value;
}

/** Replaces with `…` the padding that the `workload` command appends to the values that it writes. */
export function unpadded(value: string): string {
  return value.replace(PADDED, "$1…");
}

/** Shortens a key or value of the `workload` command to the number after the id of the run. Other text is unchanged. */
export function shortName(text: string): string {
  return unpadded(text).replace(/^[0-9a-f]{8}[.-](\d+)…?$/, "$1");
}

function actionOf({ op, key, value, siblings, expected, outcome }: Operation): string {
  const isDone = outcome === "ok";
  const content = siblings
    ? siblings.map((sibling) => showValue(sibling.value)).join(" | ")
    : showValue(value);
  switch (op) {
    case "get":
      return isDone ? `got ${key} = ${content}` : `tried to get ${key}`;
    case "put":
      return `${isDone ? "put" : "tried to put"} ${key} = ${content}`;
    case "delete":
      return `${isDone ? "deleted" : "tried to delete"} ${key}`;
    case "compare_and_set":
      return `${isDone ? "set" : "tried to set"} ${key} from ${showValue(expected)} to ${content}`;
  }
}

function timesOf({ invokedMs, endedMs }: Operation): string {
  return endedMs === Infinity
    ? `from ${invokedMs.toFixed(1)} ms on`
    : `at ${invokedMs.toFixed(1)}–${endedMs.toFixed(1)} ms`;
}
