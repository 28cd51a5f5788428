/**
 * The flags of `deno task sim` and `deno task soak` that change the scenario generated from a seed.
 * @module
 */
import { drawScenario } from "../../src/sim/scenario/draw.ts";
import type { DrawOptions } from "../../src/sim/scenario/draw_options.ts";
import type { Scenario } from "../../src/sim/scenario/scenario.ts";
import { type BugName, drawFor } from "../planted/bugs.ts";
import { withRollingRestart } from "./mixed_releases.ts";

/** The flags of one run. */
export interface DrawFlags {
  /** Whether every keyspace is strong. */
  readonly isStrong?: boolean;
  /** Whether the members and replication factors change. */
  readonly isMoving?: boolean;
  /** Whether every keyspace is strong, and begins with a lease. */
  readonly hasLease?: boolean;
  /** Whether replicas also run the previous release. */
  readonly isMixed?: boolean;
  /**
   * The bugs that are planted in the running code. The scenario includes the faults that expose the first
   * bug.
   */
  readonly bugs?: readonly BugName[];
}

/** Generates the scenario of a seed under these flags. */
export function scenarioOfSeed(seed: number, flags: DrawFlags): Scenario {
  const scenario = drawScenario(seed, drawOptionsOf(flags));
  return flags.isMixed ? withRollingRestart(scenario) : scenario;
}

/** Converts the flags to options for the scenario generator. */
function drawOptionsOf({ isStrong, isMoving, hasLease, bugs: [bug] = [] }: DrawFlags): DrawOptions {
  return {
    ...(bug && drawFor(bug)),
    ...(isStrong && { mode: "strong" }),
    ...(isMoving && { moves: true }),
    ...(hasLease && { lease: true }),
  };
}

/** The flags as text for `deno task sim SEED`, each preceded by a space. */
export function flagText({ isStrong, isMoving, hasLease, ...code }: DrawFlags): string {
  return `${isStrong ? " --strong" : ""}${isMoving ? " --moves" : ""}${hasLease ? " --lease" : ""}${
    codeFlagText(code)
  }`;
}

/** The flags that choose the running code, each preceded by a space. A scenario file needs them too. */
export function codeFlagText({ isMixed, bugs = [] }: DrawFlags): string {
  const planted = bugs.length === 0 ? "" : ` --planted ${bugs.join(",")}`;
  return isMixed ? ` --mixed${planted}` : planted;
}

/** The name of the directory for a failure of this seed or scenario. */
export function failureName(
  stem: string,
  { isStrong, isMoving, hasLease, isMixed, bugs = [] }: DrawFlags,
): string {
  return [
    stem,
    ...(isStrong ? ["strong"] : []),
    ...(isMoving ? ["moves"] : []),
    ...(hasLease ? ["lease"] : []),
    ...(isMixed ? ["mixed"] : []),
    ...bugs,
  ].join("-");
}
