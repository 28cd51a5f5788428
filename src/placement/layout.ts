/**
 * Describes the layout (members and keyspace placements) for which a data directory has all its data, and
 * computes what the replica must fetch when the layout changes.
 *
 * A new configuration may place keys on other replicas. A new replica of a key lacks the earlier writes. If
 * replicas of a key are removed without a replacement, the removed replicas may have been the only ones with
 * an acknowledged write.
 * @module
 */
import { decodeText, encodeText } from "../base/bytes.ts";
import type { Agreement } from "../config/cluster.ts";
import type { Placed } from "../config/keyspace.ts";
import type { Placement } from "../membership/partitioner.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { requiredCount } from "../protocol/level.ts";
import { Keyspace } from "./keyspace.ts";

/** The placement of all keys. Disk format: only append. */
export interface Layout {
  readonly members: readonly ReplicaId[];
  /**
   * The placement of each keyspace. A `replication` of 0 marks the local data of the keyspace as outdated.
   */
  readonly keyspaces: Readonly<Record<string, Placed>>;
  /** Set on the layout with which the cluster was bootstrapped. */
  readonly founding?: true;
  /** The number of the last configuration that the directory has run. */
  readonly number?: number;
  /** The highest such number, if the directory has since lost its configuration and runs an earlier one. */
  readonly highest?: number | undefined;
}

/** The number of the latest configuration that the directory has ever run; 0 before the first change. */
export function highestRun({ number = 0, highest = 0 }: Pick<Layout, "number" | "highest"> = {}): number {
  return Math.max(number, highest);
}

/** The change of one keyspace's placement since an earlier layout, for one current member. */
export interface Move {
  /**
   * When the member must fetch data. `first`: keys or quorum-acknowledged writes may be missing, so the
   * member counts towards consistency levels only after fetching them. `later`: only writes that no quorum
   * has acknowledged may be missing. `new`: the earlier layout did not have the keyspace, which may be new on
   * all members.
   */
  readonly fetches: "nothing" | "first" | "later" | "new";
  /** The members that may have the missing writes. Undefined means all members. */
  readonly holders?: readonly ReplicaId[];
  /** The former replica lists of the keys that the member must fetch before counting towards any level. */
  readonly former?: ReadonlySet<readonly ReplicaId[]>;
  /**
   * Whether the member would still have all its data if the old layout were restored. True if the member
   * keeps its keys and the replication factor does not increase.
   */
  readonly isHeldOn: boolean;
  /** Whether former replicas may have writes that their replacements fetch but this member does not. */
  readonly isPartial?: boolean;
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
  return { members: now.members, keyspaces: Object.fromEntries(entries) };
}

/**
 * What a directory that is complete for `before` has under an agreed configuration with the layout `now`.
 *
 * A move completes a replica's keys in its joint step, so a directory that ran that step has the new placement. One
 * that missed it, or ran a configuration that a forced change has undone, is outdated. A new keyspace is empty, unless
 * it is revived, or was created in a time that the directory has lost (`isWhole` is false).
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
  const isMissed = number < settled ||
    forced !== undefined && number > forced.after && number < forced.number;
  const hasAll = isWhole &&
    Object.keys(now.keyspaces).every((name) => before.keyspaces[name]?.replication !== 0);
  const entries = Object.entries(now.keyspaces).map(([name, placed]) => {
    const was = Object.hasOwn(before.keyspaces, name) ? before.keyspaces[name]! : undefined;
    const isComplete = was === undefined ? hasAll && !revived.includes(name) : was.replication !== 0 &&
      (number === settled && settled > 0 || isPlacedSo(placedIn(before, was), placedIn(now, placed)));
    const isPurged = was !== undefined && Object.hasOwn(purged, name) && number < purged[name]!;
    return [name, isComplete && !isMissed && !isPurged ? placed : { ...placed, replication: 0 }];
  });
  const dropped = Object.entries(leftOf(before, now).keyspaces).filter(([name]) => !purging.includes(name));
  const isFounding = before.founding && isLaidOutSo(before, now);
  return {
    members: now.members,
    keyspaces: Object.fromEntries([...dropped, ...entries]),
    ...(isFounding && { founding: true }),
  };
}

/** Marks the local data of the given keyspaces as outdated. */
export function outdate(layout: Layout, outdated: ReadonlySet<string>): Layout {
  const placed = Object.entries(layout.keyspaces).map(([name, placement]) =>
    [name, outdated.has(name) ? { ...placement, replication: 0 } : placement] as const
  );
  return { ...layout, keyspaces: Object.fromEntries(placed) };
}

