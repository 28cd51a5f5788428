/**
 * A member's part in `--restore`: it reports its copy, and keeps a copy that comes too late. `restored_copies.ts` has
 * the rules by which copies are compared.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { GroupName } from "../../messages/heartbeat.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { acceptLoss, rebuild, type Remedy, startWith } from "../../protocol/remedy.ts";
import type { Command } from "../../messages/command.ts";
import { directoryOf, type GroupOptions } from "./options.ts";
import { exceedsBases, isOnlyLonger, type Ranked, type Reported, RestoredCopies } from "./restored_copies.ts";
import type { Member } from "./member.ts";
import type { Problem } from "./states.ts";

export class Restore {
  readonly #member: Member;
  readonly #options: GroupOptions;
  #reported: RestoredCopies | undefined;

  constructor(member: Member, options: GroupOptions) {
    this.#member = member;
    this.#options = options;
  }

  begin(): void {
    const earliestMs = this.#member.nowMs + 2 * this.#options.core.config.settings.redialCapMs;
    this.#member.enter("comparing");
    this.#reported = new RestoredCopies(() => this.#awaitedCopies, earliestMs);
  }

  onCopy(from: ReplicaId, copy: Reported): void {
    if (this.#member.state === "comparing") this.#reported!.onCopy(from, copy);
  }

  /** Reports the local copy, and returns whether the group is to go on from it. Requires: the state is `comparing`. */
  compare({ log }: Raft<Command>): boolean {
    const { selfId } = this.#options.core;
    const { rank, nowMs, identity: { name: [group] } } = this.#member;
    const reported = this.#reported!;
    reported.onCopy(selfId, { ...rank, group });
    if (reported.takeReport(nowMs)) this.#report(rank);
    // Members that were added after this copy was made need time to dial it.
    if (nowMs < reported.earliestMs) return false;
    // A later configuration may name more replicas to wait for.
    if (!this.#options.directory.isInformed) return false;
    // Only one copy goes on, and only if nothing is lost by that.
    if (reported.best !== selfId || reported.objection(log) !== undefined) return false;
    mark("group: the most recent of the restored copies continues");
    return true;
  }

  /**
   * Whether this copy may be deleted in favour of a group that has gone on without it. If not, the member is excluded,
   * so that late copies form no second group.
   */
  yieldTo([group, generation, bases]: GroupName): boolean {
    const member = this.#member;
    const { raft, identity } = member;
    if (raft === undefined || generation <= identity.generation) return true;
    // The bases of another group say nothing about this log. A log that ends in term 0 has no write.
    const isNeeded = group === identity.name[0]
      ? exceedsBases(member.rank, bases)
      : bases !== undefined && member.rank.term > 0;
    if (!isNeeded) return true;
    mark("group: a copy that was late for a restore is kept");
    identity.onMissedRestore({ group, generation, bases });
    if (member.state === "comparing") member.enter("joined");
    if (!identity.isExcluded) member.exclude();
    return false;
  }

  /** What keeps an excluded member from getting its vote back; undefined if that is under way. */
  problem(raft: Raft<Command>): Problem | undefined {
    const { keyspace: { name }, identity, state, others } = this.#member;
    const { selfId } = this.#options.core;
    if (identity.missedRestore !== undefined) return this.#lateness(raft);
    const restore = (ids: readonly ReplicaId[]): Remedy | undefined =>
      raft.leader === undefined
        ? startWith(ids, "--restore", `${name} goes on from its most recent copy`)
        : undefined;
    if (state !== "comparing") {
      const reason =
        `${selfId} has no vote in ${name}, because its copy is older or wrong; a majority of the others replaces it. ` +
        "If there is none, start all replicas once with --restore";
      return { reason, remedy: restore([selfId, ...others].sort()) };
    }
    const { missing, best } = this.#reported!;
    if (missing.length > 0) {
      return {
        reason: `${name} goes on when ${missing.join(" ")} too has been started with --restore`,
        remedy: restore(missing),
      };
    }
    return best === selfId ? this.#contradiction(raft) : undefined;
  }

  #contradiction({ log }: Raft<Command>): Problem | undefined {
    const { name } = this.#member.keyspace;
    const { selfId } = this.#options.core;
    const objection = this.#reported!.objection(log);
    const reason =
      `the restored copies of ${name} contradict each other: that of ${selfId} is the most recent, but ${objection}. ` +
      `Start the replica whose copy you want to keep once with --accept-loss ${name}`;
    return objection === undefined ? undefined : { reason, remedy: acceptLoss(selfId, name) };
  }

  #lateness({ log, commit }: Raft<Command>): Problem {
    const { keyspace: { name }, identity, rank } = this.#member;
    const { selfId } = this.#options.core;
    const { group, bases } = identity.missedRestore!;
    if (group !== identity.name[0]) {
      // Only `status` sees which of the two groups was written last, so the remedy comes from there.
      const reason = `${name} was restored without the copy of ${selfId}, which belongs to another group. ` +
        `Start ${selfId} once with --accept-loss ${name} to keep only its copy, or with --rebuild to give its copy up`;
      return { reason, remedy: undefined };
    }
    if (isOnlyLonger({ ...rank, commit }, bases)) {
      const reason = `${name} was restored without the copy of ${selfId}, whose log is longer but older. ` +
        `Start ${selfId} once with --rebuild to give its copy up`;
      return { reason, remedy: rebuild(selfId) };
    }
    const reason =
      `${name} was restored without the copy of ${selfId}, which has later entries, up to ${log.lastIndex}. ` +
      `Start ${selfId} once with --accept-loss ${name} to go on from its copy and lose the writes since the restore, ` +
      "or with --rebuild to give its copy up";
    return { reason, remedy: acceptLoss(selfId, name) };
  }

  #report({ generation: _, ...copy }: Ranked): void {
    const others = this.#awaitedCopies.filter((id) => id !== this.#options.core.selfId);
    const names = others.flatMap((id) => directoryOf(this.#options, id) ?? []);
    this.#member.send(names, { kind: "restored", ...copy });
    // A replica without a copy sends no report, but answers this.
    this.#member.send(names, { kind: "found" });
  }

  /** Any member may have a later configuration, which names other replicas. A former replica may have the latest copy. */
  get #awaitedCopies(): ReplicaId[] {
    const { selfId, peers } = this.#options.core;
    const more = peers.ids().filter((id) =>
      !peers.isAlive(id) || this.#options.mayKeep(id, this.#member.keyspace.name)
    );
    return [...new Set([selfId, ...this.#member.others, ...more])];
  }
}
