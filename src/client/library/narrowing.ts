/**
 * Says whether an option that a call cannot use was meant to exclude keys. Such an option is refused, because dropping it
 * would list or delete more than was asked. Any other option can be dropped, and the call still does what it means.
 * @module
 */
import { editDistance } from "../../base/nearest.ts";
import { isFields, isWireKey } from "../../protocol/fields.ts";
import { parseLevel } from "../../protocol/level.ts";
import type { WireKey } from "../../protocol/request.ts";
import { isBefore } from "../ranges.ts";
import { type Method, typeNameOf } from "./options.ts";

/** What a call selects without the option in question, and what is known about its keyspace. */
export interface Scope {
  readonly method: Method;
  readonly key?: WireKey;
  readonly prefix?: string;
  readonly after?: WireKey;
  readonly before?: WireKey;
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly keyspace?: string;
  readonly hasTextKeys?: boolean;
}

/** The names of the options that select keys, here and in other stores, in lower case and without underscores. */
const NAMES = {
  keyspace: "keyspace",
  prefix: "prefix keyprefix startswith beginswith",
  key: "key keys",
  lower: "after gt gte start startkey startat startafter exclusivestartkey rangestart from fromkey begin " +
    "min minkey lower lowerbound marker",
  upper: "before lt lte end endkey endat endbefore rangeend to tokey stop max maxkey upper upperbound",
  since: "since newerthan",
  until: "until olderthan maxage",
  pattern: "match pattern glob regex regexp filter predicate where if like contains prefixes range include",
  exclusion: "exclude except keep suffix endswith",
  separator: "separator delimiter",
  limit: "limit take top first last maxkeys maxresults perpage",
  offset: "offset skip cursor continuationtoken pagetoken",
  page: "page",
  order: "reverse reversed rev desc descending order sort sortorder",
  dryRun: "dryrun",
};

type Role = keyof typeof NAMES;

const ROLES = new Map(
  Object.entries(NAMES).flatMap(([role, names]) => names.split(" ").map((name) => [name, role as Role])),
);

/** These choose a page of a listing. A program may pass them to `count` too, and then wants the total. */
const PAGING: readonly Role[] = ["limit", "offset", "page", "order"];

/** With the value `true` these choose the fields of a result, or say that the first argument is a prefix. */
const FLAGS: readonly Role[] = ["key", "prefix", "pattern"];

/** In a read, these usually choose the fields of a result or configure a cache. */
const ONLY_OF_DELETES = /^(include|max[-_]?age)$/i;

const GREATEST_BYTE_KEY = 255;

/** A greater number is a time, and no index of an array or position of a watch. */
const INDEX_MAX = 1e9;

const NOW = /^(now|latest|\$)$/i;

/** A date, a time of day or a duration, as text. */
const TIME = /^\d{4}-\d\d-\d\d|\d:\d\d:\d\d|^-?\d+(ms|[smhd])$/;

/** What programs append to a prefix to get a bound above all its keys. */
const HIGH_CHARACTER = /^[~\x7f\xff\uf8ff\uffff\u{10ffff}]/u;

/** Whether the option, if it had an effect, could exclude a key of the scope. */
export function narrows(name: string, given: unknown, scope: Scope): boolean {
  const role = roleOf(name);
  const value = typeNameOf(given) === "Uint8Array" ? new TextDecoder().decode(given as Uint8Array) : given;
  if (role === undefined || isBlank(value) || (value === true && FLAGS.includes(role))) return false;
  const { method, limit = Infinity } = scope;
  if (PAGING.includes(role) && (method === "count" || method === "watch")) return false;
  if (ONLY_OF_DELETES.test(name) && method !== "deleteRange") return false;
  if (name === "range" && Array.isArray(value)) {
    return narrows("start", value[0], scope) || narrows("end", value[1], scope);
  }
  const number = numberOf(value);
  switch (role) {
    case "keyspace":
      return scope.keyspace !== undefined && value !== scope.keyspace;
    case "prefix":
      return typeof value !== "string" || !commonStartOf(scope).startsWith(value);
    case "key":
      return value !== scope.key;
    case "lower": {
      const isKey = typeof value === "string" && !NOW.test(value) && !!scope.prefix &&
        value.startsWith(scope.prefix);
      const isTime = method === "watch" && !isKey && meansNow(value);
      return !(number <= 0) && !isBelowAll(name, value, scope) && !isTime;
    }
    case "upper":
      return !isAboveAll(name, value, scope);
    case "since":
      // In a watch, these two say when it begins and ends.
      return method !== "watch" && !(number <= 0);
    case "until":
      return method !== "watch" && !isEndless(number);
    case "pattern": {
      const patterns = [value].flat();
      return patterns.some(isNegated) || !patterns.some((pattern) => matchesAll(pattern, scope));
    }
    case "exclusion":
      return true;
    case "separator":
      return mayHaveTextKeys(scope);
    case "limit":
      return typeof value === "string" && !/\d/.test(value)
        ? false
        : !(number < 0 || number >= limit || isEndless(number));
    case "offset":
      return !(number <= 0);
    case "page":
      return !(number <= 1);
    case "order":
      // With a limit, the order decides which end of the range is listed.
      return limit !== Infinity && scope.reverse !== true && meansDescending(name, value);
    case "dryRun":
      return method === "deleteRange";
  }
}

