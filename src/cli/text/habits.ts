/** Advice for commands that users know from other stores. @module */
import { shellWord } from "./shell.ts";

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

const SET_OPTION = /(?:EX|PX|EXAT|PXAT) -?\d+|NX|XX|GET|KEEPTTL/g;

/**
 * Advice for a `put` with options of Redis's `SET`, such as `EX 60`. `words` are the words after the value. Undefined
 * unless all of them are such options.
 */
export function setOptionsAdvice(words: readonly string[]): string | undefined {
  const text = words.join(" ").toUpperCase();
  const options = text.match(SET_OPTION);
  if (options?.join(" ") !== text) return undefined;
  return `put does not take the options of Redis's SET: ${options.map(equivalentOf).join("; ")}`;
}

function equivalentOf(option: string): string {
  const [name, count] = option.split(" ");
  switch (name) {
    case "EX":
      return `for ${option}, write --ttl ${count}s`;
    case "PX":
      return `for ${option}, write --ttl ${count}ms`;
    case "NX":
      return "for NX, use cas KEY VALUE --absent in a strong keyspace";
    case "XX":
    case "GET":
      return `for ${name}, get the key, and then use cas KEY EXPECTED NEW in a strong keyspace`;
    default:
      return `for ${name}, write --ttl with the time that is left`;
  }
}
