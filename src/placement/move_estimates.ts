/**
 * Estimates how many keys and bytes replicas copy while keys move, and how long the copying takes. The plan
 * of a change and the progress of a move use the same numbers.
 * @module
 */
import { type ClusterConfig, parseClusterConfig } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Agreed } from "../protocol/agreed.ts";
import type { Status } from "../protocol/status.ts";
import { type Keyspace, keyspacesOf } from "./keyspace.ts";

/** A number of keys, and the bytes of these keys and their records. */
export interface Volume {
  readonly keys: number;
  readonly bytes: number;
  /** Set if a keyspace was too large to be measured to its end. */
  readonly at_least?: true;
}

/** The estimated data that one replica must copy. JSON output of the client: only append new fields. */
export interface PlannedCopy extends Volume {
  readonly replica: ReplicaId;
  /** The expected rate, and the duration at this rate. */
  readonly keys_per_second: number;
  readonly bytes_per_second: number;
  readonly takes_ms: number;
}

/** The progress of one replica in copying its data. JSON output of the client: only append new fields. */
export interface CopyProgress extends Volume {
  readonly replica: ReplicaId;
  readonly copied_keys: number;
  readonly copied_bytes: number;
  /**
   * Average rates since the first key was copied, and the time left at these rates. Absent until copying
   * starts.
   */
  readonly keys_per_second?: number;
  readonly bytes_per_second?: number;
  readonly left_ms?: number;
}

/**
 * The time that a replica needs to copy one key and one byte, unless `anti_entropy_keys_per_second` limits
 * the rate. Pages are requested, stored and synced sequentially. Measured with five replicas on two busy
 * processors; replicas on dedicated machines are usually faster.
 */
const COPY_MS = { perKey: 1 / 6, perByte: 1 / 2000 };

/**
 * The names of the `status` counters for the keys and bytes of a keyspace on one replica. The counters
 * include only keys for which the replica counts towards consistency levels.
 */
export function heldCounters(keyspace: string): { readonly keys: string; readonly bytes: string } {
  return { keys: `held_keys_${keyspace}`, bytes: `held_bytes_${keyspace}` };
}

/**
 * Estimates the data that each replica must copy for a change from `before` to `after`. `strong` has the sizes of strong
 * keyspaces. Returns undefined if no keyspace has a known size. `running` is the configuration whose replicas
 * currently count towards consistency levels.
 */
export function plannedCopies(
  { before, after, running = before }: {
    readonly before: ClusterConfig;
    readonly after: ClusterConfig;
    readonly running?: ClusterConfig;
  },
  statuses: readonly Status[],
  strong: ReadonlyMap<string, Volume> = new Map(),
): PlannedCopy[] | undefined {
  const former = keyspacesOf(before);
  const volumes = new Map<ReplicaId, Volume>();
  let isKnown = false;
  for (const keyspace of keyspacesOf(after).values()) {
    const { name, config } = keyspace;
    const old = former.get(name);
    if (old === undefined || old.placeCount !== keyspace.placeCount) continue;
    const whole = config.mode === "strong"
      ? strong.get(name)
      : volumeOf(keyspacesOf(running).get(name) ?? old, statuses);
    isKnown ||= whole !== undefined;
    if (whole === undefined) continue;
    for (const { id } of after.members) {
      const share = copiedShare(id, old, keyspace);
      if (share === 0) continue;
      const { keys, bytes, ...rest } = volumes.get(id) ?? { keys: 0, bytes: 0 };
      volumes.set(id, {
        ...whole,
        ...rest,
        keys: keys + share * whole.keys,
        bytes: bytes + share * whole.bytes,
      });
    }
  }
  if (!isKnown) return undefined;
  const joining = after.members.filter(({ id }) => !before.members.some((member) => member.id === id));
  return [...volumes].map(([replica, { keys, bytes, ...rest }]) => {
    // Apply the rate limit of anti-entropy only to existing members. A new member fetches its keys without that limit,
    // because its answers do not count towards any consistency level until it has them.
    const isLimited = !joining.some(({ id }) => id === replica);
    const leastMs = isLimited ? 1000 * keys / after.settings.antiEntropyKeysPerSecond : 0;
    const takesMs = Math.max(1, leastMs, keys * COPY_MS.perKey + bytes * COPY_MS.perByte);
    return {
      replica,
      keys: Math.round(keys),
      bytes: Math.round(bytes),
      keys_per_second: Math.round(1000 * keys / takesMs),
      bytes_per_second: Math.round(1000 * bytes / takesMs),
      takes_ms: Math.round(takesMs),
      ...rest,
    };
  });
}

/** The fraction of a keyspace that is newly assigned to a replica and must be copied. */
export function copiedShare(id: ReplicaId, old: Keyspace, keyspace: Keyspace): number {
  let count = 0;
  for (let place = 0; place < keyspace.placeCount; place++) {
    if (keyspace.replicasOfPlace(place).includes(id) && !old.replicasOfPlace(place).includes(id)) count++;
  }
  return count / keyspace.placeCount;
}

/**
 * The progress of each replica during the step `copy` of a move. Empty in other steps, and while no keyspace
 * size is known.
 */
export function copyProgress(
  { content, former, step }: Pick<Agreed, "content" | "former" | "step">,
  statuses: readonly Status[],
): CopyProgress[] {
  if (step !== "copy" || former === undefined) return [];
  const before = parseClusterConfig(former);
  const after = parseClusterConfig(content);
  if (!before.ok || !after.ok) return [];
  const planned = plannedCopies({ before: before.value, after: after.value }, statuses) ?? [];
  return planned.map(({ replica, keys, bytes }) => {
    const { copied_keys = 0, copied_bytes = 0, copied_ms = 0 } =
      statuses.find(({ id }) => id === replica)?.counters ?? {};
    const progress = { replica, keys, bytes, copied_keys, copied_bytes };
    if (copied_ms === 0) return progress;
    const perSecond = (count: number): number => Math.round(1000 * count / copied_ms);
    return {
      ...progress,
      keys_per_second: perSecond(copied_keys),
      bytes_per_second: perSecond(copied_bytes),
      left_ms: Math.round(Math.max(0, bytes - copied_bytes) / copied_bytes * copied_ms),
    };
  });
}

/**
 * Estimates the size of a whole keyspace from the shares that the replicas hold; undefined if no replica
 * reports its share.
 */
function volumeOf(keyspace: Keyspace, statuses: readonly Status[]): Volume | undefined {
  const names = heldCounters(keyspace.name);
  let share = 0;
  let keys = 0;
  let bytes = 0;
  for (const { id, counters, recovering } of statuses) {
    const held = counters[names.keys];
    if (held === undefined || recovering) continue;
    share += keyspace.cellsCountedOn(id).length / keyspace.cellCount;
    keys += held;
    bytes += counters[names.bytes] ?? 0;
  }
  return share === 0 ? undefined : { keys: keys / share, bytes: bytes / share };
}
