/**
 * The configuration of the cluster, as one replica knows it, votes on it and follows it.
 *
 * **One authority.** The members choose each configuration by Paxos (`consensus/register.ts`). Requests, edited files
 * (`stored.ts`) and the steps of a move (`mover.ts`) only propose the next one. A replica stores a chosen
 * configuration, and then takes it while it runs.
 *
 * **Nobody polls.** Heartbeats carry the number of the configuration, and whoever is ahead sends it, also to replicas
 * that it does not know. So a replica with an old file, or one that was removed while it was down, learns at its first
 * contact. Until then its other messages are ignored if it has missed a move.
 *
 * **Identity.** The first change gives the cluster a random identity. A wiped replica with the file of its first days
 * may have founded a cluster of its own. It joins the real one if it has stored nothing, and otherwise stops serving
 * (`directory/belonging.ts`).
 *
 * **Force.** A change without a majority gets the time as its number, so that the later one wins when two branches
 * meet. Replicas of the losing branch fetch all keys again.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import {
  branchOf,
  type ClusterTable,
  configOf,
  contentHash,
  FORMAT,
  isWithout,
  membersOf,
  memberTables,
  votersOf,
} from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { editsBetween, editsText, placingEdits, withEdits } from "../../config/edits.ts";
import { needsRestart } from "../../config/live.ts";
import { problemsText } from "../../config/table.ts";
import type { ConfigurationReport, GroupName, Heartbeat } from "../../messages/heartbeat.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import {
  addressProblem,
  afterChange,
  afterForce,
  afterReturn,
  type Change,
} from "../../placement/changes.ts";
import {
  changeProblem,
  factsIn,
  forceProblem,
  type MemberFacts,
  reportedFacts,
} from "../../placement/guards.ts";
import { keysProblem, keysWrite, purgedIn } from "../../placement/key_kinds.ts";
import { KEYS_KEY, PROBE_KEY } from "../../placement/store_keys.ts";
import type { Entropy, Log } from "../../ports.ts";
import type { Agreed, ConfigStatus } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import { type Remedy, startWith, stopForeign, useAgreedFile } from "../../protocol/remedy.ts";
import type { ConfigRequest, RequestId } from "../../protocol/request.ts";
import type { Status } from "../../protocol/status.ts";
import type { Core } from "../core/core.ts";
import { belongingOf } from "../directory/belonging.ts";
import type { Directory } from "../directory/directory.ts";
import type { Known, VotedMessage, VoteMessage } from "../../messages/configuration.ts";
import { Mover, type MoverOptions } from "./mover.ts";
import { changedMeanwhile, Proposals } from "./proposals.ts";
import { type ConfigurationStart, openEdits, runningConfig, spentText, startProblem } from "./stored.ts";
import { Voter } from "./voter.ts";

/** The interval between reports while a move or a wish is open, and between two attempts to tell a peer. */
const REPORT_MS = 250;

/** The longest wait for the members with lower ids, if a change needs a restart. */
const TURN_MS = 15_000;

/** Another cluster is forgotten when it has been silent for this long. */
const RIVAL_MS = 5000;

const PROPOSALS_MAX = 16;

export interface Taking {
  /** Whether this process has missed no step since the last configuration, and has done its part of a move that ends. */
  readonly isWitnessed: boolean;
}

/** The parts of the replica that the configuration uses. */
export interface ConfigurationOptions extends Omit<MoverOptions, "core" | "reportOf"> {
  readonly core: Core;
  readonly start: ConfigurationStart;
  readonly entropy: Entropy;
  readonly log: Log;
  /** See `ReplicaOptions`. */
  readonly formerEpochs: readonly string[];
  readonly directory: Directory;
  /** Whether the replica has no keys, no Raft group, and no write under way. */
  readonly isEmpty: () => boolean;
  readonly tlsProblem: () => string | undefined;
  /** Makes all parts of the replica use another configuration. */
  readonly take: (config: ClusterConfig, how: Taking) => void;
  /** See `ConfigurationReport`. */
  readonly keeps: () => readonly string[];
  readonly handedOver: () => NonNullable<ConfigurationReport["groups"]>;
}

/** The last heartbeat of a member, or of a replica that this one does not know. */
interface Heard {
  readonly report: ConfigurationReport;
  /** The first directory of this replica that the sender has known. */
  readonly firstEpoch: string | undefined;
}

