/**
 * One strong keyspace on one replica: a member of the Raft group that orders the commands of clients.
 *
 * The first replica of the keyspace creates the group, after all others have reported having no group. A
 * member belongs to one data directory. A replica that returns with another directory is a new member, which
 * copies the state and then replaces the old member (HAZARD H17).
 * @module
 */
import { assert } from "../../base/assert.ts";
import { mark } from "../../base/mark.ts";
import { writeBytesMax } from "../../config/cluster.ts";
import type { RaftEffect } from "../../consensus/effect.ts";
import type { MemberName } from "../../consensus/messages.ts";
import type { Raft } from "../../consensus/raft.ts";
import { RaftLog } from "../../consensus/raft_log.ts";
import type { GroupName } from "../../messages/heartbeat.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { StoreWrite } from "../../ports.ts";
import { ENTRIES_BYTES_MAX } from "../../protocol/limits.ts";
import { acceptLoss, rebuild, type Remedy, startWith } from "../../protocol/remedy.ts";
import type { GroupStatus } from "../../protocol/status.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Doubt } from "../directory/lineage.ts";
import type { Command, Decision, Proposal } from "../../messages/command.ts";
import {
  type FoundAnswer,
  type GroupBody,
  type GroupMessage,
  signOfLife,
  type SnapshotPart,
} from "../../messages/group.ts";
import { CopyWatch } from "./copy_watch.ts";
import { firstMembership, Founding, replicasToAsk } from "./founding.ts";
import {
  CatchUpCheck,
  holdersAmong,
  lostVoters,
  nextMembership,
  replicaOf,
  type WantedReplica,
  wantedReplicas,
} from "./members.ts";
import { MemberSpace } from "./member_space.ts";
import { MemberIdentity } from "./identity.ts";
import { GroupLogger } from "./logger.ts";
import { BEGIN, directoryOf, type GroupOptions, NEW_STATE, newGroupId, raftOf } from "./options.ts";
import { GroupWaits, Proposals, type Waiting } from "./proposals.ts";
import { exceedsBases, isOnlyLonger, NO_COPY, type Ranked, Restoring, withBase } from "./restoring.ts";
import { hasDeletedLog } from "./state/deleted_log.ts";
import { StateMachine } from "./state/state_machine.ts";
import { AppliedState } from "./state/applied_state.ts";
import { bringsValues, commandChars, isTooLarge } from "./state/log_record.ts";
import { LogStamps, stamped, trustedWallMs } from "./state/log_stamps.ts";
import { type FoundGroup, GroupStore, hasCopy, type MemberRecord } from "./state/raft_store.ts";
import { SnapshotReceiver } from "./state/snapshot_receiver.ts";
import { SnapshotSender } from "./state/snapshots.ts";
import { memberStatus, outsideStatus } from "./status.ts";

/** A group that has a majority elects a leader within this many election timeouts. */
const LISTENED_ELECTIONS = 4;

/** One group on one replica. */
export class Group {
  /** Changes with the configuration, but keeps its name and kind. */
  keyspace: Keyspace;
  readonly #options: GroupOptions;
  readonly #core: GroupOptions["core"];
  readonly #store: GroupStore;
  readonly #applied: AppliedState;
  readonly #copies: CopyWatch;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  /** Undefined until this replica is a member. */
  #raft: Raft<Command> | undefined;
  readonly #identity: MemberIdentity;
  /** After a start with `--accept-loss`: when this copy goes on alone, unless the group shows by then that it works. */
  #consentMs: number | undefined;
  /** By this time a group that works has reached this replica. */
  #listenedMs = 0;
  #isRecoveryDue = false;
  readonly #founding = new Founding();
  /** Defined from a start with `--restore` until the group goes on. */
  #restoring: Restoring | undefined;
  /** Whether this process has told a leader that the present member is excluded. */
  #hasReported = false;
  #isReplacing = false;
  readonly #proposals = new Proposals();
  #stamps = new LogStamps();
  readonly #waits = new GroupWaits();
  readonly #catchUp: CatchUpCheck;
  readonly #logger: GroupLogger;
  readonly #space: MemberSpace;

