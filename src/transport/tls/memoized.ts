/** A small cache, so that each new connection need not derive and parse the same keys again. @module */
import { Cache } from "../../base/cache.ts";

/** Limits on the number and the total size of cached inputs, which may come from an attacker. */
const ENTRIES_MAX = 32;
const CHARS_MAX = 1024 * 1024;

/**
 * Caches the latest results of a pure function. Never use it for a decision to trust a peer, because each
 * connection must check its peer again.
 */
export function memoized<T>(compute: (input: string) => T): (input: string) => T {
  const results = new Cache<string, T>(CHARS_MAX, (input) => Math.max(input.length, CHARS_MAX / ENTRIES_MAX));
  return (input) => {
    const result = results.get(input) ?? compute(input);
    results.set(input, result);
    return result;
  };
}
