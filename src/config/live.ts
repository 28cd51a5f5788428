/**
 * The part of a configuration that a running replica can change without a restart. Requires: all code reads
 * these values at the time of use, and keeps no copies.
 * @module
 */
import type { ClusterConfig, Settings } from "./cluster.ts";
import type { KeyspaceConfig } from "./keyspace.ts";

/** Settings that take effect at once. Changing any other setting restarts the replica within its process. */
const SETTINGS = [
  "requestTimeoutMs",
  "readRepairIntervalMs",
  "heartbeatIntervalMs",
  "failureTimeoutMs",
  "redialCapMs",
  "clockSkewMaxMs",
  "hintCountMax",
  "hintBytesMax",
  "hintAgeMaxMs",
  "hintsPerSecond",
  "antiEntropyIntervalMs",
  "antiEntropyKeysPerSecond",
  "merkleBuckets",
  "tombstoneGraceMs",
  "clockEntriesMax",
  "stalenessBoundMs",
] as const satisfies readonly (keyof Settings)[];

/** Options of a keyspace that take effect at once. */
const OPTIONS = [
  "defaultLevel",
  "hintedHandoff",
  "siblingsMax",
  "coordination",
] as const satisfies readonly (keyof KeyspaceConfig)[];

/** Whether a running replica can change from one configuration to the other without a restart. */
export function isLiveChange(before: ClusterConfig, after: ClusterConfig): boolean {
  return restOf(before) === restOf(after);
}

/** Changes the configuration of a running replica. Requires: `isLiveChange`. */
export function changeLive(running: ClusterConfig, next: ClusterConfig): void {
  Object.assign(running.settings, next.settings);
  for (const [name, keyspace] of next.keyspaces) Object.assign(running.keyspaces.get(name)!, keyspace);
}

/** The parts of a configuration whose change needs a restart, as text. */
function restOf({ settings, keyspaces, content: _content, ...rest }: ClusterConfig): string {
  const without = (fields: object, names: readonly string[]): object =>
    Object.fromEntries(Object.entries(fields).filter(([name]) => !names.includes(name)));
  return JSON.stringify([
    rest,
    without(settings, SETTINGS),
    [...keyspaces.values()].map((keyspace) => without(keyspace, OPTIONS)),
  ]);
}
