/**
 * Changes the configuration of a running replica. Requires: all code reads it at the time of use, and keeps no copies
 * of anything but `START_SETTINGS`.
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

/** Whether the replica `id` must start again to change from one configuration to the other. */
export function needsRestart(before: ClusterConfig, after: ClusterConfig, id: string): boolean {
  const startOf = ({ settings, members, content }: ClusterConfig): string =>
    JSON.stringify([
      START_SETTINGS.map((name) => settings[name]),
      members.find((each) => each.id === id),
      // `QUARTET_FAULTS` is not in the content, and follows the members without a restart.
      content.faults === true,
    ]);
  return startOf(before) !== startOf(after);
}

/** `after` with what the replica `id` reads only at its start taken from `before`. */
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

/** Makes `running` equal to `next`. The objects `running` and `running.settings` stay the same. */
export function changeLive(running: ClusterConfig, next: ClusterConfig): void {
  const absent = Object.fromEntries(Object.keys(running).map((name) => [name, undefined]));
  Object.assign(running, absent, next, { settings: Object.assign(running.settings, next.settings) });
}
