/** Changes the members of a group one step at a time, until the members match the configuration. @module */
import type { MemberName, Membership } from "../../consensus/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { memberName, replacementCountOf, replicaOf } from "./member_names.ts";

/** A replica that the group should have, and its current member name, if known. */
export interface WantedReplica {
  readonly id: ReplicaId;
  readonly name: MemberName | undefined;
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
  isCaughtUp: (name: MemberName) => boolean,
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
  const ready = learners.find(isCaughtUp);
  const isFormer = (voter: MemberName): boolean => !wanted.some(({ id }) => id === replicaOf(voter));
  // Keep a former replica until a new replica has replaced it, because the group may need its vote and its
  // log. Among former replicas, remove a lagging one first. It may be lost for good, and removing a healthy
  // voter instead could leave the group without a majority.
  const former = voters.filter(isFormer);
  const leaver = voters.length > wanted.length && (former.find((voter) => !isCaughtUp(voter)) ?? former[0]) ||
    voters.find((voter) => ready !== undefined && replicaOf(voter) === replicaOf(ready));
  if (leaver !== undefined) return { voters: voters.filter((voter) => voter !== leaver), learners };
  if (ready === undefined) return undefined;
  return { voters: [...voters, ready], learners: learners.filter((name) => name !== ready) };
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
