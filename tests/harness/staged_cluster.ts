/** Several replicas in a test, which delivers the messages between them. @module */
import type { Message } from "../../src/messages/envelope.ts";
import { deepCopy } from "./deep_copy.ts";
import { configOf, ReplicaStage, type StageOptions, type StartFlags } from "./replica_stage.ts";

/** A message in transit. */
export interface Carried {
  readonly from: string;
  readonly to: string;
  readonly message: Message;
}

/** A cluster in which all running replicas are connected. */
export class StagedCluster {
  readonly stages = new Map<string, ReplicaStage>();
  /** Decides whether a message is delivered. Other messages are lost. */
  isCarried: (message: Carried) => boolean = () => true;
  readonly #options: StageOptions;
  readonly #down = new Set<string>();

  /**
   * Starts the replicas in `up`; default: all. With `before`, they continue from the disks of that cluster
   * with new options, as after a power failure and a configuration change.
   */
  constructor(options: StageOptions = {}, { before, up }: {
    readonly before?: StagedCluster;
    readonly up?: readonly string[];
  } = {}) {
    this.#options = options;
    const [first] = before?.stages.values() ?? [];
    // A member that returns after its removal has a new directory.
    const age = first === undefined ? "" : `a${Math.round(first.nowMs / 100).toString(16)}`;
    for (const { id } of configOf(options).members) {
      const { disk, epoch = `e${id.slice(1)}${age}`, lifeCount = 0 } = before?.stages.get(id) ?? {};
      const stage = new ReplicaStage({ ...options, id, epoch, lifeCount, ...(disk && { disk }) });
      stage.nowMs = first?.nowMs ?? 0;
      this.stages.set(id, stage);
      if (up?.includes(id) === false) this.#down.add(id);
    }
    this.tick();
    for (const id of this.stages.keys()) if (!this.#down.has(id)) this.#connect(id);
    this.tick();
  }

  stage(id: string): ReplicaStage {
    return this.stages.get(id)!;
  }

  /** Advances the clocks of all replicas, and delivers messages until none is left. */
  tick(passMs = 0): void {
    let leftMs = passMs;
    do {
      const stepMs = Math.min(50, leftMs);
      leftMs -= stepMs;
      for (const [id, stage] of this.stages) {
        if (this.#down.has(id)) stage.nowMs += stepMs;
        else stage.tick(stepMs);
      }
      this.carry();
      for (const [id, { ending }] of [...this.stages]) {
        if (ending === undefined) continue;
        if (ending === "leave") this.remove(id);
        else this.restart(id, this.stage(id).pendingFlags);
      }
    } while (leftMs > 0);
  }

  /** Delivers messages and the answers to them until none is left. */
  carry(): void {
    for (let sent = this.#takeSent(); sent.length > 0; sent = this.#takeSent()) {
      for (const carried of sent) {
        if (this.#down.has(carried.from) || this.#down.has(carried.to) || !this.isCarried(carried)) continue;
        // A Raft group may still have members that have left the cluster.
        this.stages.get(carried.to)?.deliver(carried.from, deepCopy(carried.message));
      }
    }
  }

  #takeSent(): Carried[] {
    const sent: Carried[] = [];
    for (const [from, stage] of this.stages) {
      stage.endTurn();
      for (const { to, message, heartbeat } of stage.takeAll()) {
        // A carried heartbeat travels on its own here, so that `isCarried` sees it.
        if (heartbeat) sent.push({ from, to, message: heartbeat });
        sent.push({ from, to, message });
      }
    }
    return sent;
  }

  /** Crashes a replica: its connections close, and writes that were not synced are lost. */
  crash(id: string): void {
    this.#down.add(id);
    this.stage(id).restart();
    for (const [other, stage] of this.stages) if (other !== id) stage.lose(id);
  }

  /** Starts a crashed replica. With `fresh`, it has a new, empty data directory. */
  start(id: string, fresh?: { readonly epoch: string }): void {
    const { nowMs, lifeCount } = this.stage(id);
    if (fresh) {
      this.stages.set(id, new ReplicaStage({ ...this.#options, id, epoch: fresh.epoch, lifeCount }));
      this.stage(id).nowMs = nowMs;
    }
    this.#down.delete(id);
    this.stage(id).tick();
    this.#connect(id);
  }

  /** Crashes a replica, and starts it at once. */
  restart(id: string, flags: StartFlags = {}): void {
    this.crash(id);
    if (flags.isRestored || flags.acceptLoss?.length) this.stage(id).restart(flags);
    this.start(id);
  }

  /** Adds a replica with a new data directory. It is down until `start`. */
  add(id: string, options: StageOptions): void {
    const { nowMs } = [...this.stages.values()][0]!;
    const epoch = `e${id.slice(1)}a${Math.round(nowMs / 50).toString(16)}`;
    if (this.stages.has(id)) this.remove(id);
    this.stages.set(id, new ReplicaStage({ ...options, id, epoch, lifeCount: Math.round(nowMs) }));
    this.stage(id).nowMs = nowMs;
    this.#down.add(id);
  }

  /** Ends a replica for good. */
  remove(id: string): void {
    this.stages.delete(id);
    for (const stage of this.stages.values()) stage.lose(id);
  }

  isUp(id: string): boolean {
    return this.stages.has(id) && !this.#down.has(id);
  }

  /** The values of a key on each replica. */
  values(key: number | string, keyspace = "main"): string[] {
    return [...this.stages].map(([id, stage]) => `${id}=${stage.values(key, keyspace)}`);
  }

  #connect(id: string): void {
    for (const other of this.stages.keys()) {
      if (other === id || this.#down.has(other)) continue;
      this.stage(id).linkUp(other);
      this.stage(other).linkUp(id);
    }
    this.carry();
  }
}
