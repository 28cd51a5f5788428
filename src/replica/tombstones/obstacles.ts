/**
 * Explains why the oldest tombstone of a keyspace is still there. This is only for the operator: the floors alone
 * decide when a tombstone is removed (`replica/feed/floors.ts`).
 *
 * Heartbeats do not say that a member is full, or cut off from a third one. But they have its clock, its lowest
 * position and its floor, which must pass a tombstone in this order. The first of the three that has not passed it
 * shows which member stops the others, also if that member runs an earlier release.
 * @module
 */
import type { Settings } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { TombstoneWait } from "../../protocol/status.ts";
import { type Stamp, wallMsOf } from "../../versions/stamp.ts";
import type { MemberProgress } from "../feed/floors.ts";

/** The time for the heartbeats that spread positions and floors. Members that gossip send few of them. */
const SPREAD_MS = 5000;

/** What a tombstone waits for, and the members that are the cause. */
export interface Obstacle {
  readonly kind: TombstoneWait;
  readonly replicas: readonly ReplicaId[];
}

/** For how long a healthy cluster would have been rid of a tombstone; negative if it would still have it. */
export function overdueMs(stamp: Stamp, members: readonly MemberProgress[], settings: Settings): number {
  // The median is taken, because the local clock may be the wrong one.
  const clocks = members.map(({ wallMs }) => wallMs).sort((a, b) => a - b);
  const usualMs = settings.tombstoneGraceMs + 2 * settings.antiEntropyIntervalMs + SPREAD_MS;
  return clocks[clocks.length >> 1]! - wallMsOf(stamp) - usualMs;
}

/** The members that keep the common floor below an overdue tombstone. Requires: all are live, and have one view. */
export function laggardsOf(stamp: Stamp, members: readonly MemberProgress[], { selfId, isFull, graceMs }: {
  readonly selfId: ReplicaId;
  /** Whether this replica lacks disk space or memory for the writes of others. */
  readonly isFull: boolean;
  readonly graceMs: number;
}): Obstacle {
  const idsWhere = (isLagging: (member: MemberProgress) => boolean): ReplicaId[] =>
    members.filter(isLagging).map(({ id }) => id).sort();
  const slow = idsWhere(({ wallMs }) => wallMs - graceMs < wallMsOf(stamp));
  if (slow.length > 0) return { kind: "clock", replicas: slow };
  const behind = idsWhere(({ lowest }) => lowest < stamp);
  const withGaps = idsWhere(({ localFloor }) => localFloor < stamp);
  const lagging = behind.length > 0 ? behind : withGaps;
  if (isFull && lagging.includes(selfId)) return { kind: "room", replicas: [selfId] };
  // A member that can store nothing stops its own feed, and with it the lowest positions of all members.
  const stopped = behind.length === members.length ? idsWhere(({ fed }) => fed < stamp) : [];
  if (stopped.length > 0) return { kind: "writes", replicas: stopped };
  if (behind.length > 0) return { kind: "writes", replicas: behind };
  if (withGaps.length === 0) return { kind: "removal", replicas: [] };
  // One member with which no pass succeeds keeps the gaps of all others open.
  const uncompared = withGaps.includes(selfId) ? idsWhere(({ compared }) => compared < stamp) : [];
  return { kind: "repair", replicas: uncompared.length > 0 ? uncompared : withGaps };
}
