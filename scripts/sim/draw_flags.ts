/**
 * The flags of `deno task sim` and `deno task soak` that change the scenario generated from a seed.
 * @module
 */
import type { DrawOptions } from "../../src/sim/scenario/draw.ts";
import { type BugName, drawFor } from "../planted/bugs.ts";

/** The flags of one run. */
export interface DrawFlags {
  /** Whether every keyspace is strong. */
  readonly isStrong?: boolean;
  /** Whether the members and replication factors change. */
  readonly isMoving?: boolean;
  /** Whether every keyspace is strong, and begins with a lease. */
  readonly hasLease?: boolean;
  /**
   * The bugs that are planted in the running code. The scenario includes the faults that expose the first
   * bug.
   */
  readonly bugs?: readonly BugName[];
}

/** Converts the flags to options for the scenario generator. */
export function drawOptionsOf({ isStrong, isMoving, hasLease, bugs: [bug] = [] }: DrawFlags): DrawOptions {
  return {
    ...(bug && drawFor(bug)),
    ...(isStrong && { mode: "strong" }),
    ...(isMoving && { moves: true }),
    ...(hasLease && { lease: true }),
  };
}

/** The flags as text for `deno task sim SEED`, each preceded by a space. */
export function flagText({ isStrong, isMoving, hasLease, bugs = [] }: DrawFlags): string {
  return `${isStrong ? " --strong" : ""}${isMoving ? " --moves" : ""}${hasLease ? " --lease" : ""}${
    plantText(bugs)
  }`;
}

/** The flag that plants these bugs, preceded by a space; empty without bugs. */
export function plantText(bugs: readonly BugName[]): string {
  return bugs.length === 0 ? "" : ` --planted ${bugs.join(",")}`;
}

/** The name of the directory for a failure of this seed or scenario. */
export function failureName(stem: string, { isStrong, isMoving, hasLease, bugs = [] }: DrawFlags): string {
  return [
    stem,
    ...(isStrong ? ["strong"] : []),
    ...(isMoving ? ["moves"] : []),
    ...(hasLease ? ["lease"] : []),
    ...bugs,
  ].join("-");
}
