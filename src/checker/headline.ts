/**
 * Builds the phrases of headlines. A headline describes a violation in one short sentence without times and versions,
 * for `check`, `sim`, the timeline and the playground.
 * @module
 */
import { listed } from "../base/counted.ts";
import { type HeldVersion, type Operation, touchedValues } from "./history/history.ts";
import { shortName, showValue } from "./history/operation_text.ts";
import { hasLost } from "./register/register.ts";
import type { Violation } from "./verdict.ts";

type Namer = (value: string) => string;

const brief: Namer = (value) => showValue(shortName(value));

export function headlineOf({ headline, sentence }: Pick<Violation, "headline" | "sentence">): string {
  return headline ?? sentence;
}

/** Describes one operation, such as `A client of r1 got blue for key 7`. */
export function tell(operation: Operation, name: Namer = brief): string {
  const { op, outcome, expected } = operation;
  const who = `A ${clientOf(operation)}`;
  const key = keyName(operation.key);
  if (hasLost(operation)) {
    return `${who} was told that ${key} ${
      expected === undefined ? "had a value" : `was not ${name(expected)}`
    }`;
  }
  if (outcome !== "ok") return `${who} tried to ${op === "compare_and_set" ? "change" : op} ${key}`;
  return `${who} ${deedOf(operation, name, key)}${op === "get" || op === "put" ? ` for ${key}` : ""}`;
}

/**
 * Describes an operation and an earlier one, such as
 * `A client of r1 got blue for key 7, after a client of r2 had already put red`.
 */
export function tellAfter(later: Operation, earlier: Operation, who = `a ${clientOf(earlier)}`): string {
  const name = namerOf(later, earlier);
  return `${tell(later, name)}, after ${who} had already ${deedOf(earlier, name)}`;
}

/** Describes two operations that disagree, such as `A client of r1 got blue for key 7, but a client of r2 got red`. */
export function tellBoth(one: Operation, other: Operation): string {
  const name = namerOf(one, other);
  return `${tell(one, name)}, but a ${clientOf(other)} ${deedOf(other, name)}`;
}

/**
 * Describes two gets of which the second returned the older value, such as
 * `A client of r1 got the new value red for key 7, and then a client of r2 got the old value blue`.
 */
export function tellNewThenOld(first: Operation, second: Operation): string {
  const name = namerOf(first, second);
  const earlier = first.value === undefined
    ? `A ${clientOf(first)} found ${keyName(first.key)} deleted`
    : tell(first, (value) => `the new value ${name(value)}`);
  return `${earlier}, and then a ${clientOf(second)} ${
    deedOf(second, (value) => `the old value ${name(value)}`)
  }`;
}

/**
 * Describes gets that returned the same value although a write lay between them, such as
 * `Clients got blue for key 7 both before and after a client of r2 put red`.
 */
export function tellAround(get: Operation, write: Operation): string {
  const name = namerOf(get, write);
  return `Clients ${deedOf(get, name)} for ${keyName(get.key)} both before and after a ${clientOf(write)} ${
    deedOf(write, name)
  }`;
}

/**
 * Returns the function that formats the values of these operations. It shortens the values, unless two different values
 * would then look the same.
 */
function namerOf(...operations: Operation[]): Namer {
  const values = [...new Set(operations.flatMap(touchedValues))];
  return new Set(values.map(brief)).size === values.length ? brief : showValue;
}

/** Describes what an operation did, without its client, such as `got blue`. */
export function deedOf(operation: Operation, name: Namer = brief, key = "it"): string {
  const { op, expected } = operation;
  if (op === "delete") return `deleted ${key}`;
  const content = contentOf(touchedValues(operation), name);
  if (op !== "compare_and_set") return `${op === "get" ? "got" : "put"} ${content}`;
  return `changed ${key} from ${expected === undefined ? "nothing" : name(expected)} to ${content}`;
}

/** Describes the values that a replica stores for a key; undefined if the history has only their versions. */
export function heldContent(held: readonly HeldVersion[]): string | undefined {
  if (held.some(({ value }) => value === undefined)) return undefined;
  return contentOf(held.flatMap(({ value }) => value ?? []), brief);
}

/** Formats a key for a headline. A number such as 7 becomes `key 7`; any other key gets no such prefix. */
export function keyName(key: string): string {
  return brief(key).replace(/^\d+$/, "key $&");
}

/** The headline of a read of a value that no write can have supplied. */
export function impossibleRead(
  read: Operation,
  value: string,
  kind: "unwritten" | "failed" | "early",
): string {
  // Use `showValue`, which keeps the run id with which each value of the `workload` command begins. A value that nobody
  // wrote in this run may come from an earlier run.
  if (kind === "unwritten") return `${tell(read, showValue)}, but no put had stored ${showValue(value)}.`;
  return `${tell(read)}, but the put of ${brief(value)} ${
    kind === "failed" ? "had failed" : "began only later"
  }.`;
}

function contentOf(values: readonly string[], name: Namer): string {
  return values.length === 0 ? "nothing" : listed(values.map((value) => name(value) || '""'));
}

function clientOf({ coordinator }: Operation): string {
  return coordinator === "" ? "client" : `client of ${coordinator}`;
}
