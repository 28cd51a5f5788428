/**
 * Builds and parses the entry names in a session's vector clock. In eventual keyspaces, each write of the
 * session stores the same vector in `deps`.
 *
 * An entry `origin` covers all writes of an origin up to the entry's stamp. An entry `origin@after` covers
 * only those with a stamp greater than `after`, which is written in base 36. Why: when a replica restarts,
 * the other replicas may lack some of its last writes before the restart. A session that has seen only the
 * replica's later writes does not depend on the missing writes.
 * @module
 */
import type { Stamp } from "./stamp.ts";
import { directoryOrigin, type Origin, type Vector } from "./version.ts";

/** Maximum number of `origin@after` entries for one origin. */
const NAMED_MAX = 4;

/** Identifies the writes of an origin whose stamps are greater than `after`. */
export interface Dependence {
  readonly origin: Origin;
  readonly after: Stamp;
}

/** Formats the name of a vector entry. */
export function nameOf({ origin, after }: Dependence): string {
  return after === 0 ? origin : `${origin}@${after.toString(36)}`;
}

/**
 * Splits a valid entry name into `origin` and `after`. Removes the random suffix that `startOrigin` appends to an
 * origin, because a replica of version 0.2.0 may have written it into the name.
 */
export function partsOf(name: string): Dependence {
  const at = name.indexOf("@");
  if (at < 0) return { origin: directoryOrigin(name), after: 0 };
  return { origin: directoryOrigin(name.slice(0, at)), after: parseInt(name.slice(at + 1), 36) };
}

/**
 * Keeps the four newest `origin@after` entries of each origin, and merges the others into its entry `origin`,
 * so that the vector stays short after many restarts. The new vector covers at least the same writes.
 */
export function foldOlder(vector: Vector): Vector {
  const named = new Map<Origin, string[]>();
  for (const name of Object.keys(vector)) {
    const { origin, after } = partsOf(name);
    if (after > 0) named.set(origin, [...named.get(origin) ?? [], name]);
  }
  const folded: Record<string, Stamp> = { ...vector };
  for (const [origin, names] of named) {
    names.sort((a, b) => partsOf(b).after - partsOf(a).after);
    for (const name of names.slice(NAMED_MAX)) {
      folded[origin] = Math.max(folded[origin] ?? 0, vector[name]!);
      delete folded[name];
    }
  }
  return folded;
}