/** Like `narrows`, for a value in the place of the options, such as a RegExp or a function. */
export function narrowsAlone(value: unknown, scope: Scope): boolean {
  if (isBlank(value) || value === true || matchesAll(value, scope)) return false;
  if (typeof value === "number") {
    // `Array.from` passes an index, but a number after a lower bound is the upper one.
    const { after, before } = scope;
    const isBound = typeof after === "number" && before === undefined && value > after;
    return !isEndless(value) && (isBound || value > INDEX_MAX);
  }
  if (typeof value === "string") {
    return parseLevel(value) === undefined && value !== "utf8" && !endsPrefix(value, scope);
  }
  const type = typeNameOf(value);
  if (type === "URL") return !scope.prefix || narrowsAlone((value as URL).searchParams, scope);
  if (type === "Map" || type === "URLSearchParams") {
    return [...value as Map<unknown, unknown>].some(([name, each]) =>
      narrows(String(name), each, scope) || String(name).startsWith(commonStartOf(scope))
    );
  }
  return !type.startsWith("Abort");
}

/** What a variable holds when nothing was chosen. The number 0 is a byte key, and so not blank. */
export function isBlank(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0;
  if (isFields(value)) return value.constructor === Object && Object.keys(value).length === 0;
  return !value && value !== 0;
}

/** Whether a watch that gets this instead of a cursor was to begin with the next change, as in other stores. */
export function meansNow(position: unknown): boolean {
  const number = numberOf(position);
  const isText = typeof position === "string" && (NOW.test(position) || TIME.test(position));
  return isBlank(position) || isText || number < 0 || number > INDEX_MAX;
}

function roleOf(name: string): Role | undefined {
  const word = name.toLowerCase().replaceAll(/[-_$]/g, "");
  const misspelt = ["prefix", "after", "before", "limit"].find((each) => isTypoOf(word, each));
  return ROLES.get(word) ?? ROLES.get(misspelt ?? "");
}

/** One letter is wrong, or some are swapped. */
function isTypoOf(word: string, right: string): boolean {
  const letters = (text: string): string => [...text].sort().join("");
  return editDistance(word, right) === 1 || letters(word) === letters(right);
}

/** NaN for what cannot be read as a number. */
function numberOf(value: unknown): number {
  const isNumeric = ["Number", "BigInt", "String", "Date"].includes(typeNameOf(value));
  return isNumeric ? Number(value) : NaN;
}

function isEndless(number: number): boolean {
  return number >= Number.MAX_SAFE_INTEGER;
}

/** The text with which all keys of the scope begin. */
function commonStartOf({ prefix, key }: Scope): string {
  const start = prefix || key;
  return typeof start === "string" ? start : "";
}

function mayHaveTextKeys({ hasTextKeys }: Scope): boolean {
  return hasTextKeys !== false;
}

function isBelowAll(name: string, bound: unknown, scope: Scope): boolean {
  if (bound === "-" || bound === "-inf") return true;
  if (!isWireKey(bound)) return false;
  const isAtOrBelow = (lowest: unknown): boolean =>
    typeof lowest === typeof bound && !isBefore(lowest as WireKey, bound);
  const start = commonStartOf(scope);
  // The prefix itself may be a key, which `after` excludes.
  return (isAtOrBelow(start) && !(name === "after" && bound === start)) || isAtOrBelow(scope.after);
}

function isAboveAll(name: string, bound: unknown, scope: Scope): boolean {
  const start = commonStartOf(scope);
  const number = numberOf(bound);
  // These are the open ends of ranges in Redis.
  if (isEndless(number) || (name !== "before" && [-1, "+", "+inf"].includes(bound as never))) return true;
  const isExclusive = name === "before" || name === "lt";
  const isAboveByteKeys = isExclusive ? number > GREATEST_BYTE_KEY : number >= GREATEST_BYTE_KEY;
  if (isAboveByteKeys && start === "" && scope.hasTextKeys !== true) return true;
  if (!isWireKey(bound)) return false;
  if (typeof bound === typeof scope.before && !isBefore(bound, scope.before!)) return true;
  if (typeof bound !== "string") return false;
  return endsPrefix(bound, scope) || (!bound.startsWith(start) && isBefore(start, bound));
}

function endsPrefix(bound: string, scope: Scope): boolean {
  const start = commonStartOf(scope);
  return HIGH_CHARACTER.test(bound.startsWith(start) ? bound.slice(start.length) : bound);
}

/** Knows the patterns that only repeat the prefix or a part of it, such as `*`, `log/*` and `/^log/`. */
function matchesAll(pattern: unknown, scope: Scope): boolean {
  let start: string | undefined;
  if (typeof pattern === "string") start = pattern.replaceAll(/^\^|\.?\*+$|%$/g, "");
  if (typeNameOf(pattern) === "RegExp") {
    start = (pattern as RegExp).source.replaceAll(/^\^|\(\?:\)|\.\*\$?$|\\(?=\W)/g, "");
  }
  return start !== undefined && commonStartOf(scope).startsWith(start);
}

function isNegated(pattern: unknown): boolean {
  return typeof pattern === "string" && pattern.startsWith("!");
}

function meansDescending(name: string, value: unknown): boolean {
  if (/^(order|sort)/i.test(name)) return value === -1 || (typeof value === "string" && /^desc/i.test(value));
  return value !== "false" && numberOf(value) !== 0;
}
