/** Changes the members of a group one step at a time, until the members match the configuration. @module */
import type { MemberName, Membership } from "../../consensus/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";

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
  // A former replica stays until a new replica has replaced it. Why: the group may need its vote and its log.
  // One that lags leaves first, because it may be lost, and the rest would then have no majority.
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

/**
 * The number of hexadecimal digits after the epoch in a member name. The digits count how many times the
 * replica has rejoined with the same data directory; the first name has no such digits. Why: a member that
 * lost acknowledged entries must not vote under its old name again, but the rest of the directory is intact
 * (HAZARD H17).
 */
const REPLACEMENT_DIGITS = 4;

/** The member name of a replica that has rejoined so many times with the same data directory. */
export function memberName(directory: MemberName, replacementCount: number): MemberName {
  return replacementCount === 0
    ? directory
    : directory + replacementCount.toString(16).padStart(REPLACEMENT_DIGITS, "0");
}

/**
 * The number of rejoins that a member name encodes; undefined if the name belongs to a different data
 * directory.
 */
export function replacementCountOf(name: MemberName, directory: MemberName): number | undefined {
  if (name === directory) return 0;
  const isOther = !name.startsWith(directory) || name.length !== directory.length + REPLACEMENT_DIGITS;
  return isOther ? undefined : parseInt(name.slice(directory.length), 16);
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

/** The replica id in a member name. */
export function replicaOf(name: MemberName): ReplicaId {
  return name.slice(0, name.lastIndexOf("."));
}

/**
 * Checks that members keep up: by the end of each interval, a member must reach the index that was committed
 * when the interval began.
 */
export class CatchUpCheck {
  readonly #intervalMs: number;
  #atMs = -Infinity;
  #index = 0;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Starts a new interval when the current one is over. True if the leader's own disk did not keep up. */
  tick(nowMs: number, { commit, saved }: { readonly commit: number; readonly saved: number }): boolean {
    if (nowMs - this.#atMs < this.#intervalMs) return false;
    const isLate = saved < this.#index;
    this.#atMs = nowMs;
    this.#index = commit;
    return isLate;
  }

  /** Whether a log with this last index has caught up. Requires: `tick` was called. */
  isCaughtUp(index: number): boolean {
    return index >= this.#index;
  }
}

/**
 * Splits the replicas into those that have an entry on disk (their members are in `holders`) and all others.
 */
export function holdersAmong(
  replicas: readonly ReplicaId[],
  holders: readonly MemberName[],
): { readonly acked: readonly ReplicaId[]; readonly owed: readonly ReplicaId[] } {
  const ids = holders.map(replicaOf);
  return {
    acked: replicas.filter((id) => ids.includes(id)),
    owed: replicas.filter((id) => !ids.includes(id)),
  };
}
