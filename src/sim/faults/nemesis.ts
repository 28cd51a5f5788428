/** Starts and ends the faults of a run. @module */
import { unreachable } from "../../base/assert.ts";
import { Random } from "../../base/random.ts";
import type { DiskLoss, HistoryFault } from "../../checker/history/history.ts";
import { type ClusterConfig, parseClusterConfig } from "../../config/cluster.ts";
import { isSameContent } from "../../config/agreed.ts";
import { digestOf } from "../../config/digest.ts";
import { withEdits } from "../../config/edits.ts";
import type { Fault, FaultKind } from "../scenario/scenario.ts";
import type { SimNetwork } from "../world/sim_network.ts";
import type { Death, SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";
import type { Disturbances } from "./disturbances.ts";
import { Operator } from "./operator.ts";
import { isRole, resolveRoles } from "./roles.ts";

/** Limit on the time by which one restart can advance a replica's clock (`replica/core/clock.ts`). */
const RESTART_SPREAD_MS = 1100;

/** Interval between two checks while a fault waits, for example for a leader to be elected. */
const LOOK_MS = 25;

/** Delay before a replica restarts after its damaged data directory was wiped. */
const REBUILD_MS = 500;

/** The time after which an operator notices that an edit has not taken effect. */
const APPLY_MS = 2000;

/** The parts of a run that a nemesis needs. */
export interface NemesisOptions {
  readonly world: SimWorld;
  readonly network: SimNetwork;
  readonly replicas: readonly SimReplica[];
  readonly disturbances: Disturbances;
  /** Returns the cluster file after a change. Changes are numbered from 1. */
  readonly fileAfter: (change: number) => ClusterConfig;
  /** Asks the running cluster for the configuration after a change. The machines of `gone` are lost. */
  readonly move: (change: number, gone: readonly string[]) => void;
  /** Whether a member is new and still copying keys. */
  readonly isJoining: (id: string) => boolean;
  /** Whether members or keys are moving. */
  readonly isMoving: () => boolean;
  /** Whether a lost machine has not been replaced yet. */
  readonly hasGone: () => boolean;
  /** Whether a fault other than a configuration change may start now. */
  readonly mayStrike: () => boolean;
  /** Called when several members go back in time, so that strong keyspaces may begin another history. */
  readonly onForked: () => void;
  /** Returns the leader of the first strong keyspace; undefined if there is none. */
  readonly leader: () => string | undefined;
}

/** Several directories that were put back at `atMs`. The oldest copy was made at `copiedMs`. */
export interface Rollback {
  readonly replicas: readonly string[];
  readonly copiedMs: number;
  readonly atMs: number;
}

/** The faults of one run. */
export class Nemesis {
  readonly diskLosses: DiskLoss[] = [];
  readonly rollbacks: Rollback[] = [];
  /** The faults injected so far, for the timeline. */
  readonly struck: HistoryFault[] = [];
  /** The number of faults by kind. Crashes and disk faults count once for each replica. */
  readonly counts = new Map<FaultKind, number>();
  readonly #options: NemesisOptions;
  /** Faults that wait for an acknowledged write. Each acknowledged write triggers one fault. */
  readonly #armed: Fault[] = [];
  /** Faults that wait for syncs on the first replica in their list, with the number of syncs left. */
  #awaitingSync: { readonly fault: Fault; count: number }[] = [];
  /** Incremented by `heal`, which thereby cancels the scheduled starts and ends of faults. */
  #era = 0;
  /** The time of each replica's copy. */
  readonly #copiedMs = new Map<SimReplica, number>();
  #operator: Operator | undefined;
  /** The last change that was made by editing the files. */
  #fileChange = 0;

  constructor(options: NemesisOptions) {
    this.#options = options;
  }

  /**
   * An upper bound for the difference between two replicas' clocks: the skew of their wall clocks, plus
   * `RESTART_SPREAD_MS` for each restart, plus another `RESTART_SPREAD_MS` as a margin.
   */
  get clockSpreadMs(): number {
    const { world, replicas } = this.#options;
    const bounds = replicas.map(({ clock }) => clock.bounds(world.queue.nowMs));
    // A spare replica may never have started.
    const restartCount = replicas.reduce((sum, { startCount }) => sum + Math.max(0, startCount - 1), 0);
    return Math.max(...bounds.map(({ greatestMs }) => greatestMs)) -
      Math.min(...bounds.map(({ leastMs }) => leastMs)) + RESTART_SPREAD_MS * (restartCount + 1);
  }

  /** The last time at which an operator had to restart replicas. */
  get operatedMs(): number {
    return this.#operator?.busyMs ?? -Infinity;
  }

  /** Schedules all faults. */
  start(faults: readonly Fault[]): void {
    for (const fault of faults) {
      this.#later(fault.atMs, () => {
        if (!this.#mayBegin(fault)) return;
        if (fault.onAck) this.#armed.push(fault);
        else if (fault.onSync) this.#awaitingSync.push({ fault, count: fault.count });
        else this.strike(fault);
      });
    }
  }

  /**
   * Called when a replica acknowledged a write to a client. Triggers the next fault that waits for a write.
   */
  onAcknowledged(coordinator: SimReplica): void {
    const fault = this.#armed.shift();
    if (fault === undefined) return;
    const replicas = fault.replicas.length > 0 ? fault.replicas : [coordinator.id];
    this.#later(fault.delayMs, () => {
      if (this.#mayBegin(fault)) this.strike({ ...fault, replicas });
    });
  }

  /** Called when a disk starts a sync. Triggers the fault that waits for this sync. */
  onSync({ id }: SimReplica): void {
    const waiting = this.#awaitingSync.find(({ fault }) => fault.replicas[0] === id);
    if (waiting === undefined || --waiting.count > 0) return;
    this.#awaitingSync = this.#awaitingSync.filter((other) => other !== waiting);
    const { fault } = waiting;
    this.#later(fault.delayMs, () => {
      if (this.#mayBegin(fault)) this.strike(fault);
    });
  }

  /**
   * Called when a replica refuses to start with a damaged data directory. Wipes the directory, as an operator
   * would.
   */
  onCorrupt(replica: SimReplica): void {
    this.#lose(replica);
    replica.crash("wipe");
    this.#startAfter(replica, REBUILD_MS);
  }

  /** Rebuilds a replica that has missed deletes, unless other directories are copies too. */
  onLeftOut(replica: SimReplica): void {
    if (this.#operator === undefined) this.onCorrupt(replica);
  }

  /** Called when a replica has lost the data in a damaged table, but keeps running. */
  onLost(replica: SimReplica): void {
    this.#lose(replica);
  }

  /**
   * Ends all active faults, cancels scheduled faults, and starts the members that are down. Clocks keep their
   * skew, and moves of keys continue.
   */
  heal(): void {
    this.#era++;
    this.#armed.length = 0;
    this.#awaitingSync = [];
    this.#options.world.trace("heal");
    this.#options.network.heal();
    for (const replica of this.#options.replicas) {
      replica.mend();
      replica.resume();
      if (replica.isDown) replica.start();
    }
    if (this.#fileChange > 0) this.#later(APPLY_MS, () => this.#applyIfApart());
  }

  /**
   * Before the first change, a new directory takes an edited file for its configuration, and the others refuse it while
   * their edit waits for it. The operator then runs `apply`, as the warning says.
   */
  #applyIfApart(): void {
    const running = this.#options.replicas.filter(({ isMember, isUp }) => isMember && isUp).map((
      { config },
    ) => config);
    const digests = new Set(running.map((config) => JSON.stringify(digestOf(config))));
    const isUnchanged = running.every(({ agreement }) => agreement?.number === 0);
    if (!isUnchanged) return;
    if (digests.size <= 1) return this.#later(APPLY_MS, () => this.#applyIfApart());
    this.#options.move(this.#fileChange, []);
    this.#later(APPLY_MS, () => this.#undoEditIfApart());
  }

  /** If `apply` finds no majority without the refused replicas, the operator starts them with the former file. */
  #undoEditIfApart(): void {
    const { replicas, fileAfter } = this.#options;
    if (replicas.some(({ config }) => (config.agreement?.number ?? 0) > 0)) return;
    const file = fileAfter(0);
    for (const replica of replicas) {
      const isFounder = file.members.some(({ id }) => id === replica.id);
      if (!replica.isUp || !isFounder || isSameContent(digestOf(replica.config), digestOf(file))) continue;
      replica.file = file;
      replica.restart({});
    }
  }

  /**
   * Whether a fault may start now. A configuration change may always start, because later requests may depend
   * on the new configuration. So may the correction of a clock, which ends a fault.
   */
  #mayBegin({ kind, skewMs }: Fault): boolean {
    if (kind === "clock" && skewMs === 0) return true;
    return kind === "reconfigure" || kind === "move" || this.#options.mayStrike();
  }

  /**
   * Starts a fault now or, if the fault needs a leader, as soon as a leader is elected. `wipe` and `rot` have
   * further conditions (see `FAULT_KINDS`).
   */
  strike(fault: Fault): void {
    if (!fault.replicas.some(isRole)) return this.#strike(fault);
    const { world, replicas, leader } = this.#options;
    const targets = resolveRoles(fault.replicas, {
      running: replicas.filter(({ isUp }) => isUp).map(({ id }) => id),
      leader: leader(),
      random: world.draw(`roles at ${world.queue.nowMs}`),
    });
    if (targets === undefined) this.#later(LOOK_MS, () => this.strike(fault));
    else this.#strike({ ...fault, replicas: targets });
  }

  #strike(fault: Fault): void {
    const victims = this.#options.replicas.filter(({ id }) => fault.replicas.includes(id));
    this.#options.world.trace(`fault ${fault.kind} ${fault.replicas.join(" ")}`);
    for (const { id } of victims) this.#options.disturbances.note(id);
    switch (fault.kind) {
      case "kill":
      case "power":
        for (const replica of victims) this.#crash(replica, fault.kind, fault);
        return;
      case "wipe":
      case "rot":
        for (const replica of victims) this.#damageDirectory(replica, fault);
        return;
      case "copy":
        for (const [index, replica] of victims.entries()) {
          this.#later(index * fault.delayMs, () => this.#copy(replica, fault));
        }
        return;
      case "restore":
        return this.#restore(victims, fault);
      case "pause":
        this.#note(fault, "paused");
        for (const replica of victims) replica.pause();
        return this.#end(fault, () => victims.forEach((replica) => replica.resume()));
      case "partition":
        return this.#cut(fault, { isBothWays: true });
      case "one_way":
        return this.#cut(fault, { isBothWays: false });
      case "slow_link":
        return this.#slow(fault);
      case "reset":
        this.#note(fault, `connections to ${this.#peersOf(fault).join(", ")} break`);
        for (const [from, to] of this.#ways(fault)) {
          this.#options.network.reset(from, to);
          this.#options.disturbances.note(`${from}>${to}`);
        }
        return;
      case "clock":
        this.#note(
          { ...fault, forMs: 0 },
          `clock ${fault.skewMs < 0 ? "−" : "+"}${Math.abs(fault.skewMs)} ms from true time`,
        );
        for (const replica of victims) replica.clock.set(this.#options.world.queue.nowMs, fault.skewMs);
        return;
      case "slow_disk":
      case "short_writes":
      case "full_disk":
      case "failed_sync":
        for (const replica of victims) this.#disturbDisk(replica, fault);
        return;
      case "reconfigure": {
        this.#note(
          { ...fault, replicas: [] },
          `stopped, then started with configuration change ${fault.change}`,
        );
        const file = this.#options.fileAfter(this.#fileChange = fault.change);
        for (const replica of this.#options.replicas) {
          replica.crash("kill");
          // A replica that the edit removes keeps its file.
          if (file.members.some(({ id }) => id === replica.id)) replica.file = file;
          this.#startAfter(replica, fault.forMs);
        }
        return this.#later(fault.forMs + APPLY_MS, () => this.#applyIfApart());
      }
      case "edit":
        for (const replica of victims) {
          const { content, settings: { failureTimeoutMs } } = replica.file;
          const edit = { path: ["settings", "failure_timeout_ms"], value: failureTimeoutMs + 1 };
          const file = parseClusterConfig(withEdits(content, [edit]));
          if (file.ok) replica.file = file.value;
          this.#crash(replica, "kill", fault);
        }
        return;
      case "move": {
        this.#note({ ...fault, replicas: [] }, `configuration change ${fault.change} requested`);
        const lost = !this.#options.isMoving() && this.#mayLose(victims) ? victims : [];
        for (const replica of lost) {
          this.#lose(replica);
          replica.crash("wipe");
        }
        return this.#options.move(fault.change, lost.map(({ id }) => id));
      }
      default:
        unreachable(fault.kind);
    }
  }

  #crash(replica: SimReplica, death: Death, fault: Fault): void {
    this.#note({ ...fault, replicas: [replica.id] }, death === "power" ? "without power" : "killed");
    replica.crash(death);
    if (fault.forMs > 0) this.#startAfter(replica, fault.forMs);
  }

  /**
   * Whether these members may lose data: all members are up, and the others have undamaged copies. New members that
   * are still copying keys are ignored.
   */
  #mayLose(victims: readonly SimReplica[]): boolean {
    const members = this.#options.replicas.filter(({ id, isMember }) =>
      isMember && !this.#options.isJoining(id)
    );
    return victims.every(({ isMember }) => isMember) && !this.#options.hasGone() &&
      members.every((each) =>
        each.isUp && !each.isRecovering && (victims.includes(each) || !each.hasHiddenDamage)
      );
  }

  #copy(replica: SimReplica, fault: Fault): void {
    if (!replica.isUp) return;
    if (!replica.copy()) return this.#later(LOOK_MS, () => this.#copy(replica, fault));
    this.#copiedMs.set(replica, this.#options.world.queue.nowMs);
    if (fault.count > 0) return this.#note({ ...fault, replicas: [replica.id] }, "copied while it runs");
    this.#crash(replica, "kill", { ...fault, forMs: REBUILD_MS });
  }

  #restore(victims: readonly SimReplica[], fault: Fault): void {
    const others = this.#options.replicas.filter((each) => each.isMember && !victims.includes(each));
    const mayBegin = this.#mayLose(victims) && others.every(({ isUp }) => isUp);
    if (!mayBegin || !victims.every((replica) => replica.hasOldCopy(others))) return;
    this.#note(fault, "put back from an older copy");
    const { world, replicas, onForked } = this.#options;
    const ids = victims.map(({ id }) => id);
    const copiedMs = Math.min(...victims.map((replica) => this.#copiedMs.get(replica)!));
    if (victims.length > 1) {
      onForked();
      this.rollbacks.push({ replicas: ids, copiedMs, atMs: world.queue.nowMs });
    }
    if (victims.length > 1 && fault.count > 0) {
      this.#operator ??= new Operator(world, replicas, () => {
        onForked();
        // Keys that were deleted after the copies may return.
        for (const replica of others) this.#lose(replica, copiedMs);
      });
    }
    for (const replica of victims) {
      this.#lose(replica, copiedMs);
      replica.restore({ isRestored: others.length === 0, alsoOld: fault.count > 0 ? ids : [] });
      if (fault.forMs > 0) this.#startAfter(replica, fault.forMs);
    }
  }

  /** Wipes or damages a directory. */
  #damageDirectory(replica: SimReplica, fault: Fault): void {
    if (!this.#mayLose([replica])) return;
    if (fault.kind === "wipe") {
      this.#lose(replica);
      this.#note({ ...fault, replicas: [replica.id] }, "loses its directory");
      replica.crash("wipe");
    } else {
      if (!replica.rot(new Random(fault.seed))) return;
      this.#note({ ...fault, replicas: [replica.id] }, "killed, one file damaged");
      replica.crash("kill");
    }
    if (fault.forMs > 0) this.#startAfter(replica, fault.forMs);
  }

  #disturbDisk(replica: SimReplica, fault: Fault): void {
    const { disk } = replica;
    switch (fault.kind) {
      case "slow_disk":
        disk.syncMs = { first: fault.firstMs, last: Math.max(fault.firstMs, fault.lastMs) };
        break;
      case "short_writes":
        disk.shortWritesPerMille = fault.perMille;
        break;
      case "full_disk":
        disk.bytesMax = disk.usedBytes() + fault.growthBytes;
        disk.writableBytes = fault.bytes;
        break;
      case "failed_sync":
        disk.failingSyncs = fault.count;
        return this.#note({ ...fault, forMs: 0, replicas: [replica.id] }, "a sync fails");
    }
    this.#note({ ...fault, replicas: [replica.id] }, fault.kind.replace("_", " "));
    this.#end(fault, () => replica.mend(disk));
  }

  #cut(fault: Fault, { isBothWays }: { readonly isBothWays: boolean }): void {
    const peers = this.#peersOf(fault).join(", ");
    this.#note(fault, isBothWays ? `cut off from ${peers}` : `one-way partition to ${peers}`);
    const ways = this.#ways(fault);
    if (isBothWays) ways.push(...ways.map(([from, to]): [string, string] => [to, from]));
    const { network } = this.#options;
    for (const [from, to] of ways) network.block(from, to);
    this.#end(fault, () => ways.forEach(([from, to]) => network.unblock(from, to)));
  }

  #slow(fault: Fault): void {
    this.#note(fault, `messages to ${this.#peersOf(fault).join(", ")} take ${fault.delayMs} ms longer`);
    const { network } = this.#options;
    const ways = this.#ways(fault);
    for (const [from, to] of ways) network.slow(from, to, fault.delayMs);
    this.#end(fault, () => ways.forEach(([from, to]) => network.slow(from, to, -fault.delayMs)));
  }

  #lose({ id }: SimReplica, copiedMs?: number): void {
    this.diskLosses.push({
      replica: id,
      atMs: this.#options.world.queue.nowMs,
      ...(copiedMs && { copiedMs }),
    });
  }

  /** Starts a replica after a delay, unless the replica was started or stopped in the meantime. */
  #startAfter(replica: SimReplica, ms: number): void {
    const { life } = replica;
    this.#options.world.queue.after(ms, () => {
      if (replica.life === life) replica.start();
    });
  }

  #end({ forMs }: Fault, end: () => void): void {
    if (forMs > 0) this.#later(forMs, end);
  }

  #later(delayMs: number, run: () => void): void {
    const era = this.#era;
    this.#options.world.queue.after(delayMs, () => {
      if (era === this.#era) run();
    });
  }

  #peersOf({ replicas, peers }: Fault): readonly string[] {
    if (peers.length > 0) return peers;
    return this.#options.replicas.map(({ id }) => id).filter((id) => !replicas.includes(id));
  }

  #ways(fault: Fault): [string, string][] {
    return fault.replicas.flatMap((from) =>
      this.#peersOf(fault).filter((to) => to !== from).map((to): [string, string] => [from, to])
    );
  }

  #note({ kind, replicas, forMs }: Fault, text: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    const atMs = this.#options.world.queue.nowMs;
    this.struck.push({ atMs, untilMs: forMs > 0 ? atMs + forMs : undefined, replicas, text });
  }
}
