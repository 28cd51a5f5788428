/**
 * Polls the replicas during a workload. Records outages, restarts and injected faults in the history, and
 * measures the difference between the clocks.
 * @module
 */
import { causeOf } from "../../base/problem.ts";
import { encodeDiskLoss, encodeFault } from "../../checker/history/encoder.ts";
import { UNSEEN_LEAD_MS } from "../../checker/history/history.ts";
import { ask, silenceMs } from "../../client/ask.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import type { Status } from "../../protocol/status.ts";
import { pauseFor } from "../text/stop_signal.ts";
import type { Asking } from "../text/verb.ts";
import { explainSilence } from "../view/cluster.ts";
import { faultText } from "../../view/faults.ts";
import type { WorkloadCluster } from "./cluster.ts";
import type { HistoryWriter } from "./history_writer.ts";

/** The interval between status polls of a replica. Shorter faults may be missed. */
const INTERVAL_MS = 300;

/** The interval between checks for members that have joined or left. */
const FOLLOW_MS = 1000;

/** A replica that does not answer within this time is considered down. */
const SILENCE_MS = 1000;

/** If a round trip takes longer than this, the clock reading in the answer is too imprecise. */
const ROUND_TRIP_MS_MAX = 250;

interface Watched {
  /** Time of the last answer, or else of the first request. */
  answeredMs: number;
  epoch: string | undefined;
  /** Start and cause of the current outage; undefined while the replica is up. */
  down: { readonly sinceMs: number; readonly text: string } | undefined;
  /** Active faults, with the time at which each fault was first seen. */
  readonly faults: Map<string, number>;
  isHealthy: boolean;
}

/** Polls the status of every replica, and records faults. */
export class ClusterWatch {
  readonly #call: Asking;
  readonly #history: HistoryWriter;
  readonly #cluster: WorkloadCluster;
  /** All replicas that have been members. */
  readonly #watched = new Map<string, Watched>();
  readonly #ended = new AbortController();
  /** The polling loop of each replica. */
  readonly #loops = new Map<string, Promise<void>>();
  #following: Promise<void> = Promise.resolve();
  /** Lower and upper bounds on the offset of the replicas' wall clocks from the history's clock. */
  #leastMs = Infinity;
  #greatestMs = -Infinity;

  constructor(call: Asking, cluster: WorkloadCluster, history: HistoryWriter) {
    this.#call = call;
    this.#cluster = cluster;
    this.#history = history;
  }

