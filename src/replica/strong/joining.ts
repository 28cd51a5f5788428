/** How a replica becomes a member: from its store, by founding a group, or at the call of a group. @module */
import { mark } from "../../base/mark.ts";
import type { MemberName } from "../../consensus/messages.ts";
import { RaftLog } from "../../consensus/raft_log.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { keptElsewhere } from "../../protocol/only_copies.ts";
import { beginEmpty } from "../../protocol/remedy.ts";
import type { Doubt } from "../directory/lineage.ts";
import type { Command } from "../../messages/command.ts";
import type { FoundAnswer, GroupMessage } from "../../messages/group.ts";
import { firstMembership, Founding } from "./founding.ts";
import { replicaOf } from "./member_names.ts";
import { BEGIN, directoryOf, type GroupOptions, NEW_STATE, newGroupId } from "./options.ts";
import type { FoundGroup } from "./state/raft_store.ts";
import type { Member } from "./member.ts";
import type { Problem } from "./states.ts";

export class Joining {
  readonly #member: Member;
  readonly #options: GroupOptions;
  #founding = new Founding();

  constructor(member: Member, options: GroupOptions) {
    this.#member = member;
    this.#options = options;
  }

  /** The replicas that must still answer before a group can be founded. */
  get missing(): ReplicaId[] {
    return this.#founding.missing(this.#member.others);
  }

