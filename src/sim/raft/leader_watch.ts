/**
 * Checks a leader during one term against the answers that it has received and against the disks of all members: what
 * it counts as matched, what it commits and sends, and when it answers a read.
 * @module
 */
import type { Append, Appended, LeaseGrant, MemberName } from "../../consensus/messages.ts";
import type { Command } from "../../messages/command.ts";
import type { GroupBody, SnapshotPart } from "../../messages/group.ts";
import { fromSnapshot } from "../../replica/strong/state/stored_values.ts";
import { isReported } from "./log_watch.ts";
import { holdsForMost, type Received, type Watched } from "./watched.ts";

/** The share of a grant that a leader may rely on. Not imported, so that a change of `LEASE_SHARE` is noticed. */
const RELIED_SHARE = 0.9;

/** What one member has told the leader in this term. */
interface Answers {
  match: number;
  round: number;
  grant: LeaseGrant | undefined;
  /** The leader's `match` for the member at the last check. */
  checked: number;
}

interface Read {
  /** The latest round that had been sent when the read arrived. */
  readonly sentRound: number;
  isConfirmed: boolean;
}

export class LeaderWatch {
  readonly term: number;
  readonly #watched: Watched;
  readonly #answers = new Map<MemberName, Answers>();
  #commit: number;
  #lastIndex: number;
  #sentRound = 0;
  #hasSentTimeoutNow = false;
  #unconfirmed: Read[] = [];
  /** When the leader had last heard from the sender of the message that it is handling. */
  #heardMs: number | undefined;

  constructor(watched: Watched, commit: number) {
    this.#watched = watched;
    this.term = watched.raft.term;
    this.#commit = commit;
    this.#lastIndex = watched.raft.log.lastIndex;
  }

  onReceive({ from }: Received): void {
    this.#heardMs = this.#watched.raft.leading?.progressOf(from)?.heardMs;
  }