/** Whether `now` has the same members as `before`, and each of its keyspaces has the same placement. */
export function isLaidOutSo(before: Layout, now: Layout): boolean {
  return before.members.join() === now.members.join() &&
    Object.entries(now.keyspaces).every(([name, placed]) =>
      Object.hasOwn(before.keyspaces, name) &&
      isPlacedSo(placedIn(before, before.keyspaces[name]!), placedIn(now, placed))
    );
}

/** A placement with the ids of its replicas. */
type FullyPlaced = Required<Placed>;

function placedIn({ members }: Pick<Layout, "members">, placed: Placed): FullyPlaced {
  return { ...placed, on: placed.on ?? members };
}

function isPlacedSo(one: FullyPlaced, other: FullyPlaced): boolean {
  return one.partitioner === other.partitioner && one.replication === other.replication &&
    one.on.join() === other.on.join();
}

/** Encodes a layout for the disk. */
export function encodeLayout(layout: Layout): Uint8Array {
  return encodeText(JSON.stringify(layout));
}

/** Decodes a stored layout. Old directories have a list of key ranges instead. */
export function decodeLayout(bytes: Uint8Array): Layout {
  return JSON.parse(decodeText(bytes)) as Layout;
}

/** The change of a keyspace's placement since the layout `before`, for one current member. */
export function moveOf(
  keyspace: Keyspace,
  before: Layout,
  { selfId, members, placements }: {
    readonly selfId: ReplicaId;
    readonly members: readonly ReplicaId[];
    /** A cache of placements for the earlier members, shared by all keyspaces. */
    readonly placements: Map<string, Placement>;
  },
): Move {
  const { name, config, placeCount } = keyspace;
  if (!Object.hasOwn(before.keyspaces, name)) {
    return keyspace.isCountedOn(selfId) ? { fetches: "new", isHeldOn: true } : KEPT;
  }
  const placed = before.keyspaces[name]!;
  if (placed.replication === 0) return { fetches: "first", isHeldOn: false };
  const old = placedIn(before, placed);
  if (isPlacedSo(old, placedIn({ members }, config))) return KEPT;
  const former = new Keyspace(
    { ...config, ...old, also: undefined },
    before.members.map((id) => ({ id })),
    placements,
  );
  const holders = members.filter((id) =>
    id !== selfId && (former.isCountedOn(id) || keyspace.isCountedOn(id))
  );
  let fetches: Move["fetches"] = "nothing";
  let isHeldOn = keyspace.copies <= former.copies;
  let isPartial = false;
  const needed = new Set<readonly ReplicaId[]>();
  let lastFrom: readonly ReplicaId[] | undefined;
  let lastTo: readonly ReplicaId[] | undefined;
  for (let place = 0; place < placeCount; place++) {
    const from = former.replicasOfPlace(place);
    const to = keyspace.replicasOfPlace(place);
    if (from === lastFrom && to === lastTo) continue;
    lastFrom = from;
    lastTo = to;
    if (!to.includes(selfId)) isHeldOn &&= !from.includes(selfId);
    else if (!from.includes(selfId) || mayOverlook(from, to)) {
      fetches = "first";
      needed.add(from);
    } else if (from.some((id) => !to.includes(id) && members.includes(id))) {
      if (!to.every((id) => from.includes(id))) isPartial = true;
      else if (fetches === "nothing") fetches = "later";
    }
  }
  return { fetches, holders, former: needed, isHeldOn, isPartial: isPartial && fetches === "nothing" };
}

/**
 * Whether fetching from all former replicas except `missing` yields every write that a quorum of former
 * replicas has acknowledged.
 */
export function coversQuorums({ former }: Move, missing: readonly ReplicaId[]): boolean {
  return former !== undefined &&
    [...former].every((from) => from.filter((id) => missing.includes(id)).length < quorumOf(from));
}

const KEPT: Move = { fetches: "nothing", isHeldOn: true };

/**
 * Whether a quorum of the new replicas may lack a write that an old quorum has acknowledged. Replicas that
 * are new for the key have fetched all writes.
 */
function mayOverlook(from: readonly ReplicaId[], to: readonly ReplicaId[]): boolean {
  const stayingCount = from.filter((id) => to.includes(id)).length;
  const knowingCount = Math.max(0, quorumOf(from) - (from.length - stayingCount));
  return quorumOf(to) <= stayingCount - knowingCount;
}

function quorumOf({ length }: readonly ReplicaId[]): number {
  return requiredCount("QUORUM", length);
}