  constructor(options: GroupOptions) {
    const { core, core: { config: { settings } }, keyspace, clock, history } = options;
    const batchBytesMax = writeBytesMax(settings);
    this.#options = options;
    this.#core = core;
    this.keyspace = keyspace;
    this.#identity = new MemberIdentity(keyspace.name, directoryOf(options, core.selfId)!, history);
    this.#catchUp = new CatchUpCheck(settings.electionTimeoutMs);
    this.#logger = new GroupLogger({ log: options.log, keyspace: keyspace.name, identity: this.#identity });
    this.#space = new MemberSpace(core);
    this.#store = new GroupStore(core, keyspace, batchBytesMax);
    this.#applied = new AppliedState({
      queue: core.queue,
      store: this.#store,
      newState: () => new StateMachine(keyspace, core.store, history),
      history,
      batchBytesMax,
      keptBytesMax: settings.segmentBytes,
      isCatchingUp: () => this.#sender.isCatchingUp(core.queue.now.monotonicMs),
      onStored: (keptFrom) => this.#compact(keptFrom),
      onStamp: (stamp) => clock.observe(stamp),
      onWrongHash: () => this.#copies.onWrongHash(),
    });
    this.#copies = new CopyWatch({
      group: options,
      identity: this.#identity,
      store: this.#store,
      applied: this.#applied,
      logger: this.#logger,
    });
    this.#receiver = new SnapshotReceiver({
      nowMs: () => core.queue.now.monotonicMs,
      send: (to, body) => this.#send([to], body),
      store: (part, done) => this.#install(part, done),
    });
    this.#sender = new SnapshotSender({
      bytesMax: Math.min(ENTRIES_BYTES_MAX, settings.valueBytesMax),
      send: (to, part) => this.#send([to], part),
      onEnd: (to, index, end) => this.#act((raft) => raft.leading?.onSnapshot(to, index, end)),
    });
  }

  get #self(): MemberName {
    return this.#identity.self;
  }

  get #replicas(): readonly ReplicaId[] {
    return this.keyspace.replicasOfCell(0);
  }

  /** The other members that may have a copy. */
  get #others(): readonly ReplicaId[] {
    return replicasToAsk(this.keyspace, this.#core.selfId).filter((id) => this.#core.peers.has(id));
  }

  /** Ends this member, because the keyspace was dropped or has moved away. */
  close(): void {
    this.#store.close();
    this.#copies.close();
    this.#sender.stop();
    this.#raft = undefined;
    this.#waits.abandonReads();
    this.#proposals.abandon();
  }

  invariants(): void {
    const raft = this.#raft;
    if (raft === undefined || this.#isReplacing) return;
    assert(raft.commit <= raft.log.lastIndex, "an entry is committed that the log does not have");
    assert(this.appliedIndex <= raft.commit, "an entry is applied that is not committed");
    assert(!this.#identity.isDamaged || !raft.isComplete, "an excluded member may become the leader");
    const ids = raft.log.membership.voters.map(replicaOf);
    assert(new Set(ids).size === ids.length, "a replica has two votes");
  }

  get state(): StateMachine {
    return this.#applied.state;
  }

  /** The index of the last applied entry; 0 while the state is incomplete. */
  get appliedIndex(): number {
    return this.#applied.isIncomplete ? 0 : this.#applied.index;
  }

  /** Whether this replica can answer reads from its own state. False for a learner, which may lag. */
  get hasState(): boolean {
    return this.#raft?.log.membership.voters.includes(this.#self) === true && !this.#applied.isIncomplete &&
      !this.#identity.isDamaged;
  }

  /** The replicas that came back with a new data directory, so that their old voters no longer answer. */
  get lostVoters(): readonly ReplicaId[] {
    if (this.#raft === undefined) return [];
    const { membership } = this.#raft.log;
    return lostVoters(membership, this.#wanted(this.#raft, membership.voters.map(replicaOf).sort()));
  }

  /** Whether this replica is the leader and accepts proposals. */
  get isServing(): boolean {
    return this.#raft?.isServing === true && !this.#identity.isDamaged && !this.#isReplacing;
  }

  /** Whether a start with `--restore` has not had its effect yet. */
  get isRestoring(): boolean {
    return this.#restoring !== undefined || this.#isRecoveryDue && !this.#options.acceptsLoss;
  }

  /** Whether this replica has neither joined a group nor begun to create one. */
  get isUnfounded(): boolean {
    return this.#raft === undefined && !this.#founding.isUnderWay;
  }

  /** The next time at which `tick` has something to do; 0 while the member joins or recovers. */
  get deadlineMs(): number {
    const isSteady = this.hasState && !this.#isReplacing && !this.isRestoring &&
      this.#consentMs === undefined;
    return isSteady ? this.#raft!.deadlineMs : 0;
  }

  /** Whether `--accept-loss` has yet to act. */
  get isAcceptingLoss(): boolean {
    return this.#options.acceptsLoss &&
      (this.#consentMs !== undefined || this.#isRecoveryDue || this.#raft === undefined);
  }

  /** The group of this member; undefined if it has none. */
  get name(): GroupName | undefined {
    return this.#raft && this.#identity.name;
  }

  /** Whether this member knows that the group works without the replicas that have held the keyspace before. */
  get isHandedOver(): boolean {
    const voters = this.#raft?.log.membership.voters ?? [];
    return this.hasState && this.leaderId !== undefined &&
      voters.every((name) => this.#replicas.includes(replicaOf(name)));
  }

  get leaderId(): ReplicaId | undefined {
    return this.#raft?.leader && replicaOf(this.#raft.leader);
  }

  /** Reads the stored state at startup. */
  recover(): void {
    const found = this.#applied.recover();
    // Decided at startup. Why: a copy received later from other members must not replace their state.
    const { acceptsLoss, core: { queue, config: { settings } } } = this.#options;
    this.#listenedMs = queue.now.monotonicMs + settings.redialCapMs +
      LISTENED_ELECTIONS * settings.electionTimeoutMs;
    if (acceptsLoss && !hasCopy(found)) this.#logger.onRecoveryRefused();
    else if (acceptsLoss) this.#consentMs = this.#listenedMs;
    if (found === undefined) return;
    this.#join(found);
    if (this.#options.isRestored && !this.#options.acceptsLoss) {
      this.#restoring = new Restoring(
        () => this.#awaitedCopies,
        queue.now.monotonicMs + 2 * settings.redialCapMs,
      );
    }
  }

  /** Excludes this member, which has forgotten entries and votes (HAZARD H32). Returns the write that stores this. */
  onWentBack(): StoreWrite[] {
    const raft = this.#raft;
    // With --accept-loss an operator has chosen this copy, whatever its age.
    if (raft === undefined || this.#isRecoveryDue && this.#options.acceptsLoss || this.#isReplacing) {
      return [];
    }
    this.#identity.isOld ||= !this.#identity.isDamaged;
    this.#identity.isDamaged = true;
    this.#hasReported = false;
    raft.isComplete = false;
    this.#act(() => raft.stepDown());
    return [this.#store.memberWrite(this.#identity.record(raft.state))];
  }

  /**
   * Whether this copy may be deleted in favour of a group that has gone on without it. If not, the member is excluded,
   * so that late copies form no second group.
   */
  yieldTo([, generation, bases]: GroupName): boolean {
    const [raft, identity] = [this.#raft, this.#identity];
    if (raft === undefined || generation <= identity.generation) return true;
    if (!exceedsBases(this.#copyOf(raft.log), bases)) return true;
    mark("group: a copy that was late for a restore is kept");
    if (generation > (identity.missedRestore?.generation ?? 0)) {
      identity.missedRestore = { generation, bases };
    }
    this.#restoring = undefined;
    const writes = identity.isDamaged ? [] : this.onWentBack();
    if (writes.length > 0) this.#core.queue.apply(writes, () => {});
    return false;
  }

  /** Why this replica has no vote, and what to do; undefined if it has one, or needs no help to get one. */
  get problem(): { readonly reason: string; readonly remedy: Remedy | undefined } | undefined {
    const { name } = this.keyspace;
    const { selfId } = this.#core;
    if (this.#raft === undefined) {
      const losers = this.#founding.losers(this.#replicas);
      if (losers.length === 0 || this.#founding.missing(this.#others).length > 0) return undefined;
      const reason =
        `no replica has a copy of ${name}, and ${
          losers.join(" ")
        } lost the directories that may have had one: put ` +
        `these back, or start ${selfId} once with --accept-loss ${name} to begin again, empty`;
      return { reason, remedy: acceptLoss(selfId, name) };
    }
    if (!this.#identity.isDamaged || this.#consentMs !== undefined) return undefined;
    if (this.#identity.missedRestore !== undefined) {
      const copy = { ...this.#copyOf(this.#raft.log), commit: this.#raft.commit };
      if (isOnlyLonger(copy, this.#identity.missedRestore.bases)) {
        const reason = `${name} was restored without the copy of ${selfId}, whose log is longer but older. ` +
          `Start ${selfId} once with --rebuild to give its copy up`;
        return { reason, remedy: rebuild(selfId) };
      }
      const reason =
        `${name} was restored without the copy of ${selfId}, which has later entries, up to ${this.#raft.log.lastIndex}. ` +
        `Start ${selfId} once with --accept-loss ${name} to go on from its copy and lose the writes since the restore, ` +
        "or with --rebuild to give its copy up";
      return { reason, remedy: acceptLoss(selfId, name) };
    }
    const missing = this.#restoring?.missing;
    const restore = (ids: readonly ReplicaId[]): Remedy | undefined =>
      this.leaderId === undefined
        ? startWith(ids, "--restore", `${name} goes on from its most recent copy`)
        : undefined;
    if (missing === undefined) {
      const reason =
        `${selfId} has no vote in ${name}, because its copy is older or wrong; a majority of the others replaces it. ` +
        "If there is none, start all replicas once with --restore";
      return { reason, remedy: restore([selfId, ...this.#others].sort()) };
    }
    if (missing.length > 0) {
      return {
        reason: `${name} goes on when ${missing.join(" ")} too has been started with --restore`,
        remedy: restore(missing),
      };
    }
    const objection = this.#restoring!.best === selfId
      ? this.#restoring!.objection(this.#raft.log)
      : undefined;
    const reason =
      `the restored copies of ${name} contradict each other: that of ${selfId} is the most recent, but ${objection}. ` +
      `Start the replica whose copy you want to keep once with --accept-loss ${name}`;
    return objection === undefined ? undefined : { reason, remedy: acceptLoss(selfId, name) };
  }

  tick(): void {
    this.#applied.tick();
    if (this.#raft === undefined) return this.#createGroup();
    if (this.#isReplacing) return;
    if (this.#restoring !== undefined) this.#restore(this.#raft, this.#restoring);
    if (this.#consentMs !== undefined) this.#weighConsent(this.#raft, this.#consentMs);
    if (this.#isRecoveryDue) return this.#forceRecovery(this.#raft);
    const { isDiskFull } = this.#raft;
    this.#act((raft) => raft.tick(this.#core.queue.now.monotonicMs));
    this.#sender.tick(this.#core.queue.now.monotonicMs);
    this.#copies.warn(this.#raft);
    if (!this.#raft.isServing) return;
    const { now, memory } = this.#core.queue;
    const { commit, savedIndex: saved, leading } = this.#raft;
    const isHanging = this.#catchUp.tick(now.monotonicMs, { commit, saved });
    this.#changeMembers(this.#raft);
    const successor = leading!.mayHandOver ? this.#space.successor(this.#raft) : undefined;
    if (successor !== undefined && this.transfer(successor)) {
      return mark("group: a leader that has reached its disk reserve hands over");
    }
    // A full disk alone causes no leadership transfer. Why: the disk of the next leader may be full too.
    const isStuck = isDiskFull && saved < commit || this.#applied.isStuckBefore(commit, leading!.lastedMs);
    const isLeftBehind = isHanging || isStuck || memory.isLeadOver(leading!.lastedMs);
    if ((isLeftBehind && leading!.mayHandOver || this.#identity.isDamaged) && this.transfer(undefined)) {
      mark("group: a leader with a full or slow disk, little memory or a wrong copy hands over");
    }
  }

  /** Sends the messages and stores the entries that were collected in this turn of the event loop. */
  endTurn(): void {
    if (!this.#isReplacing) this.#act((raft) => raft.flush());
  }

  onMessage(from: ReplicaId, message: GroupMessage): void {
    const { from: name, to, body } = message;
    if (replicaOf(name) !== from) return mark("group: a message with a wrong sender ignored");
    if (this.#identity.isRecoveredLater(message)) this.#isRecoveryDue = false;
    // This copy must stay unchanged until the forced recovery, which a full disk may delay.
    if (this.#isRecoveryDue) return mark("group: a message before a forced recovery ignored");
    if (body.kind === "restored") {
      return this.#restoring?.onCopy(from, { ...body, generation: message.generation ?? 0 });
    }
    const life = this.#raft && this.#identity.newLife(message);
    if (life !== undefined) return this.#rejoin(message, life);
    const given = this.#raft === undefined && this.#identity.lifeIn(message);
    // The leader remembers an exclusion from before this replica deleted its copy. The name may have been used.
    if (given) this.#begin({ ...message, ...NEW_STATE, life: given, isDamaged: true }, new RaftLog(BEGIN), 0);
    const refusal = this.#identity.refusalOf(message);
    if (refusal !== undefined) this.#core.queue.send([from], refusal);
    if (!to.includes(this.#self)) return mark("group: a message to an earlier member name ignored");
    if (body.kind === "found") {
      if (this.#raft === undefined && this.#options.directory.lineage.hasListened) {
        this.#send([name], this.#freeAnswer);
      }
      return;
    }
    if (body.kind === "free") {
      this.#restoring?.onCopy(from, NO_COPY);
      return this.#founding.onFree(from, name, body);
    }
    if (this.#raft === undefined) {
      if (body.kind !== "append" && body.kind !== "request_vote") return;
      mark("group: a replica became a member");
      // The directory may have forgotten that it was a member under this name.
      const isDamaged = this.#doubt === "went back" || undefined;
      this.#begin({ ...message, ...NEW_STATE, isDamaged }, new RaftLog(BEGIN), 0);
    }
    if (!this.#identity.fits(message)) return mark("group: a message of another group ignored");
    if (this.#identity.isDamaged && body.kind === "request_vote") return;
    // The higher memory limit for deletes applies here. Why: a delete can be stored only after the puts that
    // precede it. Messages without values, such as heartbeats, need hardly any memory.
    if (this.#core.queue.memory.refuses("delete") && bringsValues(body)) return;
    if (this.#space.refusesMessage(body)) return mark("group: values ignored to keep the disk reserve");
    switch (body.kind) {
      case "appended":
        this.#space.onReport(body.term, message);
        if (this.#raft!.role === "leader" && !this.#copies.onReport(this.#raft!, message)) return;
        break;
      case "snapshot":
        return this.#onSnapshotPart(name, body);
      case "snapshot_taken":
        return this.#sender.onTaken(name, body, this.#core.queue.now.monotonicMs);
      case "snapshot_wanted":
        this.#sender.drop(name);
        this.#act((raft) => raft.onCommitted({ index: 0, term: 0, ...body }));
        return this.#sendSnapshot(name);
      case "append":
        if (this.#isReplacing) return;
        if (this.#applied.isIncomplete) {
          this.#receiver.want(name, this.#applied.record);
          // This member cannot apply the entries, but can still confirm the leadership for reads.
          return this.#act((raft) => raft.receive(this.#core.queue.now.monotonicMs, name, signOfLife(body)));
        }
        if (isTooLarge(this.#core.config.settings, body.entries)) {
          return mark("group: entries with too large values ignored");
        }
    }
    this.#act((raft) => raft.receive(this.#core.queue.now.monotonicMs, name, body));
  }

  onDied(id: ReplicaId): void {
    const leader = this.#raft?.leader;
    if (leader === undefined || replicaOf(leader) !== id) return;
    this.#act((raft) => raft.onUnreachable(leader, this.#core.queue.now.monotonicMs));
  }

  /** Proposes a command; `then` gets the decision. A new stamp exceeds `after` and all stamps in the log. */
  propose(proposal: Proposal, after: Stamp, then: (decision: Decision) => void): void {
    const raft = this.#raft;
    if (raft === undefined || !this.isServing) return then({ kind: "lost" });
    if (this.#proposals.join(raft.term, proposal, then)) return;
    if (this.#proposals.isFull) return then({ kind: "full" });
    const need = commandChars(proposal) > 0 ? "put" : "delete";
    if (this.#core.queue.memory.refuses(need)) return then({ kind: "short" });
    if (this.#space.refusesProposal(raft, proposal, this.#proposals.chars)) return then({ kind: "no_space" });
    const { term, log } = raft;
    const about = { term, applied: this.#applied, after, wallMs: trustedWallMs(this.#core) };
    const index = raft.propose(
      proposal.op === "register" || proposal.op === "expire"
        ? proposal
        : stamped(proposal, this.#stamps.next(log, about)),
    );
    assert(index !== undefined, "a serving leader refused a proposal");
    this.#proposals.add(index, raft.term, proposal, then);
  }

  /**
   * Runs `then(true)` when a majority has confirmed this leader and all earlier commits are applied, or
   * `then(false)` when the leadership is lost. Returns false if this replica is not the leader.
   */
  read(then: (isRead: boolean) => void, waiting: Waiting): boolean {
    if (this.#raft?.role !== "leader") return false;
    const ticket = this.#waits.addRead(then, waiting);
    this.#act((raft) => raft.read(ticket));
    return true;
  }

  /** Runs `then` when the entry at `index` is applied. */
  onceApplied(index: number, then: () => void, waiting: Waiting = {}): void {
    this.#waits.addApplied(index, this.appliedIndex, then, waiting);
  }

  /** Starts a leadership transfer to `to`, or to any suitable voter. Returns whether the transfer began. */
  transfer(to: ReplicaId | undefined): boolean {
    const target = this.#raft?.log.membership.voters.find((voter) => replicaOf(voter) === to);
    if (to !== undefined && target === undefined) return false;
    let hasBegun = false;
    this.#act((raft) => void (hasBegun = raft.transfer(target)));
    return hasBegun;
  }

  /** Stores the state if the disk has room, and then runs `done`. */
  storeState(done: () => void): void {
    this.#applied.storeNow(done);
  }

  /** The group as `status` shows it. */
  status(): GroupStatus {
    const raft = this.#raft;
    if (raft === undefined) return outsideStatus(this.keyspace.name, this.#founding.missing(this.#others));
    const status = memberStatus(this.keyspace.name, raft, {
      identity: this.#identity,
      applied: this.appliedIndex,
      election: this.#logger.election,
      nowMs: this.#core.queue.now.monotonicMs,
    });
    const lost = this.lostVoters;
    return lost.length === 0 ? status : { ...status, lost };
  }

  /** Creates the group if this replica is the first replica and all others have reported having no group. */
  #createGroup(): void {
    const { selfId, peers } = this.#core;
    const first = this.#replicas.find((id) => id === selfId || peers.has(id));
    if (selfId !== first || !this.#options.directory.lineage.hasListened) return;
    this.#founding.onFree(this.#core.selfId, this.#self, this.#freeAnswer);
    const names = new Map(this.#others.map((id) => [id, directoryOf(this.#options, id)]));
    const next = this.#founding.next(names, this.#core.queue.now.monotonicMs);
    if (next.kind === "ask") return this.#send(next.names, { kind: "found" });
    const isLost = this.#founding.losers(this.#replicas).length > 0;
    if (next.kind === "wait" || isLost && !this.#options.acceptsLoss) return;
    // A former replica may still lead the group, and would replace a new one together with its writes.
    const isListening = isLost && this.#core.queue.now.monotonicMs < this.#listenedMs;
    if (isListening && peers.ids().some((id) => this.#options.mayKeep(id, this.keyspace.name))) return;
    // By its own file a newcomer may be the only replica of a keyspace that has long had a group.
    if (!this.#options.directory.isInformed) return;
    const member = { group: newGroupId(this.#options, this.#self), ...NEW_STATE };
    // Members that went back join as excluded ones, so they must not be needed for a majority.
    const entries = [{
      term: 0,
      membership: firstMembership(this.#self, isLost ? [] : next.names, this.#replicas),
    }];
    const log = new RaftLog<Command>(BEGIN, entries);
    this.#founding.isUnderWay = true;
    // The group is stored first. Why: if this replica forgot the group, its peers would wait forever.
    this.#store.saveLog({ member, log, first: 1, entries }, (isStored) => {
      this.#founding.isUnderWay = false;
      if (!isStored) return;
      mark("group: a group created");
      this.#begin(member, log, 0);
      this.#act((raft) => raft.campaignSoon("founding"));
    });
  }

  /** Why this replica may have had a copy that it lacks now. A copy that it deleted after a move does not count. */
  get #doubt(): Doubt | undefined {
    const { name } = this.keyspace;
    return hasDeletedLog(this.#core.store, name) ? undefined : this.#options.directory.lineage.doubtOf(name);
  }

  get #freeAnswer(): FoundAnswer {
    return { kind: "free", ...(this.#doubt !== undefined && { doubted: true }) };
  }

  /** Any member may have a later configuration, which names other replicas. A former replica may have the latest copy. */
  get #awaitedCopies(): ReplicaId[] {
    const { selfId, peers } = this.#core;
    const more = peers.ids().filter((id) =>
      !peers.isAlive(id) || this.#options.mayKeep(id, this.keyspace.name)
    );
    return [...new Set([selfId, ...this.#others, ...more])];
  }

  #weighConsent({ leader }: Raft<Command>, endMs: number): void {
    if (leader === undefined && this.#core.queue.now.monotonicMs < endMs) return;
    this.#consentMs = undefined;
    if (leader !== undefined) return this.#logger.onRecoveryNeedless();
    this.#identity.isDamaged = false;
    this.#isRecoveryDue = true;
  }

  #copyOf(log: RaftLog<Command>): Ranked {
    return this.#applied.isIncomplete ? NO_COPY : {
      generation: this.#identity.generation,
      term: log.lastTerm,
      index: log.lastIndex,
      ...(this.#identity.isDamaged && !this.#identity.isOld && { damaged: true }),
    };
  }

  /** Compares the restored copies, and continues with the local one if it is the most recent. */
  #restore({ log }: Raft<Command>, restoring: Restoring): void {
    const { selfId, queue } = this.#core;
    const { generation, ...copy } = this.#copyOf(log);
    restoring.onCopy(selfId, { generation, ...copy });
    if (restoring.takeReport(queue.now.monotonicMs)) {
      const names = this.#awaitedCopies.filter((id) => id !== selfId).flatMap((id) =>
        directoryOf(this.#options, id) ?? []
      );
      this.#send(names, { kind: "restored", ...copy });
      this.#send(names, { kind: "found" });
    }
    if (
      queue.now.monotonicMs < restoring.earliestMs ||
      !this.#options.directory.isInformed || restoring.best !== selfId ||
      restoring.objection(log) !== undefined
    ) {
      return;
    }
    mark("group: the most recent of the restored copies continues");
    this.#restoring = undefined;
    this.#identity.isDamaged = false;
    this.#isRecoveryDue = true;
  }

  #join({ member, applied, first, previousTerm, entries }: FoundGroup): void {
    const { index, term, membership } = applied;
    // All entries in an incomplete snapshot are committed, so a candidate that lacks them must get no vote.
    if (this.#applied.isIncomplete) this.#store.compactLog(Infinity);
    const log = this.#applied.isIncomplete
      ? new RaftLog<Command>({ index, term, membership })
      : new RaftLog({ index: first - 1, term: previousTerm, membership }, entries);
    this.#begin(member, log, index);
  }

  /** Makes this replica the only voter, if its state is complete. The other replicas rejoin as learners. */
  #forceRecovery(raft: Raft<Command>): void {
    this.#isRecoveryDue = false;
    if (this.#applied.isIncomplete) return this.#logger.onRecoveryRefused();
    const { log } = raft;
    const generation = this.#identity.generationAt(this.#core.queue.now.wallMs);
    const bases = this.#options.acceptsLoss ? undefined : withBase(this.#copyOf(log), this.#identity.bases);
    const member = { ...this.#identity.record(raft.state, generation), bases };
    const alone = { term: log.lastTerm, membership: { voters: [this.#self], learners: [] } };
    // No other writes are made during this save. Why: such writes would have the old generation.
    this.#isReplacing = true;
    this.#store.saveLog({ member, log, first: log.lastIndex + 1, entries: [alone] }, (isStored) => {
      this.#isReplacing = false;
      this.#isRecoveryDue = !isStored;
      if (!isStored) return;
      log.append(alone);
      this.#begin(member, log, raft.commit);
      this.#logger.onRecoveryForced();
      this.#act((raft) => raft.campaignSoon("accepted_loss"));
    });
  }

  /** Rejoins as a new member, because the group was recovered without this member or has excluded it. */
  #rejoin({ group, generation = 0, bases }: GroupMessage, life: number): void {
    if (this.#isReplacing || !this.yieldTo([group, generation, bases])) return;
    mark("group: a member starts again in a group that continued without it");
    this.#isReplacing = true;
    this.#receiver.drop();
    this.#sender.stop();
    this.#waits.abandonReads();
    this.#restoring = this.#consentMs = undefined;
    // A name that does not answer this member's own report may have voted in a time that the directory has
    // forgotten. The member then stays excluded, and the leader gives it the next name.
    const isFresh = this.#hasReported && this.#identity.isNext(generation, life);
    const member = {
      group,
      generation,
      bases,
      life,
      ...NEW_STATE,
      isDamaged: this.#identity.isDamaged && !isFresh || undefined,
    };
    if (life > 0) this.#logger.onCopyReplaced();
    this.#proposals.abandon();
    this.#applied.forget(member, () => {
      this.#isReplacing = false;
      this.#begin(member, new RaftLog(BEGIN), 0);
    });
  }

  #begin(member: MemberRecord, log: RaftLog<Command>, commit: number): void {
    this.#identity.set(member);
    this.#hasReported = false;
    this.#stamps = new LogStamps();
    if (this.#isRecoveryDue) this.#identity.isDamaged = false;
    this.#raft = raftOf(this.#options, { self: this.#self, state: member, log, commit });
    this.#raft.isComplete = !this.#applied.isIncomplete && !this.#identity.isDamaged;
  }

  #changeMembers(raft: Raft<Command>): void {
    const membership = this.#copies.nextMembership(raft.log.membership) ?? nextMembership(
      raft.log.membership,
      this.#wanted(raft),
      (name) => this.#catchUp.isCaughtUp(raft.leading?.progressOf(name)?.match ?? 0),
    );
    if (membership === undefined) return;
    // A leader that leaves hands over first, so that no request waits for an election.
    const successor = membership.voters.find((name) =>
      this.#replicas.includes(replicaOf(name)) &&
      this.#catchUp.isCaughtUp(raft.leading?.progressOf(name)?.match ?? 0)
    );
    const isLeaving = !membership.voters.includes(this.#self) && raft.leading!.mayHandOver;
    if (isLeaving && successor !== undefined && this.transfer(replicaOf(successor))) return;
    if (!raft.changeMembership(membership)) return;
    mark("group: a membership change proposed");
    this.#logger.onMembers(membership);
  }

  #wanted({ log: { membership } }: Raft<Command>, ids = this.#replicas): WantedReplica[] {
    return wantedReplicas(ids, membership, (id) => directoryOf(this.#options, id));
  }

  /** Calls the Raft member, carries out its effects, and applies committed entries. */
  #act(fn: (raft: Raft<Command>) => void): void {
    const raft = this.#raft;
    if (raft === undefined) return;
    const wasLeading = raft.role === "leader";
    fn(raft);
    const effects = raft.take();
    for (let i = 0; i < effects.length; i++) this.#perform(raft, effects[i]!);
    if (raft.commit > this.#applied.index) this.#apply(raft);
    if (wasLeading && raft.role !== "leader") this.#sender.stop();
  }

  #perform(raft: Raft<Command>, effect: RaftEffect<Command>): void {
    switch (effect.kind) {
      case "send":
        return this.#send(effect.to, effect.message);
      case "save":
        return this.#save(raft, effect);
      case "readable":
        // The reads wait for the commit index. Why: committed entries may not be applied yet.
        return this.onceApplied(raft.commit, () => this.#waits.endReads(effect.tickets, { isRead: true }));
      case "unreadable":
        return this.#waits.endReads(effect.tickets, { isRead: false });
      case "send_snapshot":
        return this.#sendSnapshot(effect.to);
      case "contradicted":
        return this.#copies.onContradiction(effect);
      case "entries_lost":
        return this.#copies.onEntriesLost(raft, effect);
    }
  }

  #save(
    raft: Raft<Command>,
    { ticket, state, first, entries }: Extract<RaftEffect<Command>, { kind: "save" }>,
  ): void {
    const member = state && this.#identity.record(state);
    this.#store.saveLog({ member, log: raft.log, first, entries }, (isStored) => {
      // If this member has rejoined since, the same ticket may refer to a different save.
      if (raft === this.#raft) this.#act(() => raft.onSaved(ticket, { isStored }));
    });
  }

  #apply(raft: Raft<Command>): void {
    const { log, commit } = raft;
    const { acked, owed } = holdersAmong(this.#replicas, raft.leading?.holders(commit) ?? []);
    this.#applied.apply(log, commit, (index, term, outcome) => {
      const leader = outcome === undefined ? log.entryAt(index).leader : undefined;
      if (leader !== undefined) {
        this.#logger.onElected(raft, { leader, term, atMs: this.#core.queue.now.monotonicMs });
      }
      this.#proposals.onApplied(index, term, outcome && { kind: "applied", outcome, index, acked, owed });
    });
    this.#waits.onApplied(this.appliedIndex);
  }

  /** Drops log entries whose effects are stored, except for entries that lagging members may still need. */
  #compact(keptFrom: number): void {
    const raft = this.#raft;
    if (raft === undefined) return;
    raft.compact(keptFrom);
    this.#store.compactLog(raft.log.begin.index);
    // Apply the committed entries that were waiting for the disk.
    if (raft.commit > this.#applied.index) this.#apply(raft);
  }

  #sendSnapshot(to: MemberName): void {
    const raft = this.#raft!;
    if (raft.role !== "leader" || this.#applied.isIncomplete || this.#sender.targets.includes(to)) return;
    mark("group: a snapshot sent to a member");
    this.#sender.begin(to, this.state.freeze(), this.#applied.record, this.#core.queue.now.monotonicMs, raft);
  }

  #onSnapshotPart(from: MemberName, body: SnapshotPart): void {
    const raft = this.#raft!;
    const { id, part, applied } = body;
    // Raft first gets an empty append. Why: every part also serves as a heartbeat.
    this.#act((member) => member.receive(this.#core.queue.now.monotonicMs, from, signOfLife(body)));
    if (raft.leader !== from || this.#isReplacing) return;
    const { log, commit } = raft;
    if (this.#applied.isIncomplete ? applied.index < commit : !log.lacks(applied, commit, body.kept_from)) {
      return this.#send([from], { kind: "snapshot_taken", id, part, needless: true });
    }
    this.#receiver.take(from, body);
  }

  /** Stores a part of a snapshot. The first part removes the old state, so this member must not lead. */
  #install(part: SnapshotPart, done: () => void): void {
    const raft = this.#raft!;
    raft.isComplete = false;
    this.#applied.install(part, () => this.#identity.record(raft.state), () => {
      if (part.last) {
        raft.isComplete = !this.#identity.isDamaged;
        this.#act((member) => member.restore(this.#applied.record));
        this.#proposals.abandon();
        this.#waits.onApplied(this.appliedIndex);
      }
      done();
    });
  }

  #send(to: readonly MemberName[], body: GroupBody): void {
    if (to.length === 0) return;
    this.#hasReported ||= body.kind === "appended" && this.#identity.isDamaged;
    const copy = body.kind === "appended" ? this.#copies.report() : undefined;
    const room = body.kind === "appended" ? this.#space.report : undefined;
    this.#core.queue.send(to.map(replicaOf), this.#identity.message(to, body, copy, room));
  }
}
