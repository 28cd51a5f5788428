/**
 * One replica as a deterministic state machine: events in, effects out. The replica uses no system clock and
 * no network, and gets its random numbers and stored data from its options.
 *
 * `step` passes each event to the part that owns it. `Requests` takes client requests; `Writes`, `Reads` and
 * `Scans` coordinate them, and `Forwards` sends them to other coordinators. `StrongRequests` and `Groups`
 * handle strong keyspaces. `Copies` answers peers. `CatchUp`, `Repairs` and `Filling` bring copies up to
 * date, `Peers` tracks the other members, and `Configuration` changes them. All parts add their effects to one `EffectQueue`.
 * @module
 */
import { assert, unreachable } from "../base/assert.ts";
import { mark } from "../base/mark.ts";
import { Warnings } from "../base/warnings.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { changeLive } from "../config/live.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { keysWrite, purgedIn } from "../placement/key_kinds.ts";
import { CEILING_KEY, DATA_RANGE, decodeStamp, KEYS_KEY } from "../placement/store_keys.ts";
import { entriesOf } from "../placement/store_pages.ts";
import type { Now } from "../ports.ts";
import { READ_BYTES_IN_FLIGHT_MAX } from "../protocol/limits.ts";
import type { Status } from "../protocol/status.ts";
import { Configuration, type Taking } from "./configuration/configuration.ts";
import type { ConfigurationStart } from "./configuration/stored.ts";
import { Topology } from "./configuration/topology.ts";
import { Clock } from "./core/clock.ts";
import { Questions } from "./core/questions.ts";
import type { CollectingCore } from "./tombstones/collecting.ts";
import { Counters, countMessage } from "./core/counters.ts";
import { EffectQueue } from "./core/effect_queue.ts";
import type { Arrival, Message } from "../messages/envelope.ts";
import type { Effect, Event } from "./core/event.ts";
import type { Uncounted } from "./core/failures.ts";
import { Peers } from "./core/peers.ts";
import type { ReplicaMetrics } from "./core/request_meter.ts";
import { Copies } from "./eventual/copies.ts";
import { Forwards } from "./eventual/forwards.ts";
import { Reads } from "./eventual/reads.ts";
import { Scans } from "./eventual/scans.ts";
import { Writes } from "./eventual/writes.ts";
import { Frames } from "./eventual/frames.ts";
import { NewVersions } from "./eventual/new_versions.ts";
import { ExpirySweep } from "./expiry/expiry_sweep.ts";
import { CatchUp } from "./feed/catch_up.ts";
import { FeedLog } from "./feed/feed_log.ts";
import { Floors } from "./feed/floors.ts";
import { KeptFloors } from "./feed/kept_floors.ts";
import { Positions } from "./feed/positions.ts";
import { healthOf } from "./health.ts";
import { Journal } from "./journal.ts";
import type { ReadMessage, WriteMessage } from "../messages/copies.ts";
import { Filling } from "./repair/filling.ts";
import { Directory } from "./directory/directory.ts";
import type { ReplicaOptions } from "./options.ts";
import { Repairs } from "./repair/repairs.ts";
import { Surplus } from "./configuration/surplus.ts";
import { Requests } from "./requests.ts";
import { Coverage } from "./sessions/coverage.ts";
import { Groups } from "./strong/groups.ts";
import { StrongRequests } from "./strong/requests.ts";
import { REST_MS_MAX } from "./ticker.ts";
import { Collecting } from "./tombstones/collecting.ts";
import { Watches } from "./watch/watches.ts";

/** The minimum interval between two probes of a full disk. */
const PROBE_INTERVAL_MS = 200;

/** After an event that may have started work, the replica does not rest for this long. */
const WORK_MS = 200;

