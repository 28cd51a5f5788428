/** A rule for the bounds of a range delete, which clients and replicas share. @module */
import { show } from "./fields.ts";
import type { RangeBounds } from "./request.ts";

/** The reason to refuse a delete, if one of its bounds lies outside its prefix. */
export function boundOutsidePrefix(
  { prefix, after, before }: RangeBounds,
): string | undefined {
  if (prefix === undefined) return undefined;
  const bound = [after, before].find((each) => each !== undefined && !String(each).startsWith(prefix));
  if (bound === undefined) return undefined;
  return `the bound ${show(bound)} does not start with the prefix ${
    show(prefix)
  }, so it would select all keys of the ` +
    `prefix or none; a bound is a whole key, such as ${show(prefix + bound)}`;
}
