/**
 * Validation helpers that all parsers use for untrusted JSON. Also formats invalid values for error messages.
 * @module
 */
import { fail, type Result } from "../base/failure.ts";
import { exceedsNesting } from "../base/json_input.ts";
import type { Failure } from "./failure.ts";
import { MEMBERS_MAX } from "./limits.ts";
import type { WireKey } from "./request.ts";
import type { VersionName } from "./version_name.ts";

/** An object from `JSON.parse`, with unchecked fields. */
export type Fields = Readonly<Record<string, unknown>>;

/** By default, an error message shows at most this many characters of an invalid value. */
const SHOWN_CHARS_MAX = 40;

/** An error message shows at most this many fields of an invalid object. */
const SHOWN_FIELDS_MAX = 4;
/** Maximum length of a name in characters. Names in a configuration are shorter. */
const NAME_CHARS_MAX = 64;

/** Whether `value` is an object, but not an array. */
export function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Parses JSON, which may begin with a byte-order mark. Returns undefined if the JSON is malformed. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text.startsWith("\uFEFF") ? text.slice(1) : text);
  } catch {
    // `JSON.parse` throws only for malformed text, and never returns undefined.
    return undefined;
  }
}

/** Text up to this length skips the check for nesting, because it is parsed within milliseconds at any depth. */
const UNCHECKED_CHARS_MAX = 128 * 1024;
const DEPTH_MAX = 1024;

/** Whether text is so long and so deeply nested that `parseJson` would stall the replica. */
export function isTooDeep(text: string): boolean {
  return text.length > UNCHECKED_CHARS_MAX && exceedsNesting(text, DEPTH_MAX);
}

/** Whether `value` can be a key: a safe integer or a well-formed string (HAZARD H25). */
export function isWireKey(value: unknown): value is WireKey {
  return typeof value === "string" ? value.isWellFormed() : Number.isSafeInteger(value);
}

/** Whether `value` is a well-formed name of 1 to 64 characters. */
export function isName(value: unknown): value is string {
  return typeof value === "string" && value.length > 0 && value.length <= NAME_CHARS_MAX &&
    value.isWellFormed();
}

/**
 * Whether `value` consists of 1 to 300 printable ASCII characters without spaces. Used for strings that are
 * printed in a terminal, such as ids and addresses.
 */
export function isPlain(value: unknown): value is string {
  return typeof value === "string" && PLAIN.test(value);
}

const PLAIN = /^[!-~]{1,300}$/;

/** Whether `value` is a non-negative safe integer. */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Whether `value` is a list of replica ids. */
export function isNameList(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.length <= MEMBERS_MAX && value.every(isName);
}

/** Whether `value` identifies a version. */
export function isVersionName(value: unknown): value is VersionName {
  return isFields(value) && isCount(value.stamp) && typeof value.origin === "string" &&
    typeof value.wall_ms === "number" && isOptional(value.expires_ms, isNumber);
}

/** Whether `value` is an epoch: 1 to 16 lower-case hex digits. */
export function isEpoch(value: unknown): value is string {
  return typeof value === "string" && EPOCH.test(value);
}

const EPOCH = /^[0-9a-f]{1,16}$/;

/** Whether `value` is absent or passes the check. */
export function isOptional<T>(value: unknown, is: (value: unknown) => value is T): value is T | undefined {
  return value === undefined || is(value);
}

/** Whether `value` is a string. */
export function isString(value: unknown): value is string {
  return typeof value === "string";
}

/** Whether `value` is a number. */
export function isNumber(value: unknown): value is number {
  return typeof value === "number";
}

/** Whether `value` is a boolean. */
export function isBoolean(value: unknown): value is boolean {
  return typeof value === "boolean";
}

/** Whether `value` is `true`, the only value of most flags on the wire. */
export function isTrue(value: unknown): value is true {
  return value === true;
}

/** Normalises a flag: keeps `true`, and turns any other value into undefined. */
export function flag(value: unknown): true | undefined {
  return value === true || undefined;
}

/** Removes the fields that are undefined. Why: `"expect" in request` must tell whether the field was sent. */
export function present<const T extends object>(fields: T): T {
  const result: Partial<T> = {};
  for (const name in fields) if (fields[name] !== undefined) result[name] = fields[name];
  return result as T;
}

/** Formats a value briefly for an error message. The contents of arrays and objects are not shown. */
export function show(value: unknown, charsMax: number = SHOWN_CHARS_MAX): string {
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  if (typeof value === "object" && value !== null) return "an object";
  if (typeof value !== "string") return String(value);
  if (value.length <= charsMax) return JSON.stringify(value);
  return `${JSON.stringify(value.slice(0, charsMax))}… (${value.length} characters)`;
}

/** Formats the first few fields of an object with `show`. */
function showFields(fields: Fields): string {
  const entries = Object.entries(fields);
  const shown = entries.slice(0, SHOWN_FIELDS_MAX).map(([name, value]) => `${show(name)}: ${show(value)}`);
  return `{${[...shown, ...(entries.length > shown.length ? ["…"] : [])].join(", ")}}`;
}

function describeFound(value: unknown): string {
  if (value === undefined) return "is missing";
  return `is ${isFields(value) ? showFields(value) : show(value)}`;
}

/** Builds the failure for an invalid field. The message has the name, the value and the allowed values. */
export function wrongField(name: string, value: unknown, allowed: string): Failure {
  return { code: "malformed_request", message: `"${name}" ${describeFound(value)}; allowed: ${allowed}` };
}

/** Like `wrongField`, but wraps the failure in a `Result`. */
export function refuseField(name: string, value: unknown, allowed: string): Result<never, Failure> {
  return fail(wrongField(name, value, allowed));
}

/**
 * The failure for the first field of `value` that is not in `known`; undefined if there is none, or if `value`
 * is not an object. `where` names the object in the message.
 */
export function unknownField(value: unknown, known: readonly string[], where: string): Failure | undefined {
  if (!isFields(value)) return undefined;
  const name = Object.keys(value).find((name) => !known.includes(name) && value[name] !== undefined);
  if (name === undefined) return undefined;
  const message = `${where} has the unknown field ${show(name)}; known here: ${known.join(", ")}`;
  return { code: "malformed_request", message };
}
