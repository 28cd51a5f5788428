/**
 * Encodes a long value once for all clients that get it at about the same time. Otherwise one put of 1 MB would
 * cost several megabytes for each of its watchers.
 * @module
 */
import { Cache } from "../../base/cache.ts";

/** A value of this length is worth sharing among the watchers of a change. */
export const SHARED_CHARS_MIN = 1024;

/** The limit on the total length of the cached values. */
const CACHE_CHARS_MAX = 8 * 1024 * 1024;

/** Stands in for a shared value while the rest is encoded. It is a lone surrogate, which no key or value contains. */
const PLACEHOLDER = "\ud800";
const PLACEHOLDER_JSON = JSON.stringify(PLACEHOLDER);

/** A value with its JSON. */
export interface SharedJson {
  readonly value: string;
  readonly json: string;
}

/** Consecutive parts of a JSON text. */
export type JsonParts = readonly (string | SharedJson)[];

/** Anything with values, such as a change or an entry of a page. */
interface Valued {
  readonly value?: string | undefined;
  readonly siblings?: readonly Valued[] | undefined;
}

/** Copies an item, with placeholders for its long values. */
export type Hide = <T extends Valued>(item: T) => T;

/** The reference is weak, so that an idle replica keeps no values. */
let cached: WeakRef<Cache<string, SharedJson>> | undefined;

/** The shared form of a value. Its `value` is equal to the argument, which the caller can then let go. */
export function share(value: string): SharedJson {
  let cache = cached?.deref();
  if (cache === undefined) {
    cache = new Cache(CACHE_CHARS_MAX, ({ length }) => Math.min(length, CACHE_CHARS_MAX / 2));
    cached = new WeakRef(cache);
  }
  const known = cache.get(value);
  if (known !== undefined) return known;
  const shared = { value, json: JSON.stringify(value) };
  cache.set(value, shared);
  return shared;
}

/** Whether an item has a value or a sibling of at least `charsMin`. */
export function hasLong({ value = "", siblings }: Valued, charsMin: number): boolean {
  return value.length >= charsMin || (siblings?.some((sibling) => hasLong(sibling, charsMin)) ?? false);
}

/** A copy of an item in which each long value is replaced, in the order of the item's fields. */
export function replaceLong<T extends Valued>(item: T, replace: (value: string) => string): T {
  const copy = { ...item };
  for (const name in copy) {
    if (name === "value" && item.value !== undefined && item.value.length >= SHARED_CHARS_MIN) {
      Object.assign(copy, { value: replace(item.value) });
    } else if (name === "siblings") {
      Object.assign(copy, { siblings: item.siblings?.map((sibling) => replaceLong(sibling, replace)) });
    }
  }
  return copy;
}

/**
 * Encodes JSON whose long values are shared. Requires: `encode` passes its items through `hide` in the order in which
 * they appear in its result.
 */
export function jsonParts(encode: (hide: Hide) => string): JsonParts {
  const shared: SharedJson[] = [];
  const text = encode((item) =>
    replaceLong(item, (value) => {
      shared.push(share(value));
      return PLACEHOLDER;
    })
  );
  return text.split(PLACEHOLDER_JSON).flatMap((part, at) => at === 0 ? [part] : [shared[at - 1]!, part]);
}