/** What an edited cluster file asks for: the content with all its edits, and with those that place keys. */
interface Wish {
  readonly whole: Agreed["content"];
  readonly placing: Agreed["content"] | undefined;
  readonly report: Pick<ConfigurationReport, "edit" | "wish">;
}

export class Configuration {
  readonly #options: ConfigurationOptions;
  readonly #core: Core;
  readonly #voter: Voter;
  readonly #proposals: Proposals;
  readonly #heard = new Map<ReplicaId, Heard>();
  #running: Known;
  /** The same as `#running`, or the configuration that has removed this replica. */
  #followed: Known;
  #mover: Mover | undefined;
  #wish: Wish | undefined;
  /** Set while the replica waits for its turn to restart: the members that go first, and until when. */
  #turn: { readonly earlier: readonly ReplicaId[]; readonly endMs: number } | undefined;
  /** The table of a former member that has just called, and has keys to hand over. */
  #returned: ClusterTable | undefined;
  /** The configuration with which this replica has stayed, because a newer one would take its keys with it. */
  #orphaned: Known | undefined;
  /** The last replica of another cluster that has claimed this one as a member. */
  #rival: { readonly id: ReplicaId; readonly heardMs: number } | undefined;
  /** The configuration for which the store is being prepared, and the last one for which it is. */
  #preparing: Known | undefined;
  #prepared: Known | undefined;
  #isJoining = false;
  #isOver = false;
  #reported = "";
  #reportedMs = -Infinity;

  constructor(options: ConfigurationOptions) {
    this.#options = options;
    this.#core = options.core;
    this.#voter = new Voter(options.core.queue, options.start);
    this.#proposals = new Proposals(options.core, this.#voter, options.entropy);
    this.#running = this.#followed = this.#voter.chosen;
  }

