/** Notices a JSON object that wraps an array of rows, as CouchDB and many APIs write it. @module */
import { type Fields, isFields } from "../../protocol/fields.ts";
import type { RowOptions } from "./rows.ts";

/** An object with more fields than this is taken to hold keys and values. */
const FIELDS_MAX = 16;
/** Elasticsearch has its rows in `hits.hits`, and GraphQL one or two fields below `data`. */
const DEPTH_MAX = 3;
const KEY_NAMES = ["id", "_id", "key", "name"];

interface Rows {
  readonly path: readonly string[];
  readonly count: number;
  readonly keyName: string | undefined;
}

/** Warns if an object that is imported as keys and values seems to wrap rows. */
export class WrapperCheck {
  #fieldCount = 0;
  #fieldsWithRows = 0;
  #longest: Rows | undefined;

  add(name: string, value: unknown): void {
    if (++this.#fieldCount > FIELDS_MAX) return;
    const found = rowsIn(value, [name]);
    if (found.length > 0) this.#fieldsWithRows++;
    for (const rows of found) if (rows.count > (this.#longest?.count ?? 0)) this.#longest = rows;
  }

  end({ warn }: RowOptions): void {
    const hasOnlyLists = this.#fieldCount > 1 && this.#fieldsWithRows === this.#fieldCount;
    if (this.#longest === undefined || this.#fieldCount > FIELDS_MAX || hasOnlyLists) return;
    const { path, keyName = "NAME" } = this.#longest;
    const filter = path.map((name) => `.${/^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name)}`).join("");
    warn?.(
      `each field of the object becomes one key, but ${filter} looks like a list of rows; for one key for each row: ` +
        `jq '${
          filter.replaceAll("'", "\\u0027")
        }' FILE | quartet client import - --key-column ${keyName} --row-as-json`,
    );
  }
}

/** The arrays of objects in a value. */
function rowsIn(value: unknown, path: readonly string[]): Rows[] {
  if (Array.isArray(value)) {
    if (value.length === 0 || !value.every(isRow)) return [];
    return [{ path, count: value.length, keyName: KEY_NAMES.find((name) => name in value[0]!) }];
  }
  if (!isRow(value) || path.length === DEPTH_MAX) return [];
  return Object.entries(value).flatMap(([name, inner]) => rowsIn(inner, [...path, name]));
}

/** A number that keeps its digits is an object too, but has no prototype. */
function isRow(value: unknown): value is Fields {
  return isFields(value) && Object.getPrototypeOf(value) !== null;
}
