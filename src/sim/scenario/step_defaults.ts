/**
 * Fills in the parts of a step that depend on its keyspace, and that a scenario file may omit: the level, and
 * whether the keys of a `[load]` are text or bytes.
 * @module
 */
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import type { Level } from "../../protocol/level.ts";
import { configOf, type Scenario, type Step } from "./scenario.ts";

/** A step that need not name its level. */
export type WrittenStep = Omit<Step, "level"> & { readonly level?: Level };

type Plan = Pick<Scenario, "cluster" | "changes" | "faults">;

/** The written steps and those of the load, fitted to their keyspaces. Requires: the plan is valid. */
export function completeSteps(plan: Plan, written: readonly WrittenStep[], load: readonly Step[]): Step[] {
  const keyspaceOf = keyspaceFinder(plan);
  return [
    ...written.map((step) => {
      const keyspace = keyspaceOf(step);
      return {
        ...step,
        level: step.level ?? defaultLevelOf(step, keyspace),
        key: plainKeyOf(step, keyspace),
      };
    }),
    ...load.map((step) => {
      const keyspace = keyspaceOf(step);
      return {
        ...step,
        level: defaultLevelOf(step, keyspace),
        key: keyspace.keys === "text" ? String(step.key) : step.key,
        // With siblings, send the causal context. Blind puts would only add siblings, until the key reaches its
        // limit.
        isBlind: !keyspace.siblings,
      };
    }),
  ];
}

/**
 * Normalizes a byte key with leading zeros. "07" and "7" are the same key, so the checkers must see only one
 * name.
 */
function plainKeyOf({ key }: WrittenStep, { keys }: KeyspaceConfig): Step["key"] {
  return keys === "byte" && /^0\d+$/.test(String(key)) ? Number(key) : key;
}

function defaultLevelOf({ op }: WrittenStep, { mode, defaultLevel }: KeyspaceConfig): Level {
  return mode === "strong" && op !== "get" ? "LINEARIZABLE" : defaultLevel;
}

/** Finds a step's keyspace as it is planned for the time of the step, or else as it is first declared. */
function keyspaceFinder({ cluster, changes, faults }: Plan): (step: WrittenStep) => KeyspaceConfig {
  const afterChange = Array.from({ length: changes.length + 1 }, (_, count) => {
    const config = configOf(cluster, changes.slice(0, count));
    return config.ok ? config.value.keyspaces : new Map<string, KeyspaceConfig>();
  });
  const changing = faults.filter(({ kind }) => kind === "move" || kind === "reconfigure")
    .sort((a, b) => a.atMs - b.atMs);
  return ({ keyspace, atMs }) => {
    const change = changing.findLast((fault) => fault.atMs <= atMs)?.change ?? 0;
    return afterChange[change]!.get(keyspace) ??
      afterChange.find((each) => each.has(keyspace))!.get(keyspace)!;
  };
}
