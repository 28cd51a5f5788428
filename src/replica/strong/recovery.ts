/**
 * A forced recovery: a group that has no majority goes on from one copy, in a new generation. An operator chooses the
 * copy with `--accept-loss`, or `restore.ts` does.
 * @module
 */
import type { Raft } from "../../consensus/raft.ts";
import type { Command } from "../../messages/command.ts";
import type { GroupMessage } from "../../messages/group.ts";
import type { GroupOptions } from "./options.ts";
import { withBase } from "./restored_copies.ts";
import type { MemberRecord } from "./state/raft_store.ts";
import type { Member } from "./member.ts";

export class Recovery {
  readonly #member: Member;
  readonly #options: GroupOptions;
  /** Whether an exclusion came during a write that the disk then refused. The stored write would have overruled it. */
  #overrulesExclusion = false;

  constructor(member: Member, options: GroupOptions) {
    this.#member = member;
    this.#options = options;
  }

  /** Chooses this copy unless a leader turns up. `hasListened` says that one would have done so by now. */
  listen({ hasListened }: { readonly hasListened: boolean }): void {
    const member = this.#member;
    if (member.raft!.leader !== undefined) {
      member.enter("joined");
      member.logger.onRecoveryNeedless();
    } else if (hasListened) this.choose();
  }

  choose(): void {
    if (this.#member.awaitsExclusion) return;
    this.#member.enter("chosen");
    this.#member.identity.onChosen();
  }

  /** Gives way to a recovery that began later than this one, which a full disk has delayed. */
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
    // An operator has chosen this copy, even if it has turned out to be old since.
    if (this.#options.acceptsLoss || this.#overrulesExclusion) member.identity.onChosen();
    const { log } = raft;
    const record = this.#nextRecord(raft);
    const alone = { term: log.lastTerm, membership: { voters: [member.identity.self], learners: [] } };
    member.enter("recovering");
    member.store.saveLog({ member: record, log, first: log.lastIndex + 1, entries: [alone] }, (isStored) => {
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
    // Bases protect late copies that have more entries. With --accept-loss an operator has given these up.
    const bases = this.#options.acceptsLoss ? undefined : withBase(rank, identity.bases);
    return { ...identity.record(state, generation), bases };
  }
}
