/**
 * Refuses changes that would lose data or lock clients out. The replica that proposes a change asks here, whether a
 * command, a request or an edited file wants it. The command line asks too, to say so before it asks for a confirmation.
 * @module
 */
import { advised } from "../base/problem.ts";
import { type ClusterTable, configOf, droppedPlace, memberTables, votersOf } from "../config/agreed.ts";
import {
  type ClusterConfig,
  SEGMENT_BYTES_MIN,
  segmentBytesFor,
  type Settings,
  TLS_MODES,
} from "../config/cluster.ts";
import type { ConfigurationReport } from "../messages/heartbeat.ts";
import type { Agreed } from "../protocol/agreed.ts";
import type { Failure } from "../protocol/failure.ts";
import { PREFER_TLS, startWith } from "../protocol/remedy.ts";
import { keyspacesOf } from "./keyspace.ts";

export type Objection = Pick<Failure, "message" | "advice" | "remedy">;

/** What the guards know of a member, from its status or its heartbeats. */
export interface MemberFacts {
  readonly id: string;
  /** The size of its largest entry. */
  readonly entryBytes: number;
  /** Why it has no certificate. */
  readonly tlsProblem: string | undefined;
  /** Whether it may run a release before 0.6.0. */
  readonly mayBeOld: boolean;
  readonly isDown?: boolean;
}

type ReportedFacts = Pick<ConfigurationReport, "entry_bytes" | "no_tls">;

/** Only what could stop a change, so that heartbeats stay small. */
export function reportedFacts(
  { entryBytes, tlsProblem }: MemberFacts,
  { secret }: ClusterConfig,
): ReportedFacts {
  return {
    ...(segmentBytesFor(entryBytes) > SEGMENT_BYTES_MIN && { entry_bytes: entryBytes }),
    // In a cluster without a secret, the proposer has no certificate either.
    ...(tlsProblem !== undefined && secret !== undefined && { no_tls: true }),
  };
}

/** As with statuses, a peer that is down does not keep TLS off. Its entries still count. */
export function factsIn(
  id: string,
  { entry_bytes = 0, no_tls }: ReportedFacts,
  { isUp, mayBeOld }: { readonly isUp: boolean; readonly mayBeOld: boolean },
): MemberFacts {
  const problem = "it has no usable certificate; quartet client status --json shows why";
  return {
    id,
    entryBytes: entry_bytes,
    tlsProblem: isUp && no_tls ? problem : undefined,
    mayBeOld,
    isDown: !isUp,
  };
}

/** Why `next` must not follow `present`; undefined if it may. */
export function changeProblem(
  present: Agreed,
  next: Agreed,
  members: readonly MemberFacts[],
): Objection | undefined {
  const problem = joinersProblem(present, next) ?? goneProblem(present, next) ??
    ringProblem(present, next, members);
  const [before, after] = [configOf({ content: present.content }), configOf({ content: next.content })];
  if (problem !== undefined || !before.ok || !after.ok) return problem;
  return leaseProblem(before.value, after.value, members, next) ??
    segmentProblem(before.value.settings, after.value.settings, members) ??
    tlsProblem(before.value.settings, after.value.settings, members);
}

/** A forced change may undo others, so it is only for a lost majority. `voting` are the replicas that can vote now. */
export function forceProblem(present: Agreed, voting: readonly string[]): Objection | undefined {
  const voters = votersOf(present);
  if (2 * voters.filter((id) => voting.includes(id)).length <= voters.length) return undefined;
  return { message: `nothing has changed: most of ${voters.join(" ")} answer, so leave out --force` };
}

/** The members that stay, and are not known to run 0.6.0 or later. */
function oldMembers(members: readonly MemberFacts[], next: Agreed): string[] {
  return members.filter(({ id, mayBeOld }) => mayBeOld && !next.gone?.includes(id)).map((
    { id },
  ) => id);
}

export const LEASE_ADVICE = "upgrade and start all replicas first, or leave leader_lease out for now";

/** Releases before 0.6.0 cannot start with `leader_lease`. */
function leaseProblem(
  before: ClusterConfig,
  after: ClusterConfig,
  members: readonly MemberFacts[],
  next: Agreed,
): Objection | undefined {
  const leased = [...after.keyspaces.values()].filter(({ leaderLease }) => leaderLease);
  const isNew = leased.some(({ name }) => !before.keyspaces.get(name)?.leaderLease);
  // Before the first change, the key may come from the file of a new directory. Members that are down must not block
  // a cluster that has always had it.
  const suspects = members.filter(({ isDown }) => isNew || !isDown);
  const old = leased.length > 0 ? oldMembers(suspects, next) : [];
  if (old.length === 0) return undefined;
  return advised(
    `nothing has changed: ${
      old.join(" ")
    } may run a release before 0.6.0, which cannot start with leader_lease`,
    LEASE_ADVICE,
  );
}