  /** Why only an operator can let this replica found a group. */
  get problem(): Problem | undefined {
    const { name } = this.#member.keyspace;
    const { selfId, peers } = this.#options.core;
    const losers = this.#losers;
    if (losers.length === 0 || this.missing.length > 0) return undefined;
    const keepers = peers.ids().filter((id) => this.#options.mayKeep(id, name));
    // Only `status` can compare their copies.
    if (keepers.length > 0) return { reason: keptElsewhere(name, keepers), remedy: undefined };
    const reason =
      `no replica has a copy of ${name}, and ${
        losers.join(" ")
      } lost the directories that may have had one: put ` +
      `these back, or start ${selfId} once with --accept-loss ${name} to begin again, empty`;
    return { reason, remedy: beginEmpty(selfId, name) };
  }

  /** Goes on as the member that the store has. */
  resume({ member, applied, first, previousTerm, entries }: FoundGroup): void {
    const { index, term, membership } = applied;
    // All entries in an incomplete snapshot are committed, so a candidate that lacks them must get no vote.
    if (this.#member.applied.isIncomplete) this.#member.store.dropLog();
    const log = this.#member.applied.isIncomplete
      ? new RaftLog<Command>({ index, term, membership })
      : new RaftLog({ index: first - 1, term: previousTerm, membership }, entries);
    // Entry 1 stays on disk if its record has later entries. It must not return, because a member without a log would
    // then get no snapshot, and replay the log over the values that it has left from an earlier membership.
    if (index > 0) log.compact(1);
    this.#member.begin(member, log, index);
  }

  /**
   * Founds the group if this replica is the first replica and all others have reported having no group.
   * `hasListened` says that a group that works would have reached this replica by now.
   */
  tick({ hasListened }: { readonly hasListened: boolean }): void {
    const { selfId, peers } = this.#options.core;
    const { identity, replicas, others, state, nowMs } = this.#member;
    const first = replicas.find((id) => id === selfId || peers.has(id));
    // Only its peers can tell a directory that it has lost a copy.
    if (selfId !== first || !this.#options.directory.lineage.hasListened) return;
    this.#founding.onFree(selfId, identity.self, this.#freeAnswer);
    if (state === "founding") return;
    const next = this.#founding.next(
      new Map(others.map((id) => [id, directoryOf(this.#options, id)])),
      nowMs,
    );
    if (next.kind === "ask") return this.#member.send(next.names, { kind: "found" });
    if (next.kind === "wait") return;
    // An earlier group may have committed writes, which only an operator can give up.
    const isLost = this.#losers.length > 0;
    if (isLost && !this.#options.acceptsLoss) return;
    // A former replica may still lead the group, and would replace a new one together with its writes.
    if (
      isLost && !hasListened &&
      peers.ids().some((id) => this.#options.mayKeep(id, this.#member.keyspace.name))
    ) return;
    // By its own file a newcomer may be the only replica of a keyspace that has long had a group.
    if (!this.#options.directory.isInformed) return;
    // Members that went back join as excluded ones, so they must not be needed for a majority.
    this.#found(isLost ? [] : next.names);
  }

  /** Answers a replica that wants to found a group. A member stays silent, which prevents a second group. */
  onFound(name: MemberName): void {
    if (this.#member.raft !== undefined || !this.#options.directory.lineage.hasListened) return;
    this.#member.send([name], this.#freeAnswer);
  }

  onFree(name: MemberName, answer: FoundAnswer): void {
    this.#founding.onFree(replicaOf(name), name, answer);
  }

  /** Joins the group of a leader or candidate that calls this directory by its first name. */
  join(message: GroupMessage): void {
    mark("group: a replica became a member");
    // The directory may have forgotten that it was a member under this name.
    const isDamaged = this.#doubt === "went back" || undefined;
    // A member that has left this group must not vote twice in a term. An excluded one does not vote, and needs a new
    // term, with which its exclusion is stored.
    const stored = this.#member.store.readMember();
    const isBack = stored?.group === message.group && !message.generation && !isDamaged;
    this.#member.begin(isBack ? stored : { ...message, ...NEW_STATE, isDamaged });
  }

  /** Leaves a group that has fallen silent before it sent an entry. If its founder is lost, a new group must form. */
  leave(): void {
    mark("group: a member without entries left a silent group");
    this.#founding = new Founding();
    this.#member.leave();
  }

  /**
   * Joins if a leader calls this directory by a later name. That leader remembers an exclusion from before this replica
   * deleted its copy, so the name may have been used.
   */
  joinIfRenamed(message: GroupMessage): void {
    const replacementCount = this.#member.identity.replacementCountIn(message) ?? 0;
    if (replacementCount > 0) {
      this.#member.begin({ ...message, ...NEW_STATE, life: replacementCount, isDamaged: true });
    }
  }

  /** Rejoins as a new member, because the group was recovered without this member or has excluded it. */
  rejoin({ group, generation = 0, bases }: GroupMessage, replacementCount: number): void {
    if (this.#member.awaitsExclusion) return;
    mark("group: a member starts again in a group that continued without it");
    const { identity } = this.#member;
    // If the member stays excluded, the leader gives it the next name.
    const staysExcluded = identity.isExcluded && !identity.isUnused(generation, replacementCount);
    this.#member.beginAgain({
      group,
      generation,
      bases,
      life: replacementCount,
      ...NEW_STATE,
      isDamaged: staysExcluded || undefined,
    });
  }

  #found(others: readonly MemberName[]): void {
    const member = this.#member;
    if (member.awaitsExclusion) return;
    const { self } = member.identity;
    const record = { group: newGroupId(this.#options), ...NEW_STATE };
    const entries = [{ term: 0, membership: firstMembership(self, others, member.replicas) }];
    const log = new RaftLog<Command>(BEGIN, entries);
    member.enter("founding");
    // The group is stored first: if this replica forgot it, its peers would wait forever.
    member.store.saveLog({ member: record, log, first: 1, entries }, (isStored) => {
      if (isStored) {
        mark("group: a group created");
        member.begin(record, log);
        member.act((raft) => raft.campaignSoon("founding"));
      } else if (member.state === "founding") member.enter("outside");
    });
  }

  /** During a move, the group may still have consisted of the former replicas. */
  get #losers(): readonly ReplicaId[] {
    const { replicas, keyspace: { formerReplicas } } = this.#member;
    const { selfId, peers } = this.#options.core;
    const gone = [...replicas, ...formerReplicas].filter((id) => id !== selfId && !peers.has(id));
    return [...new Set([replicas, formerReplicas].flatMap((ids) => this.#founding.losers(ids, gone)))];
  }

  /** Why this replica may have had a copy that it lacks now. */
  get #doubt(): Doubt | undefined {
    return this.#options.directory.lineage.doubtOf(this.#member.keyspace.name);
  }

  get #freeAnswer(): FoundAnswer {
    return { kind: "free", ...(this.#doubt !== undefined && { doubted: true }) };
  }
}
