/** Reads which keys a listing, a watch or `deleteRange` selects. @module */
import { isWireKey } from "../../protocol/fields.ts";
import type { RangeBounds } from "../../protocol/request.ts";
import type { DeleteRangeOptions } from "./kv_types.ts";
import { BOUNDS, describe, type Method, plainOptions } from "./options.ts";
import { refuse } from "./quartet_error.ts";

/** Joins both arguments of a method, of which the first may be a prefix. Throws `QuartetError`. */
export function selectionOf<Options extends object>(
  method: Method,
  first: string | Options,
  second: Options,
): Options {
  const given = typeof first === "string" ? { prefix: first || undefined } : first;
  const joined: Record<string, unknown> = plainOptions(method, given);
  for (const [name, value] of Object.entries(plainOptions(method, second))) {
    if ((joined[name] ?? value) !== value) refuse(`${name} is given in both arguments; keep one`);
    joined[name] = value;
  }
  const numeric = BOUNDS.find((name) => typeof joined[name] === "number");
  if (joined.prefix && numeric) refuse(`${numeric} is ${joined[numeric]}, but must be text, like the prefix`);
  return joined as Options;
}

/** Throws `QuartetError` for a bound that is no key. JSON would drop or convert it, and the delete would reach other keys. */
export function refuseWrongBounds(range: RangeBounds): void {
  const wrong = BOUNDS.find((each) => !isWireKey(range[each] ?? ""));
  if (wrong !== undefined) refuse(`${wrong} is ${describe(range[wrong])}; give it a key, or leave it out`);
  const name = BOUNDS.find((each) => each in range && (range[each] ?? "") === "");
  if (name === undefined) return;
  refuse(
    `${name} is ${describe(range[name])}; give it a value, or leave it out to delete without this bound`,
  );
}

/** Checks the argument of `deleteRange`, which must say which keys it means. Throws `QuartetError`. */
export function deletedRangeOf(given: DeleteRangeOptions): DeleteRangeOptions {
  const needed =
    "deleteRange needs an object with prefix, after or before, or { all: true } to empty the keyspace";
  if (typeof given !== "object") refuse(needed);
  const range = plainOptions("deleteRange", given);
  const { all } = range;
  const bounds = BOUNDS.filter((name) => name in given);
  refuseWrongBounds(given);
  if (all === undefined && bounds.length === 0) refuse(needed);
  if (all !== undefined && all !== true) refuse(`all is ${describe(all)}; ${needed}`);
  if (all && bounds.length > 0) {
    refuse(`all and ${bounds[0]} cannot be used together; leave out all to delete a range`);
  }
  return range;
}
