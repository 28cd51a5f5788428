/**
 * Records the layout (the members, and the placement of each keyspace) for which a data directory has all its keys.
 * Computes which keyspaces are still complete when the configuration changes.
 *
 * In a move, a directory receives its new keys before the placement changes, and so stays complete. If the
 * placement has changed in any other way, the replica fetches the whole keyspace again.
 * @module
 */
import { decodeText, encodeText } from "../base/bytes.ts";
import type { Agreement } from "../config/cluster.ts";
import type { Placed } from "../config/keyspace.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Keyspace } from "./keyspace.ts";

/** The placement of all keys. Disk format: only append new fields. */
export interface Layout {
  readonly members: readonly ReplicaId[];
  /**
   * The placement of each keyspace. A `replication` of 0 marks the local data of the keyspace as outdated.
   */
  readonly keyspaces: Readonly<Record<string, Placed>>;
  /** Set on the layout with which the cluster was bootstrapped. */
  readonly founding?: true;
  /**
   * Set from when the directory is found to be an older copy of itself, or to be back in use after another directory,
   * until it is complete again. Meanwhile it may lack keyspaces that this layout does not list.
   */
  readonly partial?: true;
  /** The number of the last configuration that the directory has run. */
  readonly number?: number;
  /**
   * The highest configuration number that the directory has ever run. Set if the directory has since lost its
   * configuration, and runs an earlier one.
   */
  readonly highest?: number | undefined;
}

/** The number of the latest configuration that the directory has ever run; 0 before the first change. */
export function highestRun({ number = 0, highest = 0 }: Pick<Layout, "number" | "highest"> = {}): number {
  return Math.max(number, highest);
}

/** The layout of these keyspaces. */
export function layoutOf(members: readonly ReplicaId[], keyspaces: readonly Keyspace[]): Layout {
  return {
    members,
    keyspaces: Object.fromEntries(
      keyspaces.map(({ name, config: { partitioner, replication, on } }) => [
        name,
        { partitioner, replication, ...(on && { on }) },
      ]),
    ),
  };
}

/**
 * The layout to store in place of `before` after a configuration change. Removed keyspaces may be declared
 * again, and so keep their placement. Keyspaces whose placement has changed are marked as outdated.
 */
export function leftOf(before: Layout, now: Layout): Layout {
  const entries = Object.entries(before.keyspaces).map(([name, placed]) => {
    if (!Object.hasOwn(now.keyspaces, name)) return [name, placedIn(before, placed)];
    const present = now.keyspaces[name]!;
    const isSame = isPlacedSo(placedIn(before, placed), placedIn(now, present));
    return [name, isSame ? present : { ...placed, replication: 0 }];
  });
  return {
    members: now.members,
    keyspaces: Object.fromEntries(entries),
    ...(before.partial && { partial: true }),
  };
}

/**
 * The layout to store for a directory that is complete for `before`, when it adopts an agreed configuration with the
 * layout `now`. Keyspaces for which the directory may lack keys are marked as outdated.
 *
 * A replica has all its new keys by the end of a move's joint step, in which writes go to both the old and the new
 * replicas. So a directory that ran that step is complete for the new placement. A directory is outdated if it missed
 * that step, or ran a configuration that a change without a majority (`forced`) has undone.
 *
 * A keyspace that the directory does not know yet counts as complete, because new keyspaces are empty. There are two
 * exceptions: the keyspace was recreated with its old data (`revived`), or the directory may have lost data, and with
 * it the keyspace (for example if `isWhole` is false).
 */
export function followed(
  before: Layout,
  now: Layout,
  { agreement: { settled, forced, revived, purged = {} }, purging, isWhole }: {
    readonly agreement: Agreement;
    readonly purging: readonly string[];
    readonly isWhole: boolean;
  },
): Layout {
  const { number = 0 } = before;
  const missedJointStep = number < settled;
  const ranJointStep = number === settled && settled > 0;
  const isUndone = forced !== undefined && number > forced.after && number < forced.number;
  const isDirectoryOutdated = missedJointStep || isUndone;
  const hasAll = isWhole && !before.partial &&
    Object.keys(now.keyspaces).every((name) => before.keyspaces[name]?.replication !== 0);
  const entries = Object.entries(now.keyspaces).map(([name, placed]) => {
    const was = Object.hasOwn(before.keyspaces, name) ? before.keyspaces[name]! : undefined;
    const hasItsKeys = was !== undefined && was.replication !== 0 &&
      (ranJointStep || isPlacedSo(placedIn(before, was), placedIn(now, placed)));
    const startsEmpty = was === undefined && hasAll && !revived.includes(name);
    const isComplete = hasItsKeys || startsEmpty;
    const isPurged = was !== undefined && Object.hasOwn(purged, name) && number < purged[name]!;
    const isOutdated = !isComplete || isDirectoryOutdated || isPurged;
    return [name, isOutdated ? { ...placed, replication: 0 } : placed];
  });
  const dropped = Object.entries(leftOf(before, now).keyspaces).filter(([name]) => !purging.includes(name));
  const isFounding = before.founding && isLaidOutSo(before, now);
  return {
    members: now.members,
    keyspaces: Object.fromEntries([...dropped, ...entries]),
    ...(isFounding && { founding: true }),
    ...(before.partial && { partial: true }),
  };
}

/** Marks the local data of the given keyspaces as outdated. */
export function outdate(layout: Layout, outdated: ReadonlySet<string>): Layout {
  const placed = Object.entries(layout.keyspaces).map(([name, placement]) =>
    [name, outdated.has(name) ? { ...placement, replication: 0 } : placement] as const
  );
  return { ...layout, keyspaces: Object.fromEntries(placed) };
}

/**
 * Whether `before` and `now` have the same members, and a directory with the layout `before` is complete for `now`.
 */
export function isLaidOutSo(before: Layout, now: Layout): boolean {
  return !before.partial && isSameList(before.members, now.members) &&
    Object.keys(now.keyspaces).every((name) => hasKeysOf(name, before, now));
}

/**
 * Whether the keyspace `name` has the same placement in both layouts, so that a directory that is complete for
 * `before` also has all keys of that keyspace for `now`.
 */
export function hasKeysOf(name: string, before: Layout, now: Layout): boolean {
  return Object.hasOwn(before.keyspaces, name) && Object.hasOwn(now.keyspaces, name) &&
    isPlacedSo(placedIn(before, before.keyspaces[name]!), placedIn(now, now.keyspaces[name]!));
}

/** A placement with the ids of its replicas. */
type FullyPlaced = Required<Placed>;

function placedIn({ members }: Pick<Layout, "members">, placed: Placed): FullyPlaced {
  return { ...placed, on: placed.on ?? members };
}

function isPlacedSo(one: FullyPlaced, other: FullyPlaced): boolean {
  return one.partitioner === other.partitioner && one.replication === other.replication &&
    isSameList(one.on, other.on);
}

function isSameList(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((id, index) => id === other[index]);
}

/** Encodes a layout for the disk. */
export function encodeLayout(layout: Layout): Uint8Array {
  return encodeText(JSON.stringify(layout));
}

/** Decodes a stored layout. Old directories have a list of key ranges instead. */
export function decodeLayout(bytes: Uint8Array): Layout {
  return JSON.parse(decodeText(bytes)) as Layout;
}
