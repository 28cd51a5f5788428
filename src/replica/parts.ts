/**
 * The parts of a replica, in one list. Each is declared once, as a field of `Parts`, and `Replica` calls whichever
 * methods of `Part` it has. So no part can be forgotten in a tick, or when the configuration changes.
 *
 * The order of the fields is the order of these calls. A part may rely on those above it, and reaches those below it
 * only through callbacks. All parts add their effects to one `EffectQueue`.
 * @module
 */
import { Warnings } from "../base/warnings.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { DATA_RANGE } from "../placement/store_keys.ts";
import { entriesOf } from "../placement/store_pages.ts";
import type { Status } from "../protocol/status.ts";
import type { Heartbeat } from "../messages/heartbeat.ts";
import type { Reason } from "./core/failures.ts";
import { isFinal } from "./directory/states.ts";
import type { Taking } from "./configuration/adoption.ts";
import { Configuration } from "./configuration/configuration.ts";
import { Disposal } from "./configuration/disposal.ts";
import { Topology } from "./configuration/topology.ts";
import { Clock } from "./core/clock.ts";
import { ClockPushes } from "./core/clock_pushes.ts";
import { Questions } from "./core/questions.ts";
import { Lineage } from "./directory/lineage.ts";
import type { CollectingCore } from "./tombstones/collecting.ts";
import { Counters } from "./core/counters.ts";
import { EffectQueue } from "./core/effect_queue.ts";
import { Peers } from "./core/peers.ts";
import { LocalCopies } from "./eventual/local_copies.ts";
import { Forwards } from "./eventual/forwards.ts";
import { Reads } from "./eventual/reads.ts";
import { RecentWrites } from "./eventual/recent_writes.ts";
import { Scans } from "./eventual/scans.ts";
import { Writes } from "./eventual/writes.ts";
import { WriteBatches } from "./eventual/write_batches.ts";
import { NewVersions } from "./eventual/new_versions.ts";
import { ExpirySweep } from "./expiry/expiry_sweep.ts";
import { HintedHandoff } from "./feed/hinted_handoff.ts";
import { FeedLog } from "./feed/feed_log.ts";
import { FloorTables } from "./feed/floor_tables.ts";
import { Floors } from "./feed/floors.ts";
import { KeptFloors } from "./feed/kept_floors.ts";
import { Positions } from "./feed/positions.ts";
import { Journal } from "./journal.ts";
import { Filling } from "./repair/filling.ts";
import { Directory } from "./directory/directory.ts";
import type { ReplicaOptions } from "./options.ts";
import { Repairs } from "./repair/repairs.ts";
import { Requests } from "./requests.ts";
import { Coverage } from "./sessions/coverage.ts";
import { Groups } from "./strong/groups.ts";
import { StrongRequests } from "./strong/requests/requests.ts";
import { Collecting } from "./tombstones/collecting.ts";
import { HistoryMemory } from "./watch/history.ts";
import { REST_MS_MAX } from "./ticker.ts";
import { Watches } from "./watch/watches.ts";

export interface Part {
  /** Reads the state on disk, once, in the first tick. */
  recover?(): void;
  tick?(): void;
  /** Called after the configuration has changed. Requests in flight continue. */
  configure?(): void;
  /** Called when a peer has gone down, or has been removed from the cluster. */
  onDied?(id: ReplicaId): void;
  onReturned?(id: ReplicaId): void;
  /** Throws if the state is inconsistent. The simulator calls this after each step. */
  invariants?(): void;
}

/** The callbacks through which the parts reach the `Replica` that owns them. */
interface Whole {
  readonly isReady: () => boolean;
  readonly status: (options?: { readonly isBrief: boolean }) => Status;
  readonly take: (config: ClusterConfig, how: Taking) => void;
  readonly onPeer: (id: ReplicaId, state: "up" | "down") => void;
}

/**
 * The services that all parts share. This is a base class of `Parts`, so that `shared` exists before the field
 * initializers of `Parts` create the parts.
 */
class Services {
  readonly shared;

