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
  until: "until olderthan",
  pattern: "match pattern glob regex regexp filter predicate where if like contains suffix endswith " +
    "include exclude except prefixes range",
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

const GREATEST_BYTE_KEY = 255;

/** What programs append to a prefix to get a bound above all its keys. */
const HIGH_CHARACTER = /^[~\x7f\xff\uf8ff\uffff\u{10ffff}]/u;

/** Whether the option, if it had an effect, could exclude a key of the scope. */
export function narrows(name: string, value: unknown, scope: Scope): boolean {
  const role = roleOf(name);
  if (role === undefined || isBlank(value)) return false;
  const { method, limit = Infinity } = scope;
  if (PAGING.includes(role) && (method === "count" || method === "watch")) return false;
  const number = numberOf(value);
  switch (role) {
    case "keyspace":
      return scope.keyspace !== undefined && value !== scope.keyspace;
    case "prefix":
      return typeof value !== "string" || !commonStartOf(scope).startsWith(value);
    case "key":
      return value !== scope.key;
    case "lower":
      return !(number <= 0) && !isBelowAll(value, scope);
    case "upper":
      return !isAboveAll(name, value, scope);
    case "since":
      // In a watch this is a position among the changes.
      return method !== "watch" && !(number <= 0);
    case "until":
      return !isEndless(number);
    case "pattern":
      return !matchesAll(value, scope);
    case "separator":
      return mayHaveTextKeys(scope);
    case "limit":
      return typeof value === "string" && !/\d/.test(value)
        ? false
        : !(number < 0 || number >= limit || isEndless(number));
    case "offset":
      return number !== 0;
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
  // `Array.from` passes an index.
  if (typeof value === "number") return value !== value >>> 0 && value >= 0 && !isEndless(value);
  if (typeof value === "string") return parseLevel(value) === undefined && !endsPrefix(value, scope);
  const type = typeNameOf(value);
  if (type === "Map" || type === "URLSearchParams") {
    return [...value as Map<unknown, unknown>].some(([name, each]) => narrows(String(name), each, scope));
  }
  return type !== "AbortSignal" && type !== "AbortController";
}

/** What a variable holds when nothing was chosen. The number 0 is a byte key, and so not blank. */
export function isBlank(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0;
  if (isFields(value)) return value.constructor === Object && Object.keys(value).length === 0;
  return !value && value !== 0;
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

function isBelowAll(bound: unknown, scope: Scope): boolean {
  if (!isWireKey(bound)) return false;
  const isAtOrBelow = (lowest: unknown): boolean =>
    typeof lowest === typeof bound && !isBefore(lowest as WireKey, bound);
  return isAtOrBelow(commonStartOf(scope)) || isAtOrBelow(scope.after);
}

function isAboveAll(name: string, bound: unknown, scope: Scope): boolean {
  const start = commonStartOf(scope);
  const number = numberOf(bound);
  // In Redis, a range that ends at -1 includes the last element.
  if (isEndless(number) || (number === -1 && name !== "before")) return true;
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
  if (typeof pattern === "string") start = /^([^*]*?)\.?\*+$/.exec(pattern)?.[1];
  if (typeNameOf(pattern) === "RegExp") {
    start = (pattern as RegExp).source.replaceAll(/^\^|\(\?:\)|\.\*\$?$|\\(?=\W)/g, "");
  }
  return start !== undefined && commonStartOf(scope).startsWith(start);
}

function meansDescending(name: string, value: unknown): boolean {
  if (/^(order|sort)/i.test(name)) return value === -1 || (typeof value === "string" && /^desc/i.test(value));
  return value !== "false" && numberOf(value) !== 0;
}
