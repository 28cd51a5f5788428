/**
 * A forced recovery: a group that has no majority goes on from one copy, in a new generation. An operator chooses the
 * copy with `--accept-loss`, or `restore.ts` does.
 * @module
 */
import type { Raft } from "../../consensus/raft.ts";
import type { Command } from "../../messages/command.ts";
import type { GroupMessage } from "../../messages/group.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { GroupOptions } from "./options.ts";
import { withBase } from "./restored_copies.ts";
import type { MemberRecord } from "./state/raft_store.ts";
import type { Member } from "./member.ts";

export class Recovery {
  readonly #member: Member;
  readonly #options: GroupOptions;
  /**
   * Whether this member was excluded (lost its vote) while its recovery was being written, and a full disk then
   * refused that write. A stored recovery would have cancelled the exclusion, because the group then continues from
   * this copy however old it is. So the next attempt cancels the exclusion too.
   */
  #overrulesExclusion = false;
  #comparedStamps: readonly Stamp[] = [];

  constructor(member: Member, options: GroupOptions) {
    this.#member = member;
    this.#options = options;
  }

  /** After `--accept-loss`: chooses this copy for a forced recovery, unless the group turns out to have a leader. */
  listen({ hasWaitedForLeader }: { readonly hasWaitedForLeader: boolean }): void {
    const member = this.#member;
    if (member.raft!.leader !== undefined) {
      member.enter("joined");
      member.logger.onRecoveryNeedless();
    } else if (hasWaitedForLeader) this.choose();
  }

  /** A restore passes the stamps of the last writes of the copies that it has compared with this one. */
  choose(comparedStamps: readonly Stamp[] = []): void {
    if (this.#member.awaitsExclusion) return;
    this.#comparedStamps = comparedStamps;
    this.#member.enter("chosen");
    this.#member.identity.onChosen();
  }

  /**
   * Abandons this recovery if a message shows that another replica has begun a later one. That can happen
   * while a full disk delays this recovery.
   */
  onMessage(message: GroupMessage): void {
    const member = this.#member;
    if (member.state === "chosen" && member.identity.isRecoveredLater(message)) member.enter("joined");
  }

  /** Makes this replica the only voter, if its state is complete. The other replicas rejoin as learners. */
  force(raft: Raft<Command>): void {
    const member = this.#member;
    if (member.applied.isIncomplete) {
      member.enter("joined");
      return member.logger.onRecoveryRefused();
    }
    if (member.awaitsExclusion) return;
    // The member may have been excluded (lost its vote) since its copy was chosen, because the copy has turned out
    // to be old. Give the vote back if an operator chose the copy, or if `#overrulesExclusion` is set.
    if (this.#options.acceptsLoss || this.#overrulesExclusion) member.identity.onChosen();
    const { log } = raft;
    const record = this.#nextRecord(raft);
    const alone = { term: log.lastTerm, membership: { voters: [member.identity.self], learners: [] } };
    member.enter("recovering");
    // Store the commit index again, because a restart ignores that of another generation.
    const committed = { ...member.committed!, generation: record.generation };
    const change = { member: record, committed, log, first: log.lastIndex + 1, entries: [alone] };
    member.store.saveLog(change, (isStored) => {
      member.enter(isStored ? "joined" : "chosen");
      this.#overrulesExclusion = !isStored && member.awaitsExclusion;
      this.#options.directory.lineage.onRecoveryEnded(member.keyspace.name, { isStored });
      if (!isStored) return;
      log.append(alone);
      member.begin(record, log, raft.commit);
      member.logger.onRecoveryForced();
      member.act((raft) => raft.campaignSoon("accepted_loss"));
    });
  }

  #nextRecord({ state }: Raft<Command>): MemberRecord {
    const { identity, rank } = this.#member;
    const { core: { queue }, seed } = this.#options;
    const generation = identity.generationAt(queue.now.wallMs, seed);
    // A restore records a *base*, which says whose writes the group has. Any other copy is kept when its replica
    // starts. With `--accept-loss` the operator has given up such copies, so all bases are dropped.
    const bases = this.#options.acceptsLoss
      ? undefined
      : withBase(rank, this.#comparedStamps, identity.bases);
    return { ...identity.record(state, generation), bases };
  }
}
