/** The options of one member of a group. @module */
import type { Random } from "../base/random.ts";
import type { BatchLimits } from "./effect.ts";
import type { LeaseOptions } from "./lease.ts";
import type { MemberName } from "./messages.ts";
import type { RaftLog } from "./raft_log.ts";
import type { HardState } from "./saves.ts";

/** Observes every member of a simulated group, and checks the invariants between them. */
export interface RaftObserver<C> {
  onLeader(name: MemberName, term: number, log: RaftLog<C>): void;
  /** All entries up to `index` are committed, according to this member in `term`. */
  onCommit(name: MemberName, term: number, index: number, log: RaftLog<C>): void;
  /** This member found a contradiction in a message from `from`, or in the state of `from`. */
  onContradiction(name: MemberName, from: MemberName, sentence: string): void;
  /** This member lacks an entry that it has acknowledged to `leader`. */
  onEntryLost(name: MemberName, leader: MemberName, index: number): void;
}

/** The options of one member. */
export interface RaftOptions<C> {
  readonly self: MemberName;
  /** The stored term and vote; term 0 for a new member. */
  readonly state: HardState;
  readonly log: RaftLog<C>;
  /** The commit index, if known. Default: the last compacted entry. */
  readonly commit?: number;
  /** The source of randomness for election timeouts. */
  readonly random: Random;
  /** A member waits one to two times this long for a leader. `campaignSoon` shortens the wait. */
  readonly electionTimeoutMs: number;
  readonly batch: BatchLimits<C>;
  /** Whether the failure detector considers a member dead. A wrong answer only delays the messages to that member. */
  readonly isDown?: (name: MemberName) => boolean;
  /** Whether a member may ignore entries because its disk or memory is full. A wrong answer costs a few heartbeats. */
  readonly mayLackRoom?: (name: MemberName) => boolean;
  /** Whether this member serves watches. A wrong answer only delays the watches, or costs extra messages. */
  readonly isWatched?: () => boolean;
  readonly lease: LeaseOptions;
  readonly observer?: RaftObserver<C>;
}

/** The role of a member. A pre-candidate asks for pre-votes before raising its term. */
export type Role = "follower" | "pre_candidate" | "candidate" | "leader";
