/**
 * Encodes the long values of a change once for all watchers that get it at about the same time. Otherwise one put of
 * 1 MB would cost several megabytes for each of its watchers.
 *
 * Sharing begins with the second watcher, so that a change with a single one is neither copied nor kept.
 * @module
 */
import { Cache } from "../../base/cache.ts";
import type { Change } from "../../protocol/reply.ts";

/** A value of this length is worth sharing among the watchers of a change. */
const SHARED_CHARS_MIN = 1024;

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

/** Copies a change, with placeholders for its shared values. */
export type Hide = <T extends Change>(change: T) => T;

/** The long values that were sent lately, by stamp and key. The reference is weak, so an idle replica keeps none. */
let recent: WeakRef<Cache<string, SharedJson | "sent once">> | undefined;

/** For the results of `withShared`, the shared form of each value in the order of `mapValues`, if it has one. */
const SHARED_IN = new WeakMap<Change, readonly (SharedJson | undefined)[]>();

/**
 * Replaces the long values of a change with their shared copies, if another watcher has got the change before. Call
 * this once for each watcher.
 */
export function withShared<T extends Change>(change: T): T {
  if (!isLong(change) && !change.siblings?.some(isLong)) return change;
  const found: (SharedJson | undefined)[] = [];
  const copy = mapValues(change, (value, stamp) => {
    const shared = isLong({ value }) ? share(`${found.length} ${stamp} ${change.key}`, value) : undefined;
    found.push(shared);
    return shared?.value ?? value;
  });
  if (found.every((shared) => shared === undefined)) return change;
  SHARED_IN.set(copy, found);
  return copy;
}

/** Whether a result of `withShared` has a shared value. */
export function hasShared(change: Change): boolean {
  return SHARED_IN.has(change);
}

/**
 * Encodes JSON with shared values. Requires: `encode` passes the results of `withShared` through `hide` in the order in
 * which they appear in its result.
 */
export function jsonParts(encode: (hide: Hide) => string): JsonParts {
  const hidden: SharedJson[] = [];
  const text = encode((change) => {
    const found = SHARED_IN.get(change)?.values();
    if (found === undefined) return change;
    return mapValues(change, (value) => {
      const shared = found.next().value;
      if (shared === undefined) return value;
      hidden.push(shared);
      return PLACEHOLDER;
    });
  });
  return text.split(PLACEHOLDER_JSON).flatMap((part, at) => at === 0 ? [part] : [hidden[at - 1]!, part]);
}

function isLong({ value = "" }: Pick<Change, "value">): boolean {
  return value.length >= SHARED_CHARS_MIN;
}

/** The shared form of the value with this name; undefined when the name is new. */
function share(name: string, value: string): SharedJson | undefined {
  let cache = recent?.deref();
  if (cache === undefined) {
    cache = new Cache(CACHE_CHARS_MAX, (_name, known) => weightOf(known));
    recent = new WeakRef(cache);
  }
  const known = cache.get(name);
  if (known === undefined) {
    cache.set(name, "sent once");
    return undefined;
  }
  // Compare the values too, because another keyspace may have the same key and stamp.
  if (known !== "sent once" && known.value === value) return known;
  const shared = { value, json: JSON.stringify(value) };
  cache.set(name, shared);
  return shared;
}

function weightOf(known: SharedJson | "sent once"): number {
  return known === "sent once" ? SHARED_CHARS_MIN : Math.min(known.value.length, CACHE_CHARS_MAX / 2);
}

/** A copy of a change in which each value is replaced, in the order in which they appear in its JSON. */
function mapValues<T extends Change>(change: T, replace: (value: string, stamp?: number) => string): T {
  const copy = { ...change };
  for (const name in copy) {
    if (name === "value" && change.value !== undefined) {
      Object.assign(copy, { value: replace(change.value, change.version?.stamp) });
    } else if (name === "siblings") {
      const siblings = change.siblings?.map((each) =>
        each.value === undefined ? each : { ...each, value: replace(each.value, each.stamp) }
      );
      Object.assign(copy, { siblings });
    }
  }
  return copy;
}
