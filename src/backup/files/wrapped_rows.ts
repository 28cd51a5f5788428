/** Notices a JSON object that wraps an array of rows, as CouchDB and many APIs write it. @module */
import { type Fields, isFields } from "../../protocol/fields.ts";
import { jqField, type RowOptions } from "./rows.ts";

/** An object with more fields than this is taken for a map of keys to values, and not for a wrapper around rows. */
const FIELDS_MAX = 16;
/**
 * How many levels deep to search for rows. Elasticsearch has its rows in `hits.hits`, and GraphQL has them one or
 * two levels below `data`.
 */
const DEPTH_MAX = 3;
const KEY_NAMES = ["id", "_id", "key", "name"];
/**
 * The usual names of a field with rows. An array with such a name is preferred even to a longer array, such as
 * `included` in JSON:API.
 */
const ROW_NAMES = /^(data|rows|items|results)$/i;

interface Rows {
  readonly path: readonly string[];
  readonly rows: readonly Fields[];
  readonly isUsual: boolean;
}

/** Warns if an object that is imported as keys and values seems to wrap rows. */
export class WrapperCheck {
  #fieldCount = 0;
  #fieldsWithRows = 0;
  #best: Rows | undefined;

  /** Whether the object may still turn out to wrap rows. */
  get isPossible(): boolean {
    return this.#fieldCount <= FIELDS_MAX;
  }

  add(name: string, value: unknown): void {
    if (++this.#fieldCount > FIELDS_MAX) return;
    const found = rowsIn(value, [name]);
    if (found.length > 0) this.#fieldsWithRows++;
    for (const each of found) if (isBetter(each, this.#best)) this.#best = each;
  }

  end({ warn }: RowOptions): void {
    if (this.#best === undefined || !this.isPossible) return;
    const { path, rows, isUsual } = this.#best;
    const hasOnlyLists = this.#fieldCount > 1 && this.#fieldsWithRows === this.#fieldCount;
    if (hasOnlyLists && !isUsual) return;
    const filter = path.map(jqField).join("");
    const keyName = KEY_NAMES.find((name) => isKey(name, rows)) ?? "NAME";
    const jq = rows.some(hasLongNumber)
      ? " with jq 1.7 or later, since earlier ones round its long numbers"
      : "";
    warn?.(
      `each field of the object becomes one key, but ${filter} looks like a list of rows; for one key for each row${jq}: ` +
        `jq '${filter}' FILE | quartet client import - --key-column ${keyName} --row-as-json`,
    );
  }
}

/** The arrays of objects in a value. */
function rowsIn(value: unknown, path: readonly string[]): Rows[] {
  if (Array.isArray(value)) {
    const isRows = value.length > 0 && value.every(isRow);
    return isRows ? [{ path, rows: value, isUsual: ROW_NAMES.test(path.at(-1)!) }] : [];
  }
  if (!isRow(value) || path.length === DEPTH_MAX) return [];
  return Object.entries(value).flatMap(([name, inner]) => rowsIn(inner, [...path, name]));
}

function isBetter(one: Rows, other: Rows | undefined): boolean {
  if (other === undefined) return true;
  return one.isUsual === other.isUsual ? one.rows.length > other.rows.length : one.isUsual;
}

/** Whether the field `name` can serve as the key: each row has a different string or number in it. */
function isKey(name: string, rows: readonly Fields[]): boolean {
  const keys = new Set(rows.map(({ [name]: key }) => typeof key === "string" ? key : digitsOf(key)));
  return keys.size === rows.length && !keys.has(undefined);
}

/** Whether a number in the value has more digits than floating point is sure to keep. */
function hasLongNumber(value: unknown): boolean {
  const digits = digitsOf(value);
  if (digits !== undefined) return digits.replace(/\D/g, "").length > 15;
  return typeof value === "object" && value !== null && Object.values(value).some(hasLongNumber);
}

/** A number as it was written; undefined for any other value. */
function digitsOf(value: unknown): string | undefined {
  return isFields(value) && !isRow(value) ? String((value as Fields).rawJSON) : undefined;
}

/**
 * Whether the value is a JSON object. Excludes numbers wrapped by `JSON.rawJSON`, which are objects without a
 * prototype.
 */
function isRow(value: unknown): value is Fields {
  return isFields(value) && Object.getPrototypeOf(value) !== null;
}
