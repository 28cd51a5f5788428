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

/**
 * How many entries of the form `origin@after` (an origin's writes with stamps greater than `after`) `foldOlder` keeps
 * for each origin in a session's vector clock.
 */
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
 * Parses the name of an entry in a session's vector clock, `origin` or `origin@after`. Removes the random suffix that a
 * replica may add to its origin for one run (`startOrigin`), because a replica of version 0.2.0 may have written it
 * into the name. Requires: the name is valid.
 */
export function partsOf(name: string): Dependence {
  const at = name.indexOf("@");
  if (at < 0) return { origin: directoryOrigin(name), after: 0 };
  return { origin: directoryOrigin(name.slice(0, at)), after: parseInt(name.slice(at + 1), 36) };
}

/**
 * Keeps a session's vector clock short after many restarts of replicas. An entry `origin@after` covers only the
 * origin's writes with stamps greater than `after`. Keeps the four newest such entries of each origin, and merges the
 * others into the entry `origin`, which has no lower bound. So the new vector covers at least the same writes.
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