  /**
   * The largest clock skew between replicas that the checker must tolerate; undefined if no clock was read.
   */
  get clockSpreadMs(): number | undefined {
    if (this.#leastMs > this.#greatestMs) return undefined;
    return Math.ceil(this.#greatestMs - this.#leastMs + UNSEEN_LEAD_MS);
  }

  /** Replicas that did not answer the last poll. */
  get down(): string[] {
    return this.#cluster.ids.filter((id) => this.#watched.get(id)?.down !== undefined);
  }

  /**
   * Polls each replica once. Returns the replicas that are down, starting or recovering, that have an
   * injected fault, or that do not reach all others.
   */
  async unhealthy(): Promise<string[]> {
    await this.#pollAll();
    return this.#cluster.ids.filter((id) => this.#watched.get(id)?.isHealthy !== true);
  }

  /**
   * Raises the upper bound on the replicas' clocks to cover the time of a version from before the workload. The clock
   * that wrote the version may have been ahead, and `clockSpreadMs` must include that skew.
   */
  onStamp(wallMs: number): void {
    this.#greatestMs = Math.max(this.#greatestMs, wallMs - this.#history.nowMs());
  }

  /** Polls each replica once, and then periodically. Also tracks membership changes. */
  async start(): Promise<void> {
    await this.#pollAll();
    this.#watchMembers();
    this.#following = this.#followMembers();
  }

  /** Stops polling, and records the faults that are still active. */
  async end(): Promise<void> {
    this.#ended.abort();
    await this.#following;
    await Promise.all(this.#loops.values());
    for (const [id, watched] of this.#watched) this.#endAll(id, watched);
  }

  async #pollAll(): Promise<void> {
    await Promise.all(this.#cluster.members.map((replica) => this.#poll(replica)));
  }

  async #followMembers(): Promise<void> {
    const { signal } = this.#ended;
    for (;;) {
      await pauseFor(FOLLOW_MS, signal);
      if (signal.aborted) return;
      await this.#cluster.follow(this.#history);
      this.#watchMembers();
    }
  }

  /** Starts to poll the members that are not polled yet. */
  #watchMembers(): void {
    for (const replica of this.#cluster.members) {
      if (!this.#loops.has(replica.id)) this.#loops.set(replica.id, this.#watch(replica));
    }
  }

  /** Polls a replica until its removal from the cluster or the end of the workload. */
  async #watch(replica: ReplicaAddress): Promise<void> {
    const { signal } = this.#ended;
    for (;;) {
      await pauseFor(INTERVAL_MS, signal);
      if (signal.aborted) return;
      if (!this.#cluster.ids.includes(replica.id)) break;
      await this.#poll(replica);
    }
    this.#loops.delete(replica.id);
    this.#endAll(replica.id, this.#watched.get(replica.id)!);
  }

  async #poll(replica: ReplicaAddress): Promise<void> {
    const askedMs = this.#history.nowMs();
    const limitMs = silenceMs(this.#call, SILENCE_MS);
    const answer = await ask(this.#call.caller, replica.id, { op: "status" }, limitMs);
    const answeredMs = this.#history.nowMs();
    const watched = this.#watchedOf(replica.id, askedMs);
    if (answer.ok) {
      return this.#onStatus(watched, answer.value.status, askedMs, answeredMs);
    }
    watched.isHealthy = false;
    if (watched.down !== undefined) return;
    const { result } = await explainSilence(this.#call, { replica, result: answer });
    const text = result.ok ? "silent" : causeOf(result.failure);
    watched.down = { sinceMs: askedMs, text: `did not answer: ${text}` };
  }

  #watchedOf(id: string, nowMs: number): Watched {
    return this.#watched.getOrInsertComputed(
      id,
      () => ({ answeredMs: nowMs, epoch: undefined, down: undefined, faults: new Map(), isHealthy: false }),
    );
  }

  #onStatus(watched: Watched, status: Status, askedMs: number, answeredMs: number): void {
    const { id, wall_ms, uptime_ms, epoch, faults = [] } = status;
    if (wall_ms !== undefined && answeredMs - askedMs <= ROUND_TRIP_MS_MAX) {
      this.#leastMs = Math.min(this.#leastMs, wall_ms - answeredMs);
      this.#greatestMs = Math.max(this.#greatestMs, wall_ms - askedMs);
    }
    // Detect a restart by the uptime: without a restart, the replica has been up at least since its last answer.
    const isRestarted = uptime_ms < askedMs - watched.answeredMs;
    if (watched.epoch !== undefined && watched.epoch !== epoch) {
      this.#history.write(encodeDiskLoss({ replica: id, atMs: answeredMs }));
    }
    watched.epoch = epoch;
    watched.answeredMs = answeredMs;
    if (watched.down !== undefined) {
      this.#endDown(id, watched, answeredMs, isRestarted ? ", and started again" : "");
    } else if (isRestarted) {
      const atMs = Math.max(0, answeredMs - uptime_ms);
      this.#history.write(encodeFault({ atMs, replicas: [id], text: "started again" }));
    }
    const texts = new Set(faults.map(faultText));
    for (const text of texts) if (!watched.faults.has(text)) watched.faults.set(text, askedMs);
    this.#endFaults(id, watched, answeredMs, texts);
    watched.isHealthy = texts.size === 0 && status.ready && !status.recovering &&
      status.peers.every(({ alive }) => alive);
  }

  /** Records the end of the outage and of all faults of a replica, when the replica is no longer polled. */
  #endAll(id: string, watched: Watched): void {
    const untilMs = this.#history.nowMs();
    this.#endDown(id, watched, untilMs, "");
    this.#endFaults(id, watched, untilMs, new Set());
  }

  #endDown(id: string, watched: Watched, untilMs: number, addition: string): void {
    if (watched.down === undefined) return;
    const { sinceMs, text } = watched.down;
    this.#history.write(encodeFault({ atMs: sinceMs, untilMs, replicas: [id], text: text + addition }));
    watched.down = undefined;
  }

  /** Records the end of all faults that are not in `active`. */
  #endFaults(id: string, { faults }: Watched, untilMs: number, active: ReadonlySet<string>): void {
    for (const [text, atMs] of faults) {
      if (active.has(text)) continue;
      this.#history.write(encodeFault({ atMs, untilMs, replicas: [id], text }));
      faults.delete(text);
    }
  }
}
