/**
 * Changes the configuration of a running replica in place.
 * Requires: all code reads the configuration at the time of use, and caches only the values of `START_SETTINGS`.
 *
 * @module
 */
import type { ClusterConfig, Settings } from "./cluster.ts";

/** The settings that shape the store or the process, and are read only when a replica starts. */
const START_SETTINGS = [
  "segmentBytes",
  "storeMemoryBytes",
  "memoryBytesMax",
  "bloomBitsPerKey",
  "scrubIntervalMs",
  "electionTimeoutMs",
  "valueBytesMax",
  "lineBytesMax",
] as const satisfies readonly (keyof Settings)[];

/** Whether the replica `id` must restart to change from the configuration `before` to `after`. */
export function needsRestart(before: ClusterConfig, after: ClusterConfig, id: string): boolean {
  const startOf = ({ settings, members, content }: ClusterConfig): string =>
    JSON.stringify([
      START_SETTINGS.map((name) => settings[name]),
      members.find((each) => each.id === id),
      // Compare `faults` in the content, not the effective `config.faults`. If `QUARTET_FAULTS` allows faults, the
      // effective value also depends on the members' addresses. It can thus change as members join and leave, and that
      // needs no restart.
      content.faults === true,
    ]);
  return startOf(before) !== startOf(after);
}

/** The configuration `after`, but with `START_SETTINGS` and the addresses of replica `id` taken from `before`. */
export function withStartOf(before: ClusterConfig, after: ClusterConfig, id: string): ClusterConfig {
  const own = before.members.find((member) => member.id === id)!;
  return {
    ...after,
    members: after.members.map((member) => member.id === id ? own : member),
    settings: {
      ...after.settings,
      ...Object.fromEntries(START_SETTINGS.map((name) => [name, before.settings[name]])),
    },
  };
}

/**
 * Updates `running` in place to equal `next`. `running` and `running.settings` remain the same objects, so code
 * that holds a reference to either sees the new values.
 */
export function changeLive(running: ClusterConfig, next: ClusterConfig): void {
  const absent = Object.fromEntries(Object.keys(running).map((name) => [name, undefined]));
  Object.assign(running, absent, next, { settings: Object.assign(running.settings, next.settings) });
}
