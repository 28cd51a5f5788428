/** Passes the events of one `Raft` to its checks. @module */
import type { MemberName } from "../../consensus/messages.ts";
import type { CommandResult } from "../../messages/command.ts";
import type { GroupBody } from "../../messages/group.ts";
import type { MemberObserver } from "../../replica/strong/observer.ts";
import { ElectionWatch } from "./election_watch.ts";
import { LeaderWatch } from "./leader_watch.ts";
import { LogWatch } from "./log_watch.ts";
import { ReplayWatch } from "./replay_watch.ts";
import { checkApplied, checkBegin } from "./stored_state.ts";
import type { Received, Watched } from "./watched.ts";

export class MemberWatch implements MemberObserver {
  readonly #watched: Watched;
  readonly #election: ElectionWatch;
  readonly #log: LogWatch;
  readonly #replay: ReplayWatch;
  #leader: LeaderWatch | undefined;
  #received: Received | undefined;
  #commit: number;

  constructor(watched: Watched) {
    this.#watched = watched;
    this.#election = new ElectionWatch(watched);
    this.#log = new LogWatch(watched);
    this.#replay = new ReplayWatch(watched);
    checkBegin(watched);
    this.#commit = watched.raft.commit;
  }

  onReceive(from: MemberName, body: GroupBody): void {
    this.#received = { from, body };
    this.#log.onReceive(this.#received);
    this.#leader?.onReceive(this.#received);
  }

  onHandled(): void {
    const { raft, group } = this.#watched;
    const received = this.#received;
    this.#received = undefined;
    if (this.#leader?.term !== raft.term) this.#leader = undefined;
    if (raft.role === "leader") this.#leader ??= new LeaderWatch(this.#watched, this.#commit);
    this.#election.onHandled(received);
    // A leader that commits its own removal steps down in the same event, and is still checked as a leader.
    this.#log.onHandled(received, { isLeader: this.#leader !== undefined });
    this.#leader?.onHandled(received);
    if (raft.role !== "leader") this.#leader = undefined;
    if (raft.commit > this.#commit) group.commit = Math.max(group.commit, raft.commit);
    this.#commit = raft.commit;
    this.#replay.onHandled();
  }

  onApplied(index: number, outcome: CommandResult | undefined): void {
    checkApplied(this.#watched, index);
    this.#replay.onApplied(index, outcome);
  }

  onSend(to: readonly MemberName[], body: GroupBody): void {
    // The disk may already have the record of the member that replaces this one.
    if (this.#watched.member.isReplacing) return;
    this.#election.onSend(to, body);
    if (body.kind === "appended") this.#log.onAnswer(body);
    this.#leader?.onSend(to, body);
  }

  onRead(): (proof: "lease" | "round") => void {
    const { raft, report } = this.#watched;
    return this.#leader?.onRead() ??
      (() => report("a member that does not lead answers a read", `term ${raft.term}`));
  }
}
