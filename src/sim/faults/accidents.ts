/** Starts and ends the faults that need no operator: those of processes, links, clocks and disks. @module */
import type { HistoryFault } from "../../checker/history/history.ts";
import type { Message } from "../../messages/envelope.ts";
import type { Fault, FaultKind } from "../scenario/scenario.ts";
import type { SimNetwork } from "../world/sim_network.ts";
import type { Death, SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";
import type { Disturbances } from "./disturbances.ts";
import { momentOf } from "./moments.ts";
import { isRole, resolveRoles } from "./roles.ts";

/** Allows for the rounding of stamps, and for the small headroom that a waiting clock stores (`replica/core/clock.ts`). */
const STAMP_MARGIN_MS = 100;

/** Interval between two checks while a fault waits, for example for a leader to be elected. */
export const LOOK_MS = 25;

export interface AccidentOptions {
  readonly world: SimWorld;
  readonly network: SimNetwork;
  readonly replicas: readonly SimReplica[];
  readonly disturbances: Disturbances;
  /** Whether a fault other than a configuration change may start now. */
  readonly mayStrike: () => boolean;
  /** Returns the leader of the first strong keyspace; undefined if there is none. */
  readonly leader?: () => string | undefined;
}

/** A fault that is being injected, with details that only the injection needs. */
export interface Strike extends Fault {
  /** The index of the fault in the list that was passed to `start`. */
  readonly index?: number;
  /** Whether `wipe` and `rot` hit all their replicas at once, although the cluster may then lose data. */
  readonly mayLoseSeveral?: boolean;
}

/** The replicas or roles on which a fault did not act. One fault may have several such records. */
export interface SkippedFault extends Pick<Strike, "index" | "kind" | "replicas"> {
  /** A clause, such as "r1 was down". */
  readonly reason: string;
}

/** A fault that waits for `count` more events on the disk of the first replica in its list. */
interface Countdown {
  readonly fault: Strike;
  count: number;
}

/** The faults that can act on a message that is about to leave. */
const OF_MESSAGES: readonly FaultKind[] = ["partition", "one_way", "slow_link"];

export const TOO_LATE = "the faults ended before its time";

export class Accidents {
  /**
   * The faults that did not act on some or all of their replicas. Faults that are still waiting for their
   * trigger are added when the fault phase ends.
   */
  readonly skipped: SkippedFault[] = [];
  /** The crashes whose replica was already down. Such a crash may still alter the time of the replica's restart. */
  readonly redundant: Omit<SkippedFault, "reason">[] = [];
  /** The faults injected so far, for the timeline. */
  readonly struck: HistoryFault[] = [];
  /** The number of faults by kind. Crashes and disk faults count once for each replica. */
  readonly counts = new Map<FaultKind, number>();
  readonly #options: AccidentOptions;
  /** Faults that wait for an acknowledged write. Each acknowledged write triggers one fault. */
  readonly #armed: Strike[] = [];
  readonly #awaitingSync: Countdown[] = [];
  readonly #awaitingPiece: Countdown[] = [];
  readonly #awaitingMoment: Strike[] = [];
  /** The faults that are scheduled for later, each with the reason to report if it is cancelled first. */
  readonly #postponed = new Set<{ readonly fault: Strike; readonly reason: string }>();
  /** Incremented by `cancel`, which thereby cancels the scheduled starts and ends of faults. */
  #era = 0;

  constructor(options: AccidentOptions) {
    this.#options = options;
  }

  /** An upper bound for the difference between two replicas' wall clocks. */
  get wallSpreadMs(): number {
    const { world, replicas } = this.#options;
    const bounds = replicas.map(({ clock }) => clock.bounds(world.queue.nowMs));
    return Math.max(...bounds.map(({ greatestMs }) => greatestMs)) -
      Math.min(...bounds.map(({ leastMs }) => leastMs));
  }

  /** An upper bound for the difference between the stamps that two replicas issue, unless a client moves them ahead. */
  get clockSpreadMs(): number {
    return this.wallSpreadMs + STAMP_MARGIN_MS;
  }

  /** Schedules all faults. */
  start(faults: readonly Fault[]): void {
    for (const fault of faults.map((each, index) => ({ ...each, index }))) {
      this.postpone(fault, { ms: fault.atMs, reason: TOO_LATE }, () => {
        if (!this.#admit(fault)) return;
        if (fault.onAck) this.#armed.push(fault);
        else if (fault.onSync) this.#awaitingSync.push({ fault, count: fault.count });
        else if (fault.onPiece) this.#awaitingPiece.push({ fault, count: fault.count });
        else if (fault.onMoment) this.#awaitingMoment.push(fault);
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
    this.postpone(fault, { ms: fault.delayMs, reason: TOO_LATE }, () => {
      if (this.#admit(fault)) this.strike({ ...fault, replicas });
    });
  }

  /** Called when a replica is about to send a message. Triggers the next fault that waits for this moment. */
  onSent(sender: string, message: Message): void {
    if (this.#awaitingMoment.length === 0) return;
    const moment = momentOf(message);
    const at = this.#awaitingMoment.findIndex(({ onMoment }) => onMoment === moment);
    if (at < 0) return;
    const fault = this.#awaitingMoment.splice(at, 1)[0]!;
    const strike = (): void => {
      if (this.#admit(fault)) {
        this.strike(fault.replicas.length > 0 ? fault : { ...fault, replicas: [sender] });
      }
    };
    if (OF_MESSAGES.includes(fault.kind)) strike();
    else this.postpone(fault, { ms: fault.delayMs, reason: TOO_LATE }, strike);
  }

  /** Called when a disk starts a sync. Triggers the fault that waits for this sync. */
  onSync({ id }: SimReplica): void {
    this.#countDown(this.#awaitingSync, id);
  }

  /**
   * Called when a disk writes a piece of a new log segment. Triggers the fault that waits for this piece. Even
   * without a delay, the fault strikes only when the WAL next yields to the event loop.
   */
  onPiece({ id }: SimReplica): void {
    this.#countDown(this.#awaitingPiece, id);
  }

  #countDown(countdowns: Countdown[], id: string): void {
    const waiting = countdowns.find(({ fault }) => fault.replicas[0] === id);
    if (waiting === undefined || --waiting.count > 0) return;
    countdowns.splice(countdowns.indexOf(waiting), 1);
    const { fault } = waiting;
    this.postpone(fault, { ms: fault.delayMs, reason: TOO_LATE }, () => {
      if (this.#admit(fault)) this.strike(fault);
    });
  }

  /** Cancels the scheduled starts and ends of faults. */
  protected cancel(): void {
    this.#era++;
    for (const fault of this.#armed.splice(0)) this.skip(fault, "no write was acknowledged in time");
    for (const { fault } of this.#awaitingSync.splice(0)) this.skip(fault, "the disk did not sync in time");
    for (const { fault } of this.#awaitingPiece.splice(0)) this.skip(fault, "no segment was filled in time");
    for (const fault of this.#awaitingMoment.splice(0)) this.skip(fault, "its moment did not come in time");
    for (const { fault, reason } of this.#postponed) this.skip(fault, reason);
    this.#postponed.clear();
  }

  /**
   * Calls `run` after `ms` to continue a fault. If the fault phase ends first, the fault is recorded as
   * skipped, with `reason`.
   */
  protected postpone(
    fault: Strike,
    { ms, reason }: { readonly ms: number; readonly reason: string },
    run: () => void,
  ): void {
    const postponed = { fault, reason };
    this.#postponed.add(postponed);
    this.later(ms, () => {
      this.#postponed.delete(postponed);
      run();
    });
  }

  protected skip({ index, kind, replicas }: Strike, reason: string): void {
    this.skipped.push({ index, kind, replicas, reason });
  }

  #skipEach(fault: Strike, spared: readonly SimReplica[], reason: string): void {
    for (const { id } of spared) this.skip({ ...fault, replicas: [id] }, reason);
  }

  /** Returns whether a fault may start now, and records it as skipped if not. */
  #admit(fault: Strike): boolean {
    if (this.#mayBegin(fault)) return true;
    this.skip(fault, "too few requests had succeeded");
    return false;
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
  strike(fault: Strike): void {
    if (!fault.replicas.some(isRole)) return this.#strike(fault);
    const { world, replicas, leader } = this.#options;
    const targets = resolveRoles(fault.replicas, {
      running: replicas.filter(({ isUp }) => isUp).map(({ id }) => id),
      leader: leader?.(),
      random: world.draw(`roles at ${world.queue.nowMs}`),
    });
    if (targets === undefined) {
      return this.postpone(fault, { ms: LOOK_MS, reason: "there was no leader" }, () => this.strike(fault));
    }
    if (targets.length > 0 && targets.length < fault.replicas.length) {
      const roles = fault.replicas.filter((name) => isRole(name) && name !== "leader");
      const unfilled = roles.slice(targets.length - fault.replicas.length);
      this.skip({ ...fault, replicas: unfilled }, "too few replicas were running");
    }
    this.#strike({ ...fault, replicas: targets });
  }

  #strike(fault: Strike): void {
    const victims = this.#options.replicas.filter(({ id }) => fault.replicas.includes(id));
    this.#options.world.trace(`fault ${fault.kind} ${fault.replicas.join(" ")}`);
    for (const { id } of victims) this.#options.disturbances.note(id);
    const needsVictims = fault.kind !== "move" && fault.kind !== "reconfigure";
    if (needsVictims && victims.length === 0) this.skip(fault, "it had no replica to act on");
    this.inflict(fault, victims);
  }

  protected inflict(fault: Strike, victims: readonly SimReplica[]): void {
    switch (fault.kind) {
      case "kill":
      case "power":
        for (const { id, isDown } of victims) if (isDown) this.redundant.push({ ...fault, replicas: [id] });
        for (const replica of victims) this.crash(replica, fault.kind, fault);
        return;
      case "stop":
        this.#skipEach(fault, victims.filter(({ mayStop }) => !mayStop), "it was down");
        for (const replica of victims.filter(({ mayStop }) => mayStop)) this.#stop(replica, fault);
        return;
      case "pause":
        this.#skipEach(fault, victims.filter(({ isUp }) => !isUp), "it was down");
        this.note(fault, "paused");
        for (const replica of victims) replica.pause();
        return this.#end(fault, () => victims.forEach((replica) => replica.resume()));
      case "sleep":
        this.#skipEach(fault, victims.filter(({ isUp }) => !isUp), "it was down");
        this.note(fault, "asleep");
        for (const replica of victims) replica.sleep();
        return this.#end(fault, () => victims.forEach((replica) => replica.resume()));
      case "handover":
        if (!victims.some(isLeader)) this.#skipEach(fault, victims, "it led no strong keyspace");
        this.note(fault, "asked to hand over");
        return victims.forEach((replica) => replica.handOver());
      case "partition":
        return this.#cut(fault, { isBothWays: true });
      case "one_way":
        return this.#cut(fault, { isBothWays: false });
      case "slow_link":
        return this.#slow(fault);
      case "reset":
        this.note(fault, `connections to ${this.#peersOf(fault).join(", ")} break`);
        for (const [from, to] of this.#ways(fault)) {
          this.#options.network.reset(from, to);
          this.#options.disturbances.note(`${from}>${to}`);
        }
        return;
      case "clock":
        this.note(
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
      default:
        throw new TypeError(`the fault ${fault.kind} needs an operator`);
    }
  }

  protected crash(replica: SimReplica, death: Death, fault: Fault): void {
    if (replica.isWithSupervisor) return;
    this.note({ ...fault, replicas: [replica.id] }, death === "power" ? "without power" : "killed");
    replica.crash(death);
    if (fault.forMs > 0) this.startAfter(replica, fault.forMs);
  }

  #stop(replica: SimReplica, fault: Fault): void {
    const era = this.#era;
    this.note({ ...fault, replicas: [replica.id] }, "stopped");
    replica.stop(() => {
      // Restart at once if the fault phase has ended during the stop, because nothing else would start the
      // replica.
      if (era !== this.#era) replica.revive();
      else if (fault.forMs > 0) this.startAfter(replica, fault.forMs);
    });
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
        return this.note({ ...fault, forMs: 0, replicas: [replica.id] }, "a sync fails");
    }
    this.note({ ...fault, replicas: [replica.id] }, fault.kind.replace("_", " "));
    this.#end(fault, () => replica.mend(disk));
  }

  #cut(fault: Fault, { isBothWays }: { readonly isBothWays: boolean }): void {
    const peers = this.#peersOf(fault).join(", ");
    this.note(fault, isBothWays ? `cut off from ${peers}` : `one-way partition to ${peers}`);
    const ways = this.#ways(fault);
    if (isBothWays) ways.push(...ways.map(([from, to]): [string, string] => [to, from]));
    const { network } = this.#options;
    for (const [from, to] of ways) network.block(from, to);
    this.#end(fault, () => ways.forEach(([from, to]) => network.unblock(from, to)));
  }

  #slow(fault: Fault): void {
    this.note(fault, `messages to ${this.#peersOf(fault).join(", ")} take ${fault.delayMs} ms longer`);
    const { network } = this.#options;
    const ways = this.#ways(fault);
    for (const [from, to] of ways) network.slow(from, to, fault.delayMs);
    this.#end(fault, () => ways.forEach(([from, to]) => network.slow(from, to, -fault.delayMs)));
  }

  /** Starts a replica after a delay, unless the replica was started or stopped in the meantime. */
  protected startAfter(replica: SimReplica, ms: number): void {
    const { incarnation } = replica;
    this.#options.world.queue.after(ms, () => {
      if (replica.incarnation === incarnation) replica.revive();
    });
  }

  #end({ forMs }: Fault, end: () => void): void {
    if (forMs > 0) this.later(forMs, end);
  }

  protected later(delayMs: number, run: () => void): void {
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

  protected note({ kind, replicas, forMs }: Fault, text: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    const atMs = this.#options.world.queue.nowMs;
    this.struck.push({ atMs, untilMs: forMs > 0 ? atMs + forMs : undefined, replicas, text });
  }
}

function isLeader({ groups }: SimReplica): boolean {
  return groups.some(({ role }) => role === "leader");
}
