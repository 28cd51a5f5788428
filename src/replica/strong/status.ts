/** The status of a strong keyspace's Raft group, as seen by one replica. @module */
import type { MemberName } from "../../consensus/messages.ts";
import type { ElectionCause } from "../../consensus/election_timer.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { GroupName } from "../../messages/heartbeat.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { GroupStatus, MemberNeed } from "../../protocol/status.ts";
import type { Command } from "../../messages/command.ts";
import { replicaOf } from "./member_names.ts";

/** An election that this replica has seen. */
export interface SeenElection {
  readonly atMs: number;
  readonly term: number;
  readonly leader: MemberName;
  /** The cause of the election, which only the leader knows. */
  readonly cause: ElectionCause | undefined;
}

/** The status of a replica that is not a member yet. */
export function outsideStatus(keyspace: string, waitsFor: readonly ReplicaId[]): GroupStatus {
  return {
    keyspace,
    role: "outside",
    voter: false,
    term: 0,
    commit: 0,
    applied: 0,
    last: 0,
    log: 0,
    members: [],
    waits_for: waitsFor,
  };
}

/** The status of a member. */
export function memberStatus(
  keyspace: string,
  raft: Raft<Command>,
  { identity: { self, isExcluded, name: [group, generation] }, applied, stamp, election, needOf, nowMs }: {
    readonly identity: { readonly self: MemberName; readonly isExcluded: boolean; readonly name: GroupName };
    readonly applied: number;
    readonly stamp: number | undefined;
    readonly election: SeenElection | undefined;
    readonly needOf: (name: MemberName) => MemberNeed | undefined;
    readonly nowMs: number;
  },
): GroupStatus {
  const { log, role, term, commit, leader } = raft;
  const { voters, learners } = log.membership;
  const { vote } = raft.election(nowMs);
  return {
    keyspace,
    group,
    role,
    voter: voters.includes(self) && !isExcluded,
    leader: leader && replicaOf(leader),
    term,
    vote: vote && replicaOf(vote),
    commit,
    applied,
    last: log.lastIndex,
    last_term: log.lastTerm,
    last_stamp: stamp,
    generation: generation || undefined,
    log: log.lastIndex - log.begin.index,
    members: [...voters, ...learners].map((name) => {
      const progress = raft.leading?.progressOf(name);
      return {
        id: replicaOf(name),
        learner: learners.includes(name) || undefined,
        match: progress?.match,
        heard_ms_ago: progress && Math.round(nowMs - progress.heardMs),
        needs: progress && needOf(name),
      };
    }),
    elected: election && {
      leader: replicaOf(election.leader),
      term: election.term,
      ms_ago: Math.round(nowMs - election.atMs),
      cause: election.cause,
    },
  };
}