/** One replica. */
export class Replica {
  readonly #options: ReplicaOptions;
  readonly #log: Journal;
  readonly #queue = new EffectQueue();
  readonly #counters = new Counters();
  readonly #topology: Topology;
  readonly #clock: Clock;
  readonly #core: CollectingCore;
  readonly #positions: Positions;
  readonly #collecting: Collecting;
  readonly #expired: ExpirySweep;
  readonly #filling: Filling;
  readonly #directory: Directory;
  readonly #feedLog: FeedLog;
  readonly #catchUp: CatchUp;
  readonly #repairs: Repairs;
  readonly #writes: Writes;
  readonly #reads: Reads;
  readonly #scans: Scans;
  readonly #copies: Copies;
  readonly #frames: Frames;
  readonly #forwards: Forwards;
  readonly #requests: Requests;
  /** The Raft groups of the strong keyspaces that have a copy on this replica. */
  readonly #groups: Groups;
  readonly #strong: StrongRequests;
  readonly #watches: Watches;
  readonly #configuration: Configuration | undefined;
  #surplus: Surplus;
  /** Whether all surplus is confirmed, or will be when the present move has ended. */
  #isConfirmed = false;
  /** Deletes the keyspaces that were purged while this directory was away, before anything else is read. */
  readonly #missedPurge: Surplus | undefined;
  #startedMs: number | undefined;
  #isReady = false;
  #probedMs = -Infinity;
  #workedMs = -Infinity;
  #lastRound: number;