  /** Stores what the start has changed. Requires: the other parts have recovered. */
  recover(): void {
    this.#voter.change({
      older: [],
      voter: this.#voter.latest.voter ?? this.#options.directory.lineage.incarnation,
    });
    const { spent = [] } = this.#options.start;
    if (spent.length > 0) this.#core.warnings.set("consent", spentText(spent, this.#core.selfId));
    this.#begin();
  }

  /** Why this replica serves no clients; undefined if it does. */
  get refusal(): Failure | undefined {
    const { selfId } = this.#core;
    if (this.#followed !== this.#running) {
      return { code: "unavailable", message: `the cluster has removed ${selfId}`, elsewhere: true };
    }
    const { directory } = this.#options;
    if (directory.state === "astray") {
      return { code: "unavailable", message: directory.reason!, elsewhere: true };
    }
    // A new directory has only its own file, which may place keys on other replicas than the members do.
    const isUninformed = this.#running.number === 0 && this.#core.isRecovering() && this.isBehind;
    if (!isUninformed) return undefined;
    const message = `${selfId} has not got the agreed configuration yet; try again in a moment`;
    return { code: "unavailable", message, elsewhere: true };
  }

  get remedies(): Remedy[] {
    return [...this.#ownRemedies, ...this.#mover?.remedies ?? []];
  }

  get #ownRemedies(): Remedy[] {
    const { selfId } = this.#core;
    if (this.#options.start.spent?.length) {
      return [startWith([selfId], "", "removes a flag that has had its effect")];
    }
    if (this.#options.directory.state === "astray") return [];
    if (this.#rival !== undefined) {
      return [stopForeign([this.#rival.id])];
    }
    return this.#wish?.placing === undefined ? [] : [useAgreedFile([selfId])];
  }

  /** Whether a newer configuration is known, here or at a peer. It may have further keyspaces. */
  get isBehind(): boolean {
    return this.#isBehindAny(this.#core.peers.ids());
  }

  #isBehindAny(peers: readonly ReplicaId[]): boolean {
    return this.#isJoining || this.#voter.chosen !== this.#running ||
      peers.some((id) => (this.#reportOf(id)?.number ?? 0) > this.#running.number);
  }

  /** Whether the replica is storing its vote, or is about to take a change. */
  get isChanging(): boolean {
    return this.#voter.isWriting || this.#proposals.count > 0 || this.isBehind || !!this.#mover;
  }

  /** Whether no change is under way. */
  get isAtRest(): boolean {
    return this.#proposals.count === 0 && this.#mover === undefined && this.#voter.chosen === this.#running &&
      !this.#voter.latest.vote.abstains;
  }

  status(): Pick<Status, "identity" | "configuration"> {
    const { number, value, value: { identity } } = this.#running;
    return identity === undefined ? {} : { identity, configuration: { number, hash: branchOf(value) } };
  }

  /** The field of a heartbeat. */
  get report(): ConfigurationReport {
    const { number, value: { identity, settled } } = this.#voter.durable.stored.vote.chosen;
    const keeps = this.#options.keeps();
    const isAsked = this.#running.value.step === "hand over" ||
      [...this.#heard.values()].some(({ report }) => report.keeps);
    return {
      number,
      running: this.#running.number,
      identity,
      settled,
      ...(keeps.length > 0 && { keeps }),
      ...(isAsked && { groups: this.#options.handedOver() }),
      ...(this.#orphaned === this.#running &&
        { orphan: memberTables(this.#running.value.content).find(({ id }) => id === this.#core.selfId) }),
      ...(this.#voter.latest.vote.abstains && { abstains: true }),
      ...reportedFacts(this.#facts, this.#core.config),
      ...this.#mover?.report,
      ...this.#wish?.report,
    };
  }

  /** Whether messages about data may be exchanged with a member: neither has missed a move or a purge that the other knows. */
  accepts(from: ReplicaId): boolean {
    const { number, value: { settled = 0, purged = {} } } = this.#running;
    const heard = this.#heard.get(from);
    if (heard === undefined) return true;
    return !this.#isForeign(heard.report) &&
      heard.report.running >= Math.max(settled, ...Object.values(purged)) &&
      number >= (heard.report.settled ?? 0);
  }

  /** Whether a member has an identity, and this replica has yet to find out if it is that of their common cluster. */
  mayBeForeign(from: ReplicaId): boolean {
    return this.#voter.chosen.value.identity === undefined && this.#reportOf(from)?.identity !== undefined &&
      this.#options.directory.knowsFounders;
  }

  /** Whether a peer has yet to say that it keeps no copy of a strong keyspace that has moved away. */
  mayKeep(peer: ReplicaId, keyspace: string): boolean {
    const { running, keeps = [] } = this.#reportOf(peer) ?? {};
    return running !== this.#running.number || keeps.includes(keyspace);
  }

  /** The groups in which this one goes on without its former replicas, as the replicas of the keyspace report them. */
  successorsOf(keyspace: string, [id, generation]: GroupName): GroupName[] {
    return this.#core.peers.ids().flatMap((peer) => {
      const { running, groups = {} } = this.#reportOf(peer) ?? {};
      return running === this.#running.number && Object.hasOwn(groups, keyspace) ? [groups[keyspace]!] : [];
    }).filter(([other, later]) => later > generation || later === generation && other === id);
  }

  /** Handles the heartbeat of any replica. Returns whether it belongs to this cluster. */
  onHeartbeat(from: ReplicaId, { type, configuration: report, known_epochs: [first] }: Heartbeat): boolean {
    const { peers, queue } = this.#core;
    const isMember = peers.has(from);
    if (report === undefined) return isMember;
    // Only the last stranger is remembered, so that they take no memory.
    if (!isMember) { for (const id of this.#heard.keys()) if (!peers.has(id)) this.#heard.delete(id); }
    this.#heard.set(from, { report, firstEpoch: first });
    const isForeign = this.#isForeign(report);
    const isOrphan = !isMember && !isForeign && report.orphan?.id === from;
    if (isOrphan && this.#mover === undefined) this.#returned = report.orphan;
    if (!isMember || isForeign || report.number < this.report.number) {
      mark("configuration: sent to a replica that has another one");
      if (type === "heartbeat") this.#answer(from, 0, undefined);
      else queue.send([from], { type: "vote", round: 0, chosen: this.#voter.chosen });
    }
    return isMember && !isForeign;
  }

  /**
   * An old copy must not vote before it has heard what the sender knows of it (`isChecked`). A removed replica never
   * hears that, because the members send it no heartbeats.
   */
  onMessage(
    from: ReplicaId,
    message: VoteMessage | VotedMessage,
    { isChecked }: { readonly isChecked: boolean },
  ): void {
    const chosen = message.type === "vote" ? message.chosen : message.answer.chosen;
    if (!isChecked && !isWithout(chosen.value, this.#core.selfId)) return;
    this.#abstainIfGoneBack();
    const isOwn = this.#learn(from, chosen);
    const { value } = this.#running;
    if (isOwn && this.#mover === undefined && this.#mayHandOver(value, from)) {
      this.#returned = value.absent![from]!.member;
    }
    if (message.type === "vote") {
      const isVoter = isOwn && this.#core.peers.has(from);
      return this.#answer(from, message.round, isVoter ? message.question : undefined);
    }
    this.#proposals.onVoted(from, isOwn ? message : { ...message, answer: { chosen, isGranted: false } });
    // The answer to a heartbeat, from a replica that may not know this one.
    if (message.round === 0 && (chosen.number < this.#voter.chosen.number || this.#isForeign(chosen.value))) {
      this.#core.queue.send([from], { type: "vote", round: 1, chosen: this.#voter.chosen });
    }
    if (isOwn) this.#leaveIfKnown(from, chosen.number);
  }

  onRequest(id: RequestId, request: ConfigRequest): void {
    const { queue } = this.#core;
    const reply = (): void => {
      const { tokens: _tokens, certificates: _certificates, ...shown } = this.#status;
      queue.reply(id, { kind: "config", config: "whole" in request ? this.#status : shown });
    };
    if (request.op === "config") return reply();
    if (request.op === "vote") {
      const message = "this replica does not vote with quartet 0.1.0; stop all replicas, and upgrade them";
      return queue.refuse(id, { code: "malformed_request", message });
    }
    const { chosen } = this.#voter;
    if (request.number !== chosen.number) return queue.refuse(id, changedMeanwhile(chosen.number));
    const next = this.#successor(request, { checksAddresses: true });
    if (!next.ok) return queue.refuse(id, next.failure);
    if (request.force && !this.#core.config.isFromEnvironment) {
      const needless = forceProblem(chosen.value, votersOf(chosen.value).filter((id) => this.#canVote(id)));
      if (needless !== undefined) return queue.refuse(id, { code: "malformed_request", ...needless });
    }
    this.#propose(next.value, (failure) => failure ? queue.refuse(id, failure) : reply(), request);
  }

  /** Has a configuration chosen. A cluster without a file favours availability, and needs no majority. */
  #propose(
    value: Agreed,
    then: (failure?: Failure) => void,
    { force }: { readonly force?: boolean | undefined } = {},
  ): void {
    const { selfId, config, queue, peers } = this.#core;
    const base = this.#voter.chosen;
    const voters = votersOf(base.value);
    const able = voters.filter((id) =>
      id === selfId || peers.has(id) && (peers.isAlive(id) || peers.isUntried(id))
    );
    // A new directory would undo all that the cluster has agreed on since its file was written.
    const mayForce = config.isFromEnvironment && !this.#isUnjoined;
    if (force || mayForce && 2 * able.length <= voters.length) {
      mark("configuration: a change forced");
      this.#voter.learn(afterForce(base.number, value, { by: selfId, wallMs: queue.now.wallMs }));
      return this.#voter.answer(undefined, () => then());
    }
    this.#proposals.add(value, (failure) => {
      const isAlone = failure !== undefined && mayForce && this.#voter.chosen === base;
      return isAlone ? this.#propose(value, then, { force: true }) : then(failure);
    });
  }

  tick(): void {
    if (this.#isOver) return;
    if (
      this.#core.queue.now.monotonicMs - (this.#rival?.heardMs ?? Infinity) > RIVAL_MS
    ) {
      this.#rival = undefined;
      this.#core.warnings.clear("second_cluster");
    }
    this.#abstainIfGoneBack();
    this.#takeFirstVote();
    this.#voter.tick();
    this.#proposals.tick();
    this.#follow();
    this.#mover?.tick();
    if (this.#proposals.count === 0 && this.#isProposer) this.#proposeNext();
    this.#sendReports();
  }

  /** Called when the file of the configuration has been written. */
  onKept(): void {
    if (!this.#isOver) this.#follow();
  }

  invariants(): void {
    const { chosen } = this.#voter.durable.stored.vote;
    assert(
      this.#running.number === this.#core.config.agreement?.number,
      "the replica runs another configuration",
    );
    assert(
      chosen.value.identity !== this.#running.value.identity || chosen.number >= this.#running.number,
      "a configuration runs before it is on disk",
    );
    assert((this.#mover === undefined) === (this.#running.value.step === undefined), "a step has no mover");
  }

  #reportOf(id: ReplicaId): ConfigurationReport | undefined {
    const report = this.#heard.get(id)?.report;
    return report && !this.#isForeign(report) ? report : undefined;
  }

  get #facts(): MemberFacts {
    const { selfId: id, store } = this.#core;
    return { id, entryBytes: store.entryBytesMax ?? 0, tlsProblem: this.#options.tlsProblem() };
  }

  #canVote(id: ReplicaId): boolean {
    const report = id === this.#core.selfId ? this.report : this.#reportOf(id);
    // The previous release does not report that it abstains.
    return this.#isUp(id) && report !== undefined && !report.abstains && !this.#core.peers.older.includes(id);
  }

  #isUp(id: ReplicaId): boolean {
    const { selfId, peers } = this.#core;
    return id === selfId || peers.has(id) && peers.isAlive(id);
  }

  #isForeign({ identity }: { readonly identity?: string | undefined }): boolean {
    const own = this.#voter.chosen.value.identity;
    return identity !== undefined && own !== undefined && identity !== own;
  }

  #answer(to: ReplicaId, round: number, question: VoteMessage["question"]): void {
    this.#voter.answer(question, (answer) => this.#core.queue.send([to], { type: "voted", round, answer }));
  }

  /** Learns a configuration from any replica. Returns whether it belongs to this cluster. */
  #learn(from: ReplicaId, chosen: Known): boolean {
    const { core: { selfId, epoch, queue, warnings }, directory, isEmpty, formerEpochs } = this.#options;
    const first = this.#heard.get(from)?.firstEpoch;
    const belonging = belongingOf({
      selfId,
      from,
      own: this.#voter.chosen.value,
      theirs: chosen.value,
      isUnjoined: this.#isUnjoined,
      knowsFounders: directory.knowsFounders,
      hasPredecessor: directory.lineage.hasPredecessor,
      knew: first === undefined
        ? "none"
        : [epoch, ...formerEpochs].includes(first)
        ? "this directory"
        : "another directory",
    });
    if (belonging === "unrelated") return false;
    if (belonging === "own") return this.#learnOwn(chosen);
    if (belonging !== "rival" && isEmpty()) {
      if (!this.#isJoining) this.#join(chosen);
      return false;
    }
    const members = membersOf(chosen.value).join(" ");
    warnings.set("second_cluster", `another cluster of the same name lists ${selfId} too: ${members}`);
    this.#rival = { id: from, heardMs: queue.now.monotonicMs };
    if (belonging === "earlier") directory.onAstray();
    return false;
  }

  /** The directory first forgets that it was complete. After a crash it would otherwise count there, without keys. */
  #join(chosen: Known): void {
    mark("configuration: an empty cluster joins another one");
    this.#isJoining = true;
    this.#options.directory.beginAgain((isStored) => {
      this.#isJoining = false;
      if (!isStored) return;
      this.#voter.learn(chosen, { isForeign: true });
      this.#voter.change({ mayFound: undefined });
    });
  }

  /** Returns false for a configuration of another branch, on which no vote may build. */
  #learnOwn(chosen: Known): boolean {
    const { selfId, config } = this.#core;
    const own = this.#voter.chosen;
    if (chosen.number === own.number) {
      return own.number === 0 || branchOf(chosen.value) === branchOf(own.value);
    }
    if (chosen.number > own.number && isWithout(chosen.value, selfId)) {
      // A new replica may have been started before it is added.
      if (this.#isUnjoined) return true;
      if (this.#isOrphanedBy(chosen.value)) {
        mark("configuration: a member of a lost branch asks to hand over its keys");
        this.#orphaned = own;
        return false;
      }
      if (config.isFromEnvironment && !isWithout(own.value, selfId)) {
        this.#voter.change({ lastAsMember: own });
      }
    }
    this.#voter.learn(chosen);
    return true;
  }

  /**
   * A server without a file sets its data aside when it leaves. If it has joined on a branch that lost, the winners do
   * not know that it has any.
   */
  #isOrphanedBy({ absent = {}, forced }: Agreed): boolean {
    if ((forced?.number ?? 0) <= this.#voter.chosen.number) return false;
    const { core: { selfId, config }, isEmpty } = this.#options;
    const isStaying = !isWithout({ content: this.#voter.chosen.value.content }, selfId);
    return config.isFromEnvironment === true && isStaying && !Object.hasOwn(absent, selfId) && !isEmpty();
  }

  /** Whether the replica has only its own file, and does not know yet whether that is the cluster's. */
  get #isUnjoined(): boolean {
    return this.#voter.chosen.number === 0 && this.#options.directory.isNew;
  }

  /** Gives up a vote that the directory may have forgotten. */
  #abstainIfGoneBack(): void {
    const { incarnation } = this.#options.directory.lineage;
    if (this.#voter.latest.voter === incarnation) return;
    mark("configuration: an old copy gives up its vote");
    this.#voter.change({
      vote: { chosen: this.#voter.chosen, abstains: true },
      voter: incarnation,
      mayFound: undefined,
    });
    this.#proposals.pollAgain();
  }

  /** Takes a vote where there was nothing to forget. */
  #takeFirstVote(): void {
    const { core: { selfId, peers }, directory } = this.#options;
    const { vote: { chosen, abstains }, mayFound } = this.#voter.latest;
    const isFounder = mayFound && directory.isFounder;
    if (mayFound && !directory.isNew) this.#voter.change({ mayFound: undefined });
    if (!abstains) return;
    // An earlier directory can have voted only after a newer configuration, and no member knows one.
    const isJoining = chosen === this.#running && chosen.value.step === "copy" &&
      peers.ids().every((id) => this.#reportOf(id)?.number === chosen.number) &&
      !votersOf(chosen.value).includes(selfId);
    if (isFounder || isJoining) this.#voter.change({ vote: { chosen } });
  }

  /** The configuration after a change, if this replica may propose it. */
  #successor(change: Change, { checksAddresses = false } = {}): Result<Agreed, Failure> {
    const { core: { store }, entropy } = this.#options;
    const { value } = this.#voter.chosen;
    if (this.refusal !== undefined) return fail(this.refusal);
    if (this.#proposals.count >= PROPOSALS_MAX) {
      return fail({ code: "overloaded", message: `${PROPOSALS_MAX} changes are waiting; try again` });
    }
    const refuse = (problem: string) =>
      fail({ code: "malformed_request", message: `nothing has changed: ${problem}` } as const);
    const next = afterChange(value, change);
    if (!next.ok) return refuse(next.failure);
    const config = configOf(next.value);
    if (!config.ok) return refuse(problemsText(config.failure));
    const problem = checksAddresses && addressProblem(value, next.value, (id) => this.#isUp(id)) ||
      keysProblem(store.get(KEYS_KEY), config.value)?.message;
    if (problem) return refuse(problem);
    const others = this.#core.peers.ids().map((id) => factsIn(id, this.#reportOf(id) ?? {}, this.#isUp(id)));
    const objection = changeProblem(value, next.value, [this.#facts, ...others]);
    if (objection !== undefined) return fail({ code: "malformed_request", ...objection });
    const isView = this.#core.config.isFromEnvironment;
    if (isView && [...config.value.keyspaces.values()].some(({ mode }) => mode === "strong")) {
      return refuse(
        "a cluster without a cluster file changes its members without a majority, so it has no strong keyspaces",
      );
    }
    // The halves of a cluster without a file may each make the first change, and must know each other afterwards.
    const identity = value.identity ??
      (isView && membersOf(value).length > 1
        ? contentHash({ members: membersOf(value) })
        : `${entropy.uint32().toString(16)}.${entropy.uint32().toString(16)}`);
    return ok({
      ...next.value,
      format: FORMAT,
      identity,
      ...(value.identity === undefined && { founders: membersOf(value) }),
    });
  }

  /** Whether this is the live voter with the lowest id. Others may propose too, but would get in its way. */
  get #isProposer(): boolean {
    const { selfId, peers } = this.#core;
    // A former member may know no other member than this one.
    if (this.#returned !== undefined) return true;
    const isWish = this.#mover === undefined;
    if (isWish && this.#wish === undefined) return false;
    const isAble = (id: ReplicaId): boolean =>
      peers.isAlive(id) &&
      (!isWish || this.#reportOf(id)?.wish === this.#wish!.report.wish && !!this.#reportOf(id)?.edit);
    return votersOf(this.#running.value).find((id) => id === selfId || isAble(id)) === selfId;
  }

  #proposeNext(): void {
    const { peers } = this.#core;
    // A dead peer may never send what it has reported.
    if (this.#isBehindAny(peers.aliveOf(peers.ids()))) return;
    const { value } = this.#running;
    const returned = this.#returned;
    this.#returned = undefined;
    const next = this.#mover !== undefined
      ? this.#mover.next()
      : returned !== undefined
      ? afterReturn(value, returned)
      : this.#wish && this.#wished(this.#wish);
    if (next !== undefined && configOf(next).ok) this.#propose(next, () => {});
  }

  /** Whether a member that was removed while it was silent may still give its writes to the others. */
  #mayHandOver({ absent = {} }: Agreed, id: ReplicaId): boolean {
    const { queue, config } = this.#core;
    return Object.hasOwn(absent, id) && queue.now.wallMs < absent[id]!.at_ms + config.settings.hintAgeMaxMs;
  }

  /** The change that the files of all remaining members ask for. */
  #wished({ whole, placing, report: { edit, wish } }: Wish): Agreed | undefined {
    const { peers, warnings } = this.#core;
    const staying = peers.ids().filter((id) => !isWithout({ content: placing ?? whole }, id));
    // A single wrong file must not remove all other members.
    if (2 * (staying.length + 1) < peers.ids().length + 1) return undefined;
    const content = staying.every((id) => this.#reportOf(id)?.edit === edit)
      ? whole
      : staying.every((id) => this.#reportOf(id)?.wish === wish)
      ? placing
      : undefined;
    const next = content && this.#successor({ content });
    if (next?.ok === false) {
      warnings.set("edit", `the edited cluster files cannot be applied; ${next.failure.message}`);
    }
    return next?.ok ? next.value : undefined;
  }

  /** Takes the configuration that is on disk. */
  #follow(): void {
    const { core: { selfId, config, store, queue, peers, warnings }, log, take } = this.#options;
    const { durable, durable: { stored: { vote: { chosen } } } } = this.#voter;
    if (this.#turn !== undefined) return this.#restartInTurn(this.#turn);
    if (chosen === this.#followed || this.#preparing !== undefined) return;
    if (isWithout(chosen.value, selfId)) return this.#onRemoved(chosen);
    if (startProblem(chosen.value, selfId) !== undefined) return this.#end("restart");
    const next = runningConfig(durable);
    // Only a start deletes the data of a purge that this directory has missed.
    if (Object.keys(purgedIn(store, next)).length > 0) return this.#end("restart");
    const problem = keysProblem(store.get(KEYS_KEY), next)?.message;
    if (problem !== undefined) {
      return warnings.set("configuration", `cannot use configuration ${chosen.number}: ${problem}`);
    }
    if (needsRestart(config, next, selfId)) {
      const earlier = peers.ids().filter((id) => id < selfId && peers.isAlive(id));
      this.#turn = { earlier, endMs: queue.now.monotonicMs + TURN_MS };
      return;
    }
    if (chosen !== this.#prepared) return this.#prepare(chosen, next);
    for (const name of ["configuration", "second_cluster"]) warnings.clear(name);
    log.write("info", "the configuration has changed", {
      configuration: chosen.number,
      move: chosen.value.step,
    });
    this.#noteLostBranch(chosen);
    const isInOrder = chosen.number === this.#running.number + 1;
    const isHandedOver = this.#mover?.hasHandedOver === true;
    this.#running = this.#followed = chosen;
    take(next, {
      isWitnessed: isInOrder &&
        (chosen.value.step !== undefined || this.#mover === undefined || isHandedOver),
    });
    this.#begin();
    queue.tellHost("configured");
  }

  /**
   * Records the kinds of new keyspaces, which decide how the log is replayed. The write also ends after those of a
   * group or a deletion that has stopped, so that the next user of these keys reads what they left.
   */
  #prepare(chosen: Known, next: ClusterConfig): void {
    const { store, queue } = this.#core;
    const kinds = keysWrite(store.get(KEYS_KEY), next);
    if (kinds !== undefined && queue.isDiskFull) return;
    this.#preparing = chosen;
    queue.apply([kinds ?? { key: PROBE_KEY, value: new Uint8Array() }], ({ kind }) => {
      this.#preparing = undefined;
      if (this.#isOver) return;
      if (kind !== "applied" && kinds !== undefined) return;
      this.#prepared = chosen;
      this.#follow();
    });
  }

  #begin(): void {
    const { core: { selfId, warnings } } = this.#options;
    const { value: { content, step, restores } } = this.#running;
    this.#returned = undefined;
    if (restores === undefined) warnings.clear("restore");
    else {
      const text =
        `the restore of ${Object.keys(restores).join(", ")} is incomplete; unless it is still running, ` +
        "repeat the command, or keep the keys as they are with quartet client restore --cancel";
      warnings.set("restore", text);
    }
    const reportOf = (id: ReplicaId): ConfigurationReport | undefined => this.#reportOf(id);
    this.#mover = step && new Mover({ ...this.#options, reportOf }, this.#running);
    const edits = openEdits(this.#voter.durable);
    const placing = placingEdits(edits);
    const [whole, placed] = [
      withEdits(content, edits),
      placing.length > 0 ? withEdits(content, placing) : undefined,
    ];
    const report = { edit: tableHash(whole), ...(placed && { wish: tableHash(placed) }) };
    this.#wish = edits.length === 0 ? undefined : { whole, placing: placed, report };
    if (placing.length === 0) return warnings.clear("edit");
    warnings.set(
      "edit",
      `the cluster file of ${selfId} was edited (${
        editsText(placing)
      }), which takes effect when all replicas have been ` +
        "restarted with this edit; quartet client apply makes the change at once",
    );
  }

  #noteLostBranch({ value: { forced } }: Known): void {
    const { number } = this.#running;
    if (forced === undefined || number <= forced.after || number >= forced.number) return;
    mark("configuration: a branch lost to a forced change");
    const text =
      `${forced.by} has forced a change without this replica; changes after ${forced.after} are undone`;
    this.#options.log.write("warn", text, { configuration: number });
  }

  /** The replicas restart one after the other, so that the others serve meanwhile. */
  #restartInTurn(
    { earlier, endMs }: { readonly earlier: readonly ReplicaId[]; readonly endMs: number },
  ): void {
    const { peers, queue } = this.#core;
    const isBack = (id: ReplicaId): boolean =>
      peers.isCounted(id) && (this.#reportOf(id)?.running ?? 0) > this.#running.number;
    if (earlier.every(isBack) || queue.now.monotonicMs >= endMs) this.#end("restart");
  }

  #onRemoved(chosen: Known): void {
    this.#followed = chosen;
    this.#options.log.write("warn", "the cluster has removed this replica", { configuration: chosen.number });
  }

  /** A removed replica may be the only one that knows of its removal, so it stays until a member knows too. */
  #leaveIfKnown(from: ReplicaId, number: number): void {
    const { value } = this.#followed;
    if (this.#isOver || this.#followed === this.#running || number < this.#followed.number) return;
    // During a move it is not settled yet whether this replica is waited for.
    const mayGive = this.#mayHandOver(value, this.#core.selfId) ||
      this.#core.config.isFromEnvironment && value.step;
    if (!isWithout(value, from) && !mayGive) this.#end("leave");
  }

  #end(action: "restart" | "leave"): void {
    this.#isOver = true;
    this.#core.queue.tellHost(action);
  }

  /** Sends a heartbeat when the report has changed, and now and then while others wait for it. */
  #sendReports(): void {
    const { peers, queue } = this.#core;
    const { monotonicMs } = queue.now;
    const { report } = this;
    const isRemoved = this.#followed !== this.#running;
    const text = `${report.number} ${report.running} ${report.drained} ${
      report.waits === undefined
    } ${isRemoved}`;
    const isNews = text !== this.#reported && this.#reported !== "";
    this.#reported = text;
    const isAwaited = this.#mover !== undefined || isRemoved || this.#turn !== undefined;
    if (!isNews && !(isAwaited && monotonicMs - this.#reportedMs >= REPORT_MS)) return;
    this.#reportedMs = monotonicMs;
    if (isRemoved) {
      queue.send(membersOf(this.#followed.value), { type: "vote", round: 1, chosen: this.#followed });
    } else for (const id of peers.ids()) if (peers.isAlive(id)) peers.ping(id);
  }

  get #status(): ConfigStatus {
    const { selfId, peers: { older } } = this.#core;
    const { chosen: { number, value }, durable: { file } } = this.#voter;
    const waitsFor = number === this.#running.number ? this.#mover?.waitsFor : undefined;
    const differences = editsText(editsBetween(value.content, file.content));
    return {
      replica: selfId,
      number,
      running: this.#running.number,
      ...value,
      ...(waitsFor !== undefined && { waits_for: waitsFor }),
      ...(this.#isUnjoined && { unjoined: true }),
      ...(this.#voter.latest.vote.abstains && { abstains: true }),
      ...(differences !== "" && { file_differs: differences }),
      ...(older.length > 0 && { older }),
    };
  }
}

/** A hash that does not depend on the order of the members. */
function tableHash(content: Agreed["content"]): string {
  const members = memberTables(content).toSorted((a, b) => a.id < b.id ? -1 : 1);
  return contentHash({ ...content, replica: members });
}
