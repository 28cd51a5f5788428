/** Detects leader changes in a strong keyspace by comparing successive status replies. @module */
import { leaderOf, type MemberView } from "../../view/groups.ts";

/** A group without a leader is reported after this time. */
const LEADERLESS_MS = 1000;

/**
 * The answer of one replica, and the times of the request and the answer. All times are milliseconds on the
 * same clock.
 */
export interface GroupView extends MemberView {
  readonly askedMs: number;
  readonly answeredMs: number;
}

/** A new leader of a group, a new term of the same leader, or a time without a leader. */
export interface LeaderChange {
  /** The time of the change, estimated from the status replies. */
  readonly atMs: number;
  readonly term: number;
  /** The new leader; absent if there is none. */
  readonly leader?: string;
  /**
   * Estimated time without a leader before this change; absent for the first leader, or if there is no
   * leader.
   */
  readonly withoutMs?: number;
}

/** Tracks the leader of one Raft group. */
export class LeaderWatch {
  /** The last leader, its term, and the time when that leader was last seen. */
  #last: { readonly leader: string; readonly term: number; readonly seenMs: number } | undefined;
  #beginMs: number | undefined;
  #isLeaderlessReported = false;

  /** Processes one round of status replies, and returns the change to report, if any. */
  look(nowMs: number, views: readonly GroupView[]): LeaderChange | undefined {
    this.#beginMs ??= nowMs;
    const view = leaderOf(views);
    const last = this.#last;
    if (view === undefined || view.group.term < (last?.term ?? 0)) return this.#leaderless(nowMs, views);
    const { id, askedMs, answeredMs, group: { term, elected } } = view;
    this.#last = { leader: id, term, seenMs: askedMs };
    this.#isLeaderlessReported = false;
    if (last?.leader === id && last.term === term) return undefined;
    const sinceMs = elected?.term === term ? answeredMs - elected.ms_ago : answeredMs;
    if (last === undefined) return { atMs: sinceMs, term, leader: id };
    const atMs = Math.max(last.seenMs, sinceMs);
    return { atMs, term, leader: id, withoutMs: Math.round(atMs - last.seenMs) };
  }

  #leaderless(nowMs: number, views: readonly GroupView[]): LeaderChange | undefined {
    const sinceMs = this.#last?.seenMs ?? this.#beginMs!;
    if (this.#isLeaderlessReported || nowMs - sinceMs < LEADERLESS_MS) return undefined;
    this.#isLeaderlessReported = true;
    return { atMs: sinceMs, term: Math.max(this.#last?.term ?? 0, ...views.map(({ group }) => group.term)) };
  }
}