  constructor(options: ReplicaOptions) {
    const { config, id, epoch } = options;
    const log = this.#log = new Journal(options.log, () => this.#queue.now);
    this.#queue.meter.onSlow = (request) => log.onSlow(request);
    assert(config.members.some((member) => member.id === id), () => `${id} is not a member`);
    this.#options = options;
    const queue = this.#queue;
    const { store } = options;
    if (options.space !== undefined) queue.disk.attach(options.space, store);
    const counters = this.#counters;
    // Round numbers start at a random value. Why: a late answer to a request from before a restart must not
    // match a new request.
    this.#lastRound = options.entropy.uint32() * 1024;
    const nextRound = (): number => ++this.#lastRound;
    const isRecovering = (): boolean => !this.#directory.counts;
    const warnings = options.warnings ?? new Warnings();
    const peers = new Peers({
      queue,
      store,
      config,
      selfId: id,
      epoch,
      isRecovering,
      isSettled: () => this.#directory.hasChanged,
      onReplaced: (peer) => this.#frames.onReplaced(peer),
      reportFor: (peer) =>
        this.#isReady
          ? {
            ...this.#positions.reportFor(peer),
            ...this.#directory.lineage.reportFor(peer),
            ...this.#reason(),
            ...(this.#configuration && { configuration: this.#configuration.report }),
          }
          : {},
      account: () => this.#core.floors.report(),
      awaited: () => [...this.#core.questions.awaited(), ...this.#frames.awaited()],
      isUninformed: (peer) => !this.#positions.isTold(peer, this.#frames.sentUntil),
      entropy: options.entropy,
      warnings,
    });
    const isCounted = (other: ReplicaId): boolean => other === id ? !isRecovering() : peers.isCounted(other);
    const counted = (replicas: readonly ReplicaId[]): ReplicaId[] => replicas.filter(isCounted);
    const reasonOf = (other: ReplicaId): string | undefined =>
      other === id ? this.#reason().reason : peers.reasonOf(other);
    const uncounted = (replicas: readonly ReplicaId[]): Uncounted[] =>
      replicas.filter((other) => !isCounted(other) && (other === id || peers.isAlive(other)))
        .map((other) => ({ id: other, reason: reasonOf(other) }));
    const topology = this.#topology = new Topology(options);
    const { eventual: keyspaces, spaces, peerIds } = topology;
    const clock = this.#clock = new Clock();
    const layout = (): string => topology.layout;
    const shared = {
      queue,
      store,
      counters,
      clock,
      config,
      selfId: id,
      epoch,
      peerIds,
      isRecovering,
    };
    const onGap = (peer: ReplicaId): void => positions.onGap(peer);
    const feedLog = this.#feedLog = new FeedLog({ ...shared, settings: config.settings, onGap });
    const positions: Positions = this.#positions = new Positions({
      ...shared,
      log: feedLog,
      isShared: () => topology.isShared,
      oldestMissing: (peer) => this.#frames.oldestMissing(peer),
    });
    const kept = new KeptFloors({ ...shared, layout, keyspaces });
    const isAlive = (peer: ReplicaId): boolean => peers.isAlive(peer);
    const onObserved = (): void => this.#onObserved();
    const floors = new Floors({ ...shared, positions, kept, spaces, layout, isAlive, onObserved });
    this.#collecting = new Collecting({ ...shared, kept, floors, spaces, warnings, isAlive });
    const core = {
      selfId: id,
      epoch,
      config,
      queue,
      store,
      counters,
      peers,
      warnings,
      questions: new Questions({ queue, nextRound }),
      kept,
      floors,
      collecting: this.#collecting,
      nextRound,
      isRecovering,
      isLeftOut: () => this.#directory.state === "left out",
      counted,
      uncounted,
      reasonOf,
    };
    this.#core = core;
    this.#filling = new Filling({ core, clock, log, keyspaces });
    const directory = this.#directory = new Directory({
      core,
      entropy: options.entropy,
      log,
      keyspaces,
      filling: this.#filling,
      isRestored: options.isRestored ?? false,
      isBehind: () => this.#configuration?.isBehind === true,
      hasAgreedWith: (peer) => this.#repairs.hasAgreedWith(peer),
      onForgotten: (until) => {
        clock.observe(until);
        positions.onWentBack(until);
      },
      excludeMembers: () => this.#groups.onWentBack(),
    });
    this.#expired = new ExpirySweep({ core, index: options.leaves.expiries, keyspaces: keyspaces.values() });
    const coverage = new Coverage({
      core,
      kept,
      positions,
      keyspaces,
      lacksKeysOf: (keyspace) => directory.lacksKeysOf(keyspace),
    });
    this.#catchUp = new CatchUp({ core, log: feedLog, keyspaces });
    const versions = new NewVersions({ core, directory });
    this.#frames = new Frames({ core, clock, versions, log: feedLog, positions, addSeen: coverage.addSeen });
    this.#writes = new Writes({ core, clock, versions, frames: this.#frames, keyspaces });
    this.#reads = new Reads({ core, clock, coverage, keyspaces });
    this.#scans = new Scans({ core, clock, keyspaces });
    this.#repairs = new Repairs({
      core,
      clock,
      leaves: options.leaves,
      log,
      entropy: options.entropy,
      keyspaces,
      filling: this.#filling,
      isNew: () => directory.state === "new",
      onObserved,
      positions,
      onAgreed: (peer, until) => this.#catchUp.onCompared(peer, until),
      isAwaited: (peer) => this.#catchUp.needsComparison(peer),
    });
    this.#copies = new Copies({
      positions,
      coverage,
      core,
      clock,
      log,
      keyspaces,
      directory,
      leaves: options.leaves,
    });
    this.#surplus = new Surplus({ core, config, leaves: options.leaves, isConfirmed: false });
    const dropped = purgedIn(store, config);
    const purging = Object.keys(dropped);
    if (purging.length > 0) {
      log.write("warn", "deletes keyspaces that were purged meanwhile", { keyspaces: purging.join(" ") });
    }
    this.#missedPurge = purging.length === 0 ? undefined : new Surplus({
      core,
      config: { ...config, moved: [], dropped, purging },
      leaves: options.leaves,
      isConfirmed: true,
      isLate: true,
    });
    this.#groups = new Groups({
      core,
      isKept: (keyspace) => this.#surplus.kept.includes(keyspace),
      clock,
      keyspaces: topology.keyspaces,
      entropy: options.entropy,
      witness: options.witness,
      acceptLoss: options.acceptLoss ?? [],
      isRestored: options.isRestored ?? false,
      directory,
      log,
    });
    this.#strong = new StrongRequests({ core, groups: this.#groups, expiries: options.leaves.expiries });
    this.#forwards = new Forwards({
      core,
      coordinate: (id, request, from) => this.#requests.coordinate(id, request, from),
    });
    this.#watches = new Watches(core, this.#groups);
    this.#configuration = options.start && this.#newConfiguration(options.start);
    this.#requests = new Requests({
      core,
      clock,
      keyspaces: topology.keyspaces,
      configuration: this.#configuration,
      groups: this.#groups,
      strong: this.#strong,
      writes: this.#writes,
      reads: this.#reads,
      forwards: this.#forwards,
      scans: this.#scans,
      copies: this.#copies,
      repairs: this.#repairs,
      watches: this.#watches,
      isReady: () => this.#isReady,
      status: () => this.status(),
    });
  }

  #newConfiguration(start: ConfigurationStart): Configuration {
    return new Configuration({
      core: this.#core,
      start,
      entropy: this.#options.entropy,
      log: this.#log,
      keyspaces: this.#topology.keyspaces,
      formerEpochs: this.#options.formerEpochs ?? [],
      directory: this.#directory,
      isEmpty: () => this.#isEmpty(),
      take: (config, how) => this.#take(config, how),
      tlsProblem: () => this.#options.tlsProblem?.(),
      keeps: () => this.#surplus.kept,
      handedOver: () => this.#groups.handedOver,
      isReleased: (keyspace) => this.#isReleased(keyspace),
      isComplete: () => this.#directory.isUpToDate,
      hasWritesBefore: (round) => this.#frames.hasFrameBefore(round),
      compareWith: (peers) => this.#repairs.compareWith(peers),
      hasHintsFor: (peer) => this.#feedLog.backlogOf(peer).size > 0,
      groups: () => this.#groups.status().groups ?? [],
      unpurged: () => this.#surplus.unpurged(),
    });
  }

  /** Makes all parts use another configuration. Requests in flight go on. */
  #take(next: ClusterConfig, { isWitnessed }: Taking): void {
    const { config, leaves } = this.#options;
    const topology = this.#topology;
    const { layout } = topology;
    const isClear = this.#surplus.close();
    this.#isConfirmed = isWitnessed && (config.formerMembers === undefined ? isClear : this.#isConfirmed);
    changeLive(config, next);
    leaves.configure(config);
    topology.update();
    const left = this.#core.peers.configure();
    this.#feedLog.setReaders(topology.peerIds);
    this.#positions.configure();
    this.#core.kept.configure();
    this.#core.floors.configure({ isMoved: layout !== topology.layout });
    this.#collecting.recover();
    this.#directory.lineage.configure();
    this.#filling.configure();
    this.#directory.configure();
    this.#expired.configure(topology.eventual.values());
    this.#reads.configure();
    this.#surplus = new Surplus({ core: this.#core, config, leaves, isConfirmed: this.#isConfirmed });
    this.#groups.configure();
    this.#repairs.configure();
    this.#watches.configure(topology.keyspaces);
    for (const id of left) this.#onDied(id);
  }

  /** Whether the group of a strong keyspace needs the copy of this replica no more. */
  #isReleased(keyspace: string): boolean {
    const name = this.#groups.get(keyspace)?.name;
    return name === undefined || this.#configuration?.isHandedOver(keyspace, name) === true;
  }

  #deleteSurplus(): void {
    for (const keyspace of this.#surplus.kept.filter((each) => this.#isReleased(each))) {
      this.#surplus.release(keyspace);
      this.#groups.configure();
    }
    this.#surplus.tick();
  }

  #isEmpty(): boolean {
    const hasKeys = !entriesOf(this.#core.store, DATA_RANGE)[Symbol.iterator]().next().done;
    const hasGroups = [...this.#groups.all()].some((group) => !group.isUnfounded);
    return !hasKeys && !hasGroups && this.#writes.load.count === 0 && !this.#frames.hasFrameBefore(Infinity);
  }

  /** Throws if the state is inconsistent. The simulator calls this after each step. */
  invariants(): void {
    if (!this.#isReady) return;
    this.#frames.invariants();
    this.#positions.invariants();
    this.#core.kept.invariants();
    this.#directory.invariants();
    this.#filling.invariants();
    for (const group of this.#groups.all()) group.invariants();
    this.#configuration?.invariants();
  }

  /** Whether a replica without peers is still about to count, to change its configuration, or to found its groups. */
  get isSettling(): boolean {
    if (this.#topology.peerIds.length > 0) return false;
    const isStoring = this.#directory.state === "founding" || this.#directory.state === "filled";
    return isStoring && !this.#queue.isDiskFull || this.#configuration?.isChanging === true ||
      !this.#groups.isEmpty && !this.#directory.lineage.hasListened;
  }

  /** Whether the state on disk has been read. */
  get isReady(): boolean {
    return this.#isReady;
  }

  /** Whether this replica leads a strong keyspace. */
  get isLeading(): boolean {
    return this.#groups.isLeading;
  }

  /** The flags that have yet to act, and so outlast a restart within the process. */
  get pendingFlags(): { readonly isRestored: boolean; readonly acceptLoss: readonly string[] } {
    const groups = [...this.#groups.all()];
    return {
      isRestored: groups.some(({ isRestoring }) => isRestoring),
      acceptLoss: groups.filter(({ isAcceptingLoss }) => isAcceptingLoss).map(({ keyspace }) =>
        keyspace.name
      ),
    };
  }

  /** Handles one event and returns its effects. */
  step(now: Now, event: Event): readonly Effect[] {
    this.#queue.now = now;
    if (isWork(event)) this.#workedMs = now.monotonicMs;
    switch (event.kind) {
      case "tick":
        this.#onTick();
        break;
      case "messages":
        this.#onMessages(event.from, event.messages);
        break;
      case "request":
        this.#requests.onRequest(event.id, event.request);
        break;
      case "stored":
        this.#queue.onStored(event.ticket, event.result);
        // The next commit includes the writes that arrived during the previous commit.
        this.#frames.close();
        break;
      case "kept":
        this.#queue.onKept(event.isKept);
        this.#configuration!.onKept();
        break;
      case "compacted":
        this.#queue.onCompacted(event.ticket, event.result);
        break;
      case "turn":
        if (!this.#queue.isStoring) this.#frames.close();
        this.#groups.endTurn();
        this.#watches.endTurn();
        this.#queue.endTurn();
        break;
      case "leaving":
        this.#groups.handOver();
        this.#watches.leave();
        break;
      case "rejected":
        this.#requests.onRejected(event.reason);
        break;
      case "link":
        this.#core.peers.onLink(event.peer, event.state, event.version);
        if (event.state === "down") this.#onDied(event.peer);
        break;
      default:
        unreachable(event);
    }
    return this.#core.peers.withHeartbeats(this.#queue.take());
  }

  /** How long the replica needs no tick, unless an event comes before. */
  restMs(): number {
    const { queue, queue: { now }, peers, questions } = this.#core;
    const isBusy = now.monotonicMs - this.#workedMs < WORK_MS || !this.#isReady ||
      this.#core.isRecovering() ||
      queue.meter.inFlight > 0 || queue.lacksSpace || !questions.isEmpty || this.#strong.load.count > 0 ||
      this.#repairs.isComparing || this.#feedLog.hasBacklog || !this.#directory.lineage.hasListened ||
      this.#configuration?.isAtRest === false;
    if (isBusy) return 0;
    const soonMs = peers.agreedWallMs() + REST_MS_MAX;
    const expiresSoon = (name: string): boolean => this.#options.leaves.expiries.mayHave(name, soonMs);
    if ([...this.#topology.eventual.keys()].some(expiresSoon)) return 0;
    let deadlineMs = peers.deadlineMs;
    for (const group of this.#groups.all()) {
      // Only the leader removes the expired values of a strong keyspace.
      if (group.isServing && expiresSoon(group.keyspace.name)) return 0;
      deadlineMs = Math.min(deadlineMs, group.deadlineMs);
    }
    return deadlineMs - now.monotonicMs;
  }

  #onTick(): void {
    const nowMs = this.#queue.now.monotonicMs;
    if (this.#startedMs === undefined) {
      if (this.#missedPurge?.unpurged() !== undefined) return this.#missedPurge.tick();
      this.#startedMs = nowMs;
      this.#recover();
    }
    const { returned, died } = this.#core.peers.tick();
    for (const id of returned) {
      this.#log.onPeer(id, "up");
      this.#repairs.onReturned(id);
    }
    for (const id of died) this.#onDied(id);
    this.#directory.lineage.tick();
    this.#writes.tick();
    this.#frames.tick();
    this.#reads.tick();
    if (this.#isReady) this.#positions.tick();
    this.#core.questions.tick();
    this.#forwards.tick();
    if (this.#isReady) this.#groups.tick();
    this.#strong.tick();
    this.#watches.tick();
    this.#scans.tick();
    this.#queue.traces.tick();
    this.#directory.tick();
    this.#filling.tick();
    if (this.#isReady) this.#catchUp.tick();
    if (this.#isReady) this.#repairs.tick();
    // The next configuration may need these keys again.
    if (!this.#core.isRecovering() && !this.#configuration?.isBehind) this.#deleteSurplus();
    this.#configuration?.tick();
    if (this.#isReady) this.#expired.tick();
    if (this.#isReady) this.#collecting.tick();
    if (this.#options.memory) this.#queue.memory.tick(nowMs, this.#options.memory, this.#core);
    if (this.#queue.isDiskFull && nowMs - this.#probedMs >= PROBE_INTERVAL_MS) {
      this.#probedMs = nowMs;
      mark("replica: full disk probed");
      this.#queue.probe();
    }
  }

  /** Reads the state on disk and marks the replica as ready. */
  #recover(): void {
    const { store, config } = this.#core;
    // The kinds of new keyspaces come first in the log. If the disk is full, a later start records them.
    const kinds = keysWrite(store.get(KEYS_KEY), config);
    if (kinds !== undefined) this.#queue.apply([kinds], () => {});
    const ceiling = store.get(CEILING_KEY);
    this.#clock.recover(ceiling && decodeStamp(ceiling));
    this.#directory.lineage.recover();
    this.#core.kept.recover();
    // Copies from different times have different floors, and each may have keys that the others lack.
    if (this.#options.isRestored) this.#core.kept.reset();
    this.#core.floors.recover();
    this.#collecting.recover();
    this.#filling.recover();
    this.#directory.recover();
    this.#core.peers.recover();
    this.#positions.recover();
    this.#groups.recover();
    this.#isReady = true;
    this.#configuration?.recover();
    if (this.#options.isRestored) this.#directory.lineage.onRestored();
  }

  /** Why this replica does not count or vote, and what to do. */
  #reason(): Pick<Status, "reason"> {
    const reason = [this.#directory.reason, this.#groups.reason].filter((each) => each !== undefined).join(
      ". ",
    );
    return reason === "" ? {} : { reason };
  }

  #onDied(id: ReplicaId): void {
    this.#log.onPeer(id, "down");
    this.#frames.onDied(id);
    this.#core.questions.onDied(id);
    this.#groups.onDied(id);
    this.#catchUp.onDied(id);
    this.#repairs.onDied(id);
  }

  #onMessages(from: ReplicaId, messages: readonly Arrival[]): void {
    const allowance = { bytes: READ_BYTES_IN_FLIGHT_MAX };
    for (let i = 0; i < messages.length; i++) {
      const message = messages[i]!;
      countMessage(this.#counters, message);
      if (message.heartbeat !== undefined && this.#accepts(from, message.heartbeat)) {
        this.#core.peers.onCarried();
        this.#onMessage(from, message.heartbeat);
      }
      if (!this.#accepts(from, message)) continue;
      if (message.type === "write") this.#copies.onWrite(from, message);
      else if (message.type === "read") this.#copies.onRead(from, message, allowance);
      else this.#onMessage(from, message);
    }
    this.#onObserved();
  }

  /** Passes on what concerns the configuration. Returns whether the other parts may handle the message. */
  #accepts(from: ReplicaId, message: Message): boolean {
    const configuration = this.#isReady ? this.#configuration : undefined;
    const isPeer = this.#core.peers.has(from);
    switch (message.type) {
      case "heartbeat":
      case "heartbeat_ack":
        return configuration?.onHeartbeat(from, message) ?? isPeer;
      case "vote":
      case "voted":
        configuration?.onMessage(from, message, {
          isChecked: !isPeer || this.#directory.lineage.accepts(from, "group"),
        });
        return false;
      default:
        return isPeer && configuration?.accepts(from) !== false &&
          this.#directory.lineage.accepts(from, message.type);
    }
  }

  /**
   * Raises the clock ceiling if necessary. Why: after a restart the local clock should not lag behind the
   * stored stamps.
   */
  #onObserved(): void {
    if (this.#isReady && !this.#queue.isDiskFull) this.#writes.renewCeiling({ isSeen: true });
  }

  #onMessage(from: ReplicaId, message: Exclude<Message, WriteMessage | ReadMessage>): void {
    switch (message.type) {
      case "heartbeat":
      case "heartbeat_ack":
        if (this.#isReady) this.#directory.lineage.onHeartbeat(from, message);
        this.#positions.onHeartbeat(from, message);
        this.#core.peers.onHeartbeat(from, message);
        this.#forwards.onHeard(from);
        // The floors of another cluster would leave this directory out.
        if (this.#configuration?.mayBeForeign(from)) return;
        if (this.#core.peers.isRecovered) this.#collecting.onHeartbeat(from, message);
        return this.#directory.onHeartbeat(from, message);
      case "vote":
      case "voted":
        return;
      case "forward":
        return this.#forwards.onForward(from, message);
      case "group":
        // Group messages are ignored until the replica is ready. Why: the votes and logs on the local disk
        // must be read first.
        if (this.#isReady) this.#groups.onMessage(from, message);
        return;
      case "fill":
        return this.#copies.onFill(from, message);
      case "filled":
        return this.#filling.onFilled(from, message);
      case "scan":
        return this.#scans.onScan(from, message);
      case "written":
      case "refused":
        if (this.#frames.onAnswer(from, message) || this.#core.questions.onAnswer(from, message)) return;
        return mark("replica: late acknowledgement ignored");
      case "answer":
      case "scanned":
      case "forwarded":
      case "compared":
      case "listed":
      case "given":
        if (!this.#core.questions.onAnswer(from, message)) mark("replica: late answer ignored");
        return;
      default:
        return this.#repairs.onMessage(from, message);
    }
  }

  /** Request counts and durations since startup, and the current load. */
  metrics(): ReplicaMetrics {
    const { meter, waitingBytes } = this.#queue;
    return { ...meter.read(), requestsInFlight: meter.inFlight, storeBytesWaiting: waitingBytes };
  }

  /** The answer to a `status` request. */
  status(): Status {
    const { config, id, epoch, version } = this.#options;
    const { peers } = this.#core;
    const warnings = this.#core.warnings.list();
    const remedies = [
      ...this.#configuration?.remedies ?? [],
      ...this.#directory.remedies,
      ...this.#groups.remedies,
    ];
    const status = {
      id,
      cluster: config.cluster,
      ...this.#configuration?.status(),
      epoch,
      directory: this.#directory.state,
      version,
      ready: this.#requests.refusal === undefined,
      recovering: !this.#directory.counts,
      ...this.#reason(),
      ...(remedies.length > 0 && { remedies }),
      disk_full: this.#queue.lacksSpace,
      uptime_ms: Math.round(this.#queue.now.monotonicMs - (this.#startedMs ?? this.#queue.now.monotonicMs)),
      wall_ms: this.#queue.now.wallMs,
      ...this.#options.hostStatus?.(),
      ...(warnings.length > 0 && { warnings }),
      peers: peers.ids().map((peer) => ({
        ...peers.status(peer, this.#feedLog.waiting(peer)),
        ...this.#repairs.status(peer),
        ...this.#positions.status(peer, peers.originOf(peer)),
      })),
      ...this.#collecting.status(),
      ...this.#groups.status(),
      requests: this.#queue.meter.byKeyspace(),
      ...this.#queue.meter.failures(this.#queue.now.monotonicMs),
      ...(this.#log.events.length > 0 && { events: [...this.#log.events] }),
      counters: {
        ...this.#counters.all(),
        keys_filled: this.#filling.keysFilled,
        ...this.#options.gauges?.(),
      },
    };
    return {
      ...status,
      ...healthOf(status, this.#topology.keyspaces.values(), config.settings, peers.leadMs()),
    };
  }
}

/** False for the events that an idle replica has too. */
function isWork(event: Event): boolean {
  switch (event.kind) {
    case "tick":
    case "turn":
      return false;
    case "link":
      return event.state !== "heard";
    case "request":
      return event.request.op !== "status" && event.request.op !== "config";
    case "messages":
      return !event.messages.every(isRoutine);
    default:
      return true;
  }
}

/** Messages that bring data cause a write, which counts as work. */
function isRoutine(message: Message): boolean {
  if (message.type === "group") return message.body.kind === "append" || message.body.kind === "appended";
  return ["heartbeat", "heartbeat_ack", "compare", "compared", "passed"].includes(message.type);
}