  onHandled(received: Received | undefined): void {
    const { raft: { log, commit } } = this.#watched;
    const body = received?.body;
    if (body?.kind === "appended") this.#onAnswer(received!.from, body);
    for (const name of log.membership.voters) this.#checkMatch(name);
    for (const name of log.membership.learners) this.#checkMatch(name);
    if (commit > this.#commit && !isReported(body, { index: commit, term: log.termAt(commit) })) {
      this.#checkCommit(commit);
    }
    while (this.#lastIndex < log.lastIndex) this.#checkEntry(++this.#lastIndex);
    this.#commit = commit;
    if (this.#unconfirmed.length > 0) this.#confirmReads();
  }

  onSend(to: readonly MemberName[], body: GroupBody): void {
    if (body.kind === "timeout_now") this.#hasSentTimeoutNow = true;
    if (body.kind === "append") this.#checkAppend(to, body);
    if (body.kind === "snapshot") this.#checkSnapshot(to[0]!, body);
  }

  /** See `MemberObserver.onRead`. */
  onRead(): (proof: "lease" | "round") => void {
    const { member: { applied }, group, mayBeForked, report } = this.#watched;
    const { commit } = group;
    const read = { sentRound: this.#sentRound, isConfirmed: false };
    this.#unconfirmed.push(read);
    return (proof) => {
      const detail = `term ${this.term}, applied up to entry ${applied.index}`;
      if (applied.index < commit && !mayBeForked()) {
        report("a read misses an entry that was committed when it arrived", `entry ${commit}, ${detail}`);
      }
      if (applied.record.term < this.term) {
        report("a read is answered before the term's first commit", detail);
      }
      if (proof === "round" && !read.isConfirmed) {
        report("a read is answered before a majority has confirmed a later round", detail);
      }
      if (proof !== "lease") return;
      this.#unconfirmed = this.#unconfirmed.filter((other) => other !== read);
      if (!this.#hasLease()) report("a read relies on a lease that no majority has granted", detail);
      if (this.#hasSentTimeoutNow) report("a read relies on a lease after a transfer has begun", detail);
    };
  }

  #answersOf(name: MemberName): Answers {
    return this.#answers.getOrInsertComputed(
      name,
      () => ({ match: 0, round: 0, grant: undefined, checked: 0 }),
    );
  }

  #onAnswer(from: MemberName, { term, match, round, promise: grant }: Appended): void {
    const { raft, report } = this.#watched;
    if (term !== this.term) {
      const isHeard = raft.leading?.progressOf(from)?.heardMs !== this.#heardMs;
      if (isHeard) report("a leader counts an answer of another term", `term ${term} in term ${this.term}`);
      return;
    }
    const answers = this.#answersOf(from);
    answers.match = Math.max(answers.match, match);
    answers.round = Math.max(answers.round, round);
    if (grant && grant.sent.monotonic_ms >= (answers.grant?.sent.monotonic_ms ?? 0)) answers.grant = grant;
  }

  #checkMatch(name: MemberName): void {
    const { raft, diskOf, report } = this.#watched;
    const match = raft.leading?.progressOf(name)?.match ?? 0;
    const answers = this.#answersOf(name);
    if (match === answers.checked) return;
    answers.checked = match;
    const detail = `entry ${match} on ${name}, term ${this.term}`;
    if (match > answers.match) {
      report("an entry counts as matched without an acknowledgement of this term", detail);
    }
    if (!diskOf(name).hasHad(match, raft.log.termAt(match))) {
      report("an entry counts as matched, but has not been on that disk", detail);
    }
  }

  #checkCommit(index: number): void {
    const { self, raft: { log }, diskOf, report } = this.#watched;
    const term = log.termAt(index);
    const detail = `entry ${index} of term ${term}, in term ${this.term}`;
    if (term !== this.term) report("an entry of an earlier term is committed by counting", detail);
    if (!holdsForMost(log.membership, (voter) => diskOf(voter).hasHad(index, term))) {
      report("an entry is committed that is not on the disks of a majority", detail);
    }
    if (!holdsForMost(log.membership, (voter) => voter === self || this.#answersOf(voter).match >= index)) {
      report("an entry is committed that no majority has acknowledged", detail);
    }
  }

  #checkEntry(index: number): void {
    const { raft: { log }, report } = this.#watched;
    const { term, command, membership } = log.entryAt(index);
    const detail = `entry ${index}, term ${this.term}`;
    if (term !== this.term) report("a leader adds an entry of another term", detail);
    if (command !== undefined && "stamp" in command && command.stamp <= this.#stampBefore(index)) {
      report("a write's stamp is not above all earlier stamps in the log", detail);
    }
    if (membership === undefined) return;
    const { voters } = log.membershipAt(index - 1);
    const added = membership.voters.filter((id) => !voters.includes(id));
    const removed = voters.filter((id) => !membership.voters.includes(id));
    if (added.length + removed.length > 1) {
      report("a change of the members adds or removes several voters", detail);
    }
    if (log.termAt(this.#commit) !== this.term) {
      report("the members change before the term's first commit", detail);
    }
    if (log.membershipAt(this.#commit) !== log.membershipAt(index - 1)) {
      report("the members change before their last change is committed", detail);
    }
  }

  #stampBefore(index: number): number {
    const { raft: { log }, member: { applied } } = this.#watched;
    for (let at = index - 1; at > applied.index; at--) {
      const { command } = log.entryAt(at);
      if (command !== undefined && "stamp" in command) return command.stamp;
    }
    return applied.stamp;
  }

  #checkAppend(to: readonly MemberName[], append: Append<Command>): void {
    const { raft: { log, commit }, report } = this.#watched;
    const { term, previous_index: previous, previous_term: previousTerm, entries } = append;
    this.#sentRound = Math.max(this.#sentRound, append.round);
    const detail = `after entry ${previous}, term ${term}`;
    const isOwn = (index: number, entryTerm: number): boolean =>
      index < log.begin.index || log.termAt(index) === entryTerm;
    const isCopy = isOwn(previous, previousTerm) &&
      entries.every((each, at) => isOwn(previous + 1 + at, each.term));
    if (!isCopy || term !== this.term || append.commit > commit) {
      report("an append differs from the leader's log, term or commit index", detail);
    }
    const isDue = (name: MemberName): boolean => {
      if (log.membership.voters.includes(name)) return true;
      const { voters, learners } = log.membershipAt(commit);
      return voters.includes(name) || learners.includes(name);
    };
    if (!to.every(isDue)) report("a learner gets the log before its addition is committed", detail);
  }

  #checkSnapshot(to: MemberName, { applied, values }: SnapshotPart): void {
    const answers = this.#answersOf(to);
    // Count the snapshot as acknowledged at once. `#checkMatch` makes sure that it has reached the member's disk.
    answers.match = Math.max(answers.match, applied.index);
    if (values.some((value) => fromSnapshot(value).stamp > applied.stamp)) {
      this.#watched.report("a snapshot has a value that a later entry has written", `entry ${applied.index}`);
    }
  }

  #confirmReads(): void {
    const { self, raft: { log } } = this.#watched;
    for (const read of this.#unconfirmed) {
      read.isConfirmed = holdsForMost(
        log.membership,
        (voter) => voter === self || this.#answersOf(voter).round > read.sentRound,
      );
    }
    this.#unconfirmed = this.#unconfirmed.filter(({ isConfirmed }) => !isConfirmed);
  }

  #hasLease(): boolean {
    const { self, raft: { log } } = this.#watched;
    const { monotonicMs, wallMs } = this.#watched.now();
    return holdsForMost(log.membership, (voter) => {
      if (voter === self) return true;
      const { grant } = this.#answersOf(voter);
      if (grant === undefined) return false;
      const passedMs = Math.max(monotonicMs - grant.sent.monotonic_ms, wallMs - grant.sent.wall_ms);
      return passedMs <= RELIED_SHARE * grant.ms;
    });
  }
}