/** Releases before 0.6.0 no longer find byte keys whose cells have changed, and so lose them in a move (HAZARD H36). */
function ringProblem(present: Agreed, next: Agreed, members: readonly MemberFacts[]): Objection | undefined {
  const old = oldMembers(members, next);
  const name = old.length > 0 ? keyspaceWithOtherCells(present, next) : undefined;
  if (name === undefined) return undefined;
  // A replica that has restarted does not know the release of a member that has been down since.
  if (members.every(({ id, isDown }) => isDown || !old.includes(id))) {
    const down = old.join(" ");
    return advised(
      `nothing has changed: ${down} must be up for this change of keyspace ${name}, ` +
        "which is safe only once every member is known to run 0.6.0 or later",
      `start ${down} first`,
    );
  }
  return advised(
    `nothing has changed: keyspace ${name} could lose keys, because ${
      old.join(" ")
    } may run a release before 0.6.0, ` +
      'which misplaces byte keys that get on or off partitioner = "consistent-hash"',
    "upgrade and start all replicas first",
  );
}

/** A keyspace with byte keys that the change puts on the ring or takes off it. A dropped keyspace is off the ring. */
function keyspaceWithOtherCells(present: Agreed, next: Agreed): string | undefined {
  const keyspacesIn = (content: ClusterTable): ClusterConfig["keyspaces"] => {
    const config = configOf({ content });
    return config.ok ? config.value.keyspaces : new Map();
  };
  const isRing = (placed: { readonly partitioner: string } | undefined): boolean =>
    placed?.partitioner === "consistent-hash";
  // A move that is under way may go on, or be cancelled.
  const known = [present.content, ...present.step === "copy" ? [present.former!] : []].map(keyspacesIn);
  return [...keyspacesIn(next.content).values()].find((keyspace) => {
    const { name, keys, mode } = keyspace;
    if (keys !== "byte" || mode !== "eventual") return false;
    const before = known.flatMap((keyspaces) => keyspaces.get(name) ?? []);
    if (before.length > 0) return before.every((each) => isRing(each) !== isRing(keyspace));
    const dropped = droppedPlace(present, name);
    return dropped !== undefined && (isRing(dropped) || isRing(keyspace));
  })?.name;
}

/** Every replica needs room for the largest entry of any replica, because a move may give it that key. */
function segmentProblem(
  before: Settings,
  { segmentBytes }: Settings,
  members: readonly MemberFacts[],
): Objection | undefined {
  const [largest] = members.toSorted((a, b) => b.entryBytes - a.entryBytes);
  if (largest === undefined) return undefined;
  const needed = Math.min(segmentBytesFor(largest.entryBytes), before.segmentBytes);
  if (segmentBytes >= needed) return undefined;
  return advised(
    `nothing has changed: segment_bytes = ${segmentBytes} is too small for an entry of ` +
      `${largest.entryBytes} bytes that ${largest.id} stores`,
    `use at least ${needed}`,
  );
}

function tlsProblem(
  before: Settings,
  after: Settings,
  members: readonly MemberFacts[],
): Objection | undefined {
  if (before.tls === "required" && after.tls === "off") {
    return {
      ...advised(
        'nothing has changed: with tls = "off", tokens and cluster files that require TLS cannot connect',
        "if you want that, set it to preferred first",
      ),
      remedy: PREFER_TLS,
    };
  }
  if (TLS_MODES.indexOf(after.tls) <= TLS_MODES.indexOf(before.tls)) return undefined;
  const unable = members.find((member) => member.tlsProblem !== undefined);
  return unable && { message: `nothing has changed: ${unable.id}: ${unable.tlsProblem}` };
}

/** More new members would be enough to confirm each other as the founders of a cluster. */
function joinersProblem({ content, former, step }: Agreed, next: Agreed): Objection | undefined {
  const members = memberTables(step === "copy" ? former! : content).map(({ id }) => id);
  const count = memberTables(next.content).filter(({ id }) => !members.includes(id)).length;
  if (count <= members.length + 1) return undefined;
  return {
    message: `${count} new replicas are too many for a cluster of ${members.length}; add at most ${
      members.length + 1
    }`,
  };
}

/** Members are declared gone one after the other too, so all of this move count. */
function goneProblem(present: Agreed, { gone = [], content }: Agreed): Objection | undefined {
  const config = configOf(present);
  if (!config.ok || gone.every((id) => present.gone?.includes(id))) return undefined;
  for (const keyspace of keyspacesOf(config.value).values()) {
    const { name } = keyspace;
    const bare = keyspace.replicasAfter(undefined).find((replicas) =>
      replicas.every((id) => gone.includes(id))
    );
    if (bare === undefined || !Object.hasOwn(content.keyspace as object, name)) continue;
    const last = bare.find((id) => !present.gone?.includes(id)) ?? bare[0]!;
    return {
      message: `keyspace ${name} has keys with copies only on ${
        bare.join(", ")
      }; first start a replica that has them, or if they are lost, an empty one as ${last}`,
      remedy: {
        ...startWith([last], "", `starts ${last}, if need be empty`),
        loses: `the keys of ${name} that only ${bare.join(" ")} had`,
      },
    };
  }
  return undefined;
}
