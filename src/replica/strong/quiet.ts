/**
 * Decides whether a *beat* may replace the heartbeats of one group, both on the leader and on a follower. A beat is
 * one message that serves as the heartbeat of all idle groups that two replicas share. It lists each group by a
 * small number, the group's *slot*. A group is *quiet* while beats replace its heartbeats. `beats.ts` describes the
 * protocol.
 * @module
 */
import type { MemberName } from "../../consensus/messages.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Command } from "../../messages/command.ts";
import type { CopyMark, GroupBody, GroupMessage } from "../../messages/group.ts";
import type { MemberSpace } from "./member_space.ts";
import { replicaOf } from "./member_names.ts";
import type { AppliedState } from "./state/applied_state.ts";
import type { MemberState } from "./states.ts";

/** The parts of a `Member` that `Quiet` uses. */
interface Member {
  readonly raft: Raft<Command> | undefined;
  readonly state: MemberState;
  readonly applied: AppliedState;
  readonly space: MemberSpace;
  readonly nowMs: number;
  act(fn: (raft: Raft<Command>) => void): void;
}

/**
 * The state that a leader and a follower had in common when they agreed to replace this group's heartbeats with beats
 * (one combined heartbeat for all idle groups).
 */
interface Agreement extends CopyMark {
  readonly raft: Raft<Command>;
  readonly term: number;
  /** The other member. */
  readonly name: MemberName;
  /** The number by which the leader's beats (combined heartbeats) identify this group. */
  readonly slot: number;
}

export class Quiet {
  readonly slot: number;
  readonly #member: Member;
  /**
   * The agreements to use beats (combined heartbeats) instead of this group's own heartbeats, by peer. A leader has one
   * with each follower that has agreed, and a follower has one with its leader.
   */
  readonly #agreements = new Map<ReplicaId, Agreement>();

  constructor(member: Member, slot: number) {
    this.#member = member;
    this.slot = slot;
  }

  /**
   * The fields to add to an outgoing message, by which two members agree to use beats (combined heartbeats). An idle
   * leader offers its `slot`, the number by which its beats identify this group. A follower accepts the slot offered in
   * `answered`, the message that it is answering, by returning the slot with the hash of its state.
   */
  fieldsFor(
    body: GroupBody,
    answered: GroupMessage | undefined,
  ): Pick<GroupMessage, "slot" | "copy"> | undefined {
    if (body.kind === "append") return this.#member.raft!.leading?.isIdle ? { slot: this.slot } : undefined;
    if (body.kind !== "appended" || body.rejected !== undefined || answered?.slot === undefined) return;
    const copy = this.#settledCopy();
    if (copy === undefined || answered.from !== this.#member.raft!.leader) return;
    this.#agree(answered.from, answered.slot, copy);
    return { slot: answered.slot, copy };
  }

  /** Handles a follower's answer to an append. */
  onAppended({ from, slot, copy }: GroupMessage, term: number): void {
    const raft = this.#member.raft!;
    if (slot !== this.slot || term !== raft.term || raft.role !== "leader") return;
    const own = this.#settledCopy();
    // Replace the follower's heartbeats with beats (combined heartbeats) only if both states are equal. A follower
    // whose copy differs must keep getting ordinary heartbeats, because its answers carry the hashes that `CopyWatch`
    // compares.
    if (own !== undefined && own.index === copy?.index && own.hash === copy.hash) {
      this.#agree(from, slot, own);
    }
  }

  /**
   * Returns the followers whose next beat (the combined heartbeat of all idle groups) should list this group. The beat
   * counts as their heartbeat, so their next ordinary heartbeat is postponed by one interval.
   */
  beat(): ReplicaId[] {
    const { raft, nowMs } = this.#member;
    const ids: ReplicaId[] = [];
    if (raft?.leading === undefined || this.#agreements.size === 0) return ids;
    const own = this.#settledCopy();
    for (const [id, agreement] of this.#agreements) {
      if (!this.#holds(agreement, own)) this.#agreements.delete(id);
      else if (raft.leading.skipHeartbeat(agreement.name, nowMs)) ids.push(id);
    }
    return ids;
  }

  /**
   * Handles a beat (a combined heartbeat) that lists this group under the number `slot`, and counts it as a heartbeat
   * of the leader. Returns false, which refuses the beat, if this follower has not agreed to that slot, or if the
   * leader, the term or the state has changed since it agreed.
   */
  onBeat(from: ReplicaId, slot: number): boolean {
    const { raft, nowMs } = this.#member;
    const agreement = this.#agreements.get(from);
    if (agreement?.slot !== slot || agreement.name !== raft?.leader) return false;
    if (!this.#holds(agreement, this.#settledCopy())) return false;
    raft.onLeaderHeard(nowMs);
    return true;
  }

  /**
   * Handles a follower's answer to a beat (a combined heartbeat). The leader notes that it has heard from that
   * follower, and records `room`, the follower's free disk space for puts.
   */
  onAck(from: ReplicaId, room: number | undefined): void {
    const { raft, space, nowMs } = this.#member;
    const agreement = this.#agreements.get(from);
    if (agreement === undefined || raft?.leading === undefined || agreement.term !== raft.term) return;
    raft.leading.onHeard(agreement.name, nowMs);
    space.onReport(raft.term, { from: agreement.name, ...(room !== undefined && { room }) });
  }

  /** Makes this leader send a follower ordinary heartbeats again, the first one at once. */
  end(id: ReplicaId): void {
    const agreement = this.#agreements.get(id);
    if (agreement === undefined || this.#member.raft?.role !== "leader") return;
    this.#agreements.delete(id);
    this.#member.act((raft) => raft.leading!.hurryHeartbeat(agreement.name));
  }

  #agree(name: MemberName, slot: number, copy: CopyMark): void {
    const raft = this.#member.raft!;
    this.#agreements.set(replicaOf(name), { ...copy, raft, term: raft.term, name, slot });
  }

  #holds({ raft, term, index, hash }: Agreement, own: CopyMark | undefined): boolean {
    return raft === this.#member.raft && term === raft.term && index === own?.index && hash === own.hash;
  }

  /** The hash of the state; undefined unless this member is sound, and has stored and applied its whole log. */
  #settledCopy(): CopyMark | undefined {
    const { raft, state, applied } = this.#member;
    if (raft === undefined || state !== "joined" || !raft.isComplete) return undefined;
    const index = raft.log.lastIndex;
    const hash = applied.index === index && raft.savedIndex === index ? applied.hashAt(index) : undefined;
    return hash === undefined ? undefined : { index, hash };
  }
}
