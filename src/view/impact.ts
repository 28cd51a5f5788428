/** Sums up the effects of all causes in at most two lines. @module */
import { listed } from "../base/counted.ts";
import { EVENTUAL_LEVELS, STRONG_LEVELS } from "../protocol/level.ts";
import { sorted } from "./links.ts";
import { traitsOf } from "./problem_kinds.ts";
import type { Effect, Unserved } from "./problem_text.ts";

/** If more keyspaces than this are affected, the summary gives their number instead of their names. */
const KEYSPACES_NAMED_MAX = 4;

const LEVEL_ORDER: readonly string[] = [...EVENTUAL_LEVELS, ...STRONG_LEVELS];

/** Sums up what no longer works: one line for requests at the default level, and one line for everything else. */
export function impactOf(effects: readonly Effect[]): string[] {
  const unserved = effects.flatMap((effect) => effect.unserved ?? []);
  const atDefault = unserved.filter((each) => each.default_level);
  const atHigher = unserved.filter((each) => !each.default_level);
  const others = effects.filter(({ kind }) => kind !== "failing_requests" || unserved.length === 0)
    .flatMap(({ kind }) => traitsOf(kind).effect ?? []);
  const rest = [...failingText(atHigher, levelsText(atHigher)), ...new Set(others)];
  return [...failingText(atDefault, "the default level"), ...rest.length > 0 ? [rest.join("; ")] : []];
}

function levelsText(unserved: readonly Unserved[]): string {
  const levels = [...new Set(unserved.flatMap((each) => each.levels))];
  return listed(levels.sort((a, b) => LEVEL_ORDER.indexOf(a) - LEVEL_ORDER.indexOf(b)), "or");
}

/**
 * A text such as `requests at ALL fail in main through r1 and r2`. It begins with `some` unless the requests fail
 * for every key, and for every combination of the named levels, keyspaces and replicas.
 */
function failingText(unserved: readonly Unserved[], levels: string): string[] {
  if (unserved.length === 0) return [];
  const keyspaces = [...new Set(unserved.map(({ keyspace }) => keyspace))].sort();
  const replicas = sorted([...new Set(unserved.map(({ replica }) => replica))]);
  const isTotal = unserved.length === keyspaces.length * replicas.length &&
    unserved.every((each) => !each.some_keys && (each.default_level || levelsText([each]) === levels));
  const where = keyspaces.length > KEYSPACES_NAMED_MAX ? `${keyspaces.length} keyspaces` : listed(keyspaces);
  return [`${isTotal ? "" : "some "}requests at ${levels} fail in ${where} through ${listed(replicas)}`];
}
