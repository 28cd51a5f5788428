/** Changes the members of a group one step at a time, until the members match the configuration. @module */
import type { MemberName, Membership } from "../../consensus/messages.ts";
import { isMajority } from "../../consensus/quorum.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { memberName, replacementCountOf, replicaOf } from "./member_names.ts";

/** A replica that the group should have, and its current member name, if known. */
export interface WantedReplica {
  readonly id: ReplicaId;
  readonly name: MemberName | undefined;
}

/** What the leader knows about the members, including itself. */
export interface MemberHealth {
  /** Whether the member answers the leader. */
  readonly isLive: (name: MemberName) => boolean;
  /** Whether the member is a live follower or learner that keeps up with the log. */
  readonly isCaughtUp: (name: MemberName) => boolean;
  /** The time of the member's last answer. */
  readonly heardMs: (name: MemberName) => number;
}

/**
 * The next membership, or undefined if no change is needed.
 *
 * A replica with a new data directory becomes a learner first. The learner replaces the old member only after
 * catching up, which minimises the time for which the group is one voter short (HAZARD H17).
 */
export function nextMembership(
  { voters, learners }: Membership,
  wanted: readonly WantedReplica[],
  health: MemberHealth,
): Membership | undefined {
  const names = wanted.flatMap(({ name }) => name ?? []);
  const isNeeded = (name: MemberName): boolean => names.includes(name) && !voters.includes(name);
  const wantedLearners = [
    ...learners.filter(isNeeded),
    ...names.filter((name) => isNeeded(name) && !learners.includes(name)),
  ];
  if (wantedLearners.length !== learners.length || wantedLearners.some((name, at) => name !== learners[at])) {
    return { voters, learners: wantedLearners };
  }
  const ready = learners.find(health.isCaughtUp);
  const leaver = removableVoter(voters, wanted, health) ??
    voters.find((voter) => ready !== undefined && replicaOf(voter) === replicaOf(ready));
  if (leaver !== undefined) return { voters: voters.filter((voter) => voter !== leaver), learners };
  if (ready === undefined) return undefined;
  return { voters: [...voters, ready], learners: learners.filter((name) => name !== ready) };
}

/** The voter of a former replica that the group can do without now, if any. */
function removableVoter(
  voters: readonly MemberName[],
  wanted: readonly WantedReplica[],
  { isLive, isCaughtUp, heardMs }: MemberHealth,
): MemberName | undefined {
  // Keep a former replica until a new replica has replaced it, because the group may need its vote and its log.
  if (voters.length <= wanted.length) return undefined;
  // Remove dead voters first, and then lagging ones, because they may be lost for good. Among equals, remove the voter
  // that has been silent for longest, which may have died unnoticed.
  const fitnessOf = (voter: MemberName): number => {
    if (isCaughtUp(voter)) return 2;
    return isLive(voter) ? 1 : 0;
  };
  const [leaver] = voters.filter((voter) => !wanted.some(({ id }) => id === replicaOf(voter)))
    .sort((a, b) => fitnessOf(a) - fitnessOf(b) || heardMs(a) - heardMs(b));
  // Wait until the other voters have a live majority. A removal takes effect before it is committed, so without that
  // majority the group could neither commit the removal nor undo it.
  const rest = { voters: voters.filter((voter) => voter !== leaver), learners: [] };
  return isMajority(rest, isLive) ? leaver : undefined;
}

/** The replicas whose voting member was lost together with its data directory. */
export function lostVoters({ voters }: Membership, wanted: readonly WantedReplica[]): ReplicaId[] {
  return wanted.flatMap(({ id, name }) => {
    const voter = voters.find((each) => replicaOf(each) === id);
    return voter === undefined || name === undefined || name === voter ? [] : [id];
  });
}

/** The replicas that the group should have, each with the latest member name of its current directory. */
export function wantedReplicas(
  ids: readonly ReplicaId[],
  { voters, learners }: Membership,
  directoryOf: (id: ReplicaId) => MemberName | undefined,
): WantedReplica[] {
  return ids.map((id) => {
    const directory = directoryOf(id);
    if (directory === undefined) return { id, name: undefined };
    const counts = [...voters, ...learners].map((name) => replacementCountOf(name, directory) ?? 0);
    return { id, name: memberName(directory, Math.max(0, ...counts)) };
  });
}