  constructor(options: ReplicaOptions, whole: Whole) {
    const queue = new EffectQueue();
    const topology = new Topology(options);
    const log = new Journal(options.log, () => queue.now);
    queue.meter.onSlow = (request) => log.onSlow(request);
    if (options.space !== undefined) queue.disk.attach(options.space, options.store);
    // Start the request numbers at a random value. Otherwise a late answer to a request from before a restart could
    // match a new request.
    let lastRound = options.entropy.uint32() * 1024;
    this.shared = {
      ...options,
      ...whole,
      selfId: options.id,
      isRestored: options.isRestored ?? false,
      warnings: options.warnings ?? new Warnings(),
      queue,
      log,
      clock: new Clock(),
      counters: new Counters(),
      nextRequestNumber: (): number => ++lastRound,
      topology,
      /** Only the eventual keyspaces. `topology.keyspaces` has the strong ones too. */
      keyspaces: topology.eventual,
      peerIds: topology.peerIds,
      spaces: topology.spaces,
      withTombstones: () => topology.withTombstones(),
      layout: (): string => topology.layout,
    };
  }
}

export class Parts extends Services {
  readonly #base = {
    ...this.shared,
    isRecovering: (): boolean => !this.directory.counts,
    isAlive: (peer: ReplicaId): boolean => this.peers.isAlive(peer),
    onObserved: (): void => this.onObserved(),
  };

  readonly topology = this.shared.topology;

  // The peers, and what they know about this replica's data directory.

  readonly peers: Peers = new Peers({
    ...this.#base,
    hasClusterChanged: () => this.directory.hasClusterChanged,
    onReplaced: (peer) => this.writeBatches.onReplaced(peer),
    reportFor: (peer) =>
      !this.shared.isReady() ? {} : {
        ...this.positions.reportFor(peer),
        ...this.lineage.reportFor(peer),
        ...this.pushes.report(),
        ...this.#reasonReport(),
        ...(this.configuration && { configuration: this.configuration.report }),
      },
    account: (peer) => this.floorTables.encode(peer, this.floors.report()),
    awaited: () => [...this.questions.awaited(), ...this.writeBatches.awaited()],
    isUninformed: (peer) => !this.positions.isTold(peer, this.writeBatches.sentUntil),
  });
  readonly lineage: Lineage = new Lineage({
    core: { ...this.shared, peers: this.peers },
    entropy: this.shared.entropy,
    onForgotten: (until) => {
      this.shared.clock.observe(until);
      this.positions.onWentBack(until);
    },
    onWentBack: () => this.directory.onWentBack(),
    exclude: (keyspace) => this.groups.exclude(keyspace),
    onSuperseded: () => [this.directory.onSuperseded()],
  });
  readonly questions = new Questions(this.#base);
  readonly pushes: ClockPushes = new ClockPushes({ ...this.#base, peers: this.peers });

  // The parts that track which writes each replica has received.

  readonly keptFloors = new KeptFloors(this.#base);
  readonly feedLog: FeedLog = new FeedLog({
    ...this.#base,
    settings: this.shared.config.settings,
    onGap: (peer) => this.positions.onGap(peer),
  });
  readonly positions: Positions = new Positions({
    ...this.#base,
    log: this.feedLog,
    isShared: () => this.topology.isShared,
    oldestMissing: (peer) => this.writeBatches.oldestMissing(peer),
  });
  readonly floors = new Floors({
    ...this.#base,
    positions: this.positions,
    keptFloors: this.keptFloors,
    isFull: (peer): boolean => this.peers.isFull(peer),
  });
  readonly floorTables: FloorTables = new FloorTables({ ...this.#base, peers: this.peers });
  readonly collecting = new Collecting({ ...this.#base, keptFloors: this.keptFloors, floors: this.floors });

  readonly #all = { ...this.#base, core: this.#newCore(), positions: this.positions };

  // The parts that decide whether this replica's data counts towards consistency levels, and that bring copies up to
  // date.

  readonly filling = new Filling(this.#all);
  readonly directory: Directory = new Directory({
    ...this.#all,
    lineage: this.lineage,
    allKeyspaces: this.topology.keyspaces,
    droppedSingles: () => this.configuration?.droppedSingles ?? [],
    filling: this.filling,
    isBehind: () => this.configuration?.isBehind === true,
    hasAgreedWith: (peer) => this.repairs.hasAgreedWith(peer),
  });
  readonly hintedHandoff = new HintedHandoff({ ...this.#all, log: this.feedLog });
  readonly repairs: Repairs = new Repairs({
    ...this.#all,
    filling: this.filling,
    isNew: () => this.directory.state === "new",
    onAgreed: (peer, until) => this.hintedHandoff.onCompared(peer, until),
    isAwaited: (peer) => this.hintedHandoff.needsComparison(peer),
  });
  readonly disposal: Disposal = new Disposal({
    ...this.#all,
    isBehind: () => this.configuration?.isBehind === true,
    isReleased: (keyspace) => this.#isReleased(keyspace),
    groupOf: (keyspace) => this.groups.get(keyspace)?.name,
    hasSuccessor: (keyspace, group) => (this.configuration?.successorsOf(keyspace, group) ?? []).length > 0,
    onKeptChanged: () => this.groups.configure(),
    newOffers: () => this.repairs.newOffers(),
  });

  readonly #historyMemory = new HistoryMemory();

  // Strong keyspaces.

  readonly groups: Groups = new Groups({
    ...this.#all,
    keyspaces: this.topology.keyspaces,
    historyMemory: this.#historyMemory,
    savedHistories: this.shared.savedHistories ?? new Map(),
    restMsMax: REST_MS_MAX,
    expiries: this.shared.leaves.expiries,
    observerOf: this.shared.witness,
    acceptLoss: this.shared.acceptLoss ?? [],
    directory: this.directory,
    mayKeep: (peer, keyspace) => this.configuration?.mayKeep(peer, keyspace) === true,
    isKept: (keyspace) => this.disposal.kept.includes(keyspace),
  });
  readonly strong = new StrongRequests({
    ...this.#all,
    groups: this.groups,
    expiries: this.shared.leaves.expiries,
  });

  // Eventual keyspaces.

  readonly coverage = new Coverage({
    ...this.#all,
    keptFloors: this.keptFloors,
    lacksKeysOf: (keyspace) => this.directory.lacksKeysOf(keyspace),
  });
  readonly versions = new NewVersions({ ...this.#all, directory: this.directory });
  readonly writeBatches = new WriteBatches({
    ...this.#all,
    versions: this.versions,
    log: this.feedLog,
    addSeen: this.coverage.addSeen,
  });
  readonly writes = new Writes({ ...this.#all, versions: this.versions, writeBatches: this.writeBatches });
  readonly reads = new Reads({ ...this.#all, coverage: this.coverage });
  readonly scans = new Scans(this.#all);
  readonly copies = new LocalCopies({ ...this.#all, coverage: this.coverage, directory: this.directory });
  readonly recentWrites = new RecentWrites(this.#all.core);
  readonly forwards: Forwards = new Forwards({
    ...this.#all,
    recentWrites: this.recentWrites,
    pushes: this.pushes,
    coordinate: (id, request, from) => this.requests.coordinate(id, request, from),
  });
  readonly expired = new ExpirySweep({ ...this.#all, index: this.shared.leaves.expiries });

  // All keyspaces.

  readonly watches = new Watches(this.#all.core, this.groups, this.#historyMemory);
  readonly traces = this.shared.queue.traces;
  readonly configuration: Configuration | undefined = this.shared.start && new Configuration({
    ...this.#all,
    start: this.shared.start,
    keyspaces: this.topology.keyspaces,
    formerEpochs: this.shared.formerEpochs ?? [],
    directory: this.directory,
    tlsProblem: () => this.shared.tlsProblem?.(),
    isEmpty: () => this.#isEmpty(),
    keeps: () => this.disposal.remaining,
    handedOver: () => this.groups.handedOver,
    isReleased: (keyspace) => this.#isReleased(keyspace),
    isComplete: () => this.directory.isUpToDate,
    hasWritesBefore: (round) => this.writeBatches.hasBatchBefore(round),
    hasOpenRequests: () => this.forwards.load.count + this.strong.load.count + this.reads.load > 0,
    compareWith: (peers) => this.repairs.compareWith(peers),
    newOffers: () => this.repairs.newOffers(),
    hasHintsFor: (peer) => this.feedLog.backlogOf(peer).size > 0,
    groups: () => this.groups.status().groups ?? [],
    unpurged: () => this.disposal.unpurged(),
  });
  readonly requests: Requests = new Requests({ ...this.#all, ...this, keyspaces: this.topology.keyspaces });

  /** Returns the parts that implement the method `name`, in the order of their declaration. */
  having<Name extends keyof Part>(name: Name): Pick<Required<Part>, Name>[] {
    // The type annotation makes the compiler reject a part whose method has a name from `Part`, but another
    // signature.
    const parts: (object & Part | undefined)[] = Object.values(this) as Parts[keyof Parts][];
    return parts.filter((part): part is Required<Part> => part?.[name] !== undefined);
  }

  /** Why this replica does not count towards levels or does not vote, with advice; undefined if nothing is wrong. */
  reason(): Reason | undefined {
    const noMember = this.configuration?.noMemberReason;
    if (noMember !== undefined) return { text: noMember, needsOperator: false, isNoMember: true };
    const text = [this.directory.reason, this.groups.reason].filter((each) => each !== undefined).join(". ");
    if (text === "") return undefined;
    return { text, needsOperator: isFinal(this.directory.state) || this.groups.remedies.length > 0 };
  }

  #reasonReport(): Pick<Heartbeat, "reason" | "needs_operator"> {
    const reason = this.reason();
    return reason === undefined ? {} : { reason: reason.text, needs_operator: reason.needsOperator };
  }

  /**
   * Raises the stored bound at which the hybrid clock restarts (its ceiling), so that after a restart the clock is not
   * behind the stamps that this replica has stored.
   */
  onObserved(): void {
    if (this.shared.isReady() && !this.shared.queue.isDiskFull) this.writes.renewCeiling({ isSeen: true });
  }

  #newCore(): CollectingCore {
    const { peers, questions, keptFloors, floors, collecting } = this;
    const { selfId, epoch, config, queue, store, counters, warnings, nextRequestNumber, isRecovering } =
      this.#base;
    const isCounted = (id: ReplicaId): boolean => id === selfId ? !isRecovering() : peers.isCounted(id);
    const reasonOf = (id: ReplicaId): Reason | undefined =>
      id === selfId ? this.reason() : peers.reasonOf(id);
    return {
      selfId,
      epoch,
      config,
      queue,
      store,
      counters,
      warnings,
      nextRequestNumber: nextRequestNumber,
      isRecovering,
      peers,
      questions,
      keptFloors,
      floors,
      collecting,
      isDialling: () => this.shared.isDialling?.() ?? false,
      command: this.shared.command,
      isLeftOut: () => this.directory.state === "left out",
      counted: (replicas) => replicas.filter(isCounted),
      uncounted: (replicas) =>
        replicas.filter((id) => !isCounted(id) && (id === selfId || peers.isAlive(id)))
          .map((id) => ({ id, reason: reasonOf(id) })),
      reasonOf,
    };
  }

  /** Whether the Raft group of a strong keyspace that has moved away no longer needs this replica's copy. */
  #isReleased(keyspace: string): boolean {
    const group = this.groups.get(keyspace);
    if (group?.name === undefined) return true;
    return this.configuration?.successorsOf(keyspace, group.name).some((name) => group.yieldTo(name)) ===
      true;
  }

  #isEmpty(): boolean {
    const hasKeys = !entriesOf(this.shared.store, DATA_RANGE)[Symbol.iterator]().next().done;
    const hasGroups = [...this.groups.all()].some((group) => !group.isUnfounded);
    return !hasKeys && !hasGroups && this.writes.load.count === 0 &&
      !this.writeBatches.hasBatchBefore(Infinity);
  }
}
