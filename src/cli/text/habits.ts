/** Advice on emptying a keyspace, and on patterns in prefixes. @module */
import { shellWord } from "../../base/shell_word.ts";

/**
 * Advice on how to delete all keys of a keyspace. Unlike `keyspace drop`, `delete --all` works for the default
 * keyspace, and keeps the keyspace's options.
 */
export const EMPTYING_ADVICE = "to empty the keyspace NAME for good, use delete --all --keyspace NAME";

/** The warning for a watch of a prefix such as `job:*`, which is valid, but was probably meant as a pattern. */
export function watchPatternWarning(
  { prefix, key }: { readonly prefix?: string; readonly key?: string },
): string | undefined {
  const [begin, ...rest] = (prefix ?? key ?? "").split("*");
  if (rest.length === 0) return undefined;
  const way = begin
    ? `for all keys that start with ${shellWord(begin)} use watch ${shellWord(begin)}`
    : "omit it to watch all keys";
  return `${prefix === undefined ? "--key" : "PREFIX"} is not a pattern, so * matches only a *; ${way}`;
}
