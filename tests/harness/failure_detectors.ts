/**
 * Members that consist only of their failure detectors, on a network that may lose messages. Links never
 * break, so a dead member is found by its silence.
 * @module
 */
import { Random } from "../../src/base/random.ts";
import { FailureDetector, type Pace } from "../../src/membership/failure_detector.ts";
import type { HeartbeatCounts } from "../../src/membership/gossip.ts";

const TICK_MS = 25;
const DELAY_MS_MAX = 3;
export const INTERVAL_MS = 250;
export const TIMEOUT_MS = 1000;

/** A change in the view of one member. */
export interface Change {
  readonly atMs: number;
  readonly observer: string;
  readonly peer: string;
  readonly isAlive: boolean;
}

/** The options of a cluster. */
export interface DetectorsOptions {
  readonly seed: number;
  readonly count: number;
  readonly lossPerMille?: number;
  /** The members of an older version, whose heartbeats have no `lives`. */
  readonly old?: readonly string[];
}

interface Member {
  readonly id: string;
  readonly detector: FailureDetector;
  readonly phase: number;
  /** The peers that the member last saw alive. */
  readonly seen: Set<string>;
  isRunning: boolean;
}

/** A cluster of failure detectors. */
export class Detectors {
  readonly ids: readonly string[];
  /** The changes of all views, once all members have met. */
  readonly changes: Change[] = [];
  nowMs = 0;
  sentCount = 0;
  readonly #members: ReadonlyMap<string, Member>;
  readonly #random: Random;
  readonly #lossPerMille: number;
  readonly #old: readonly string[];
  readonly #cuts = new Set<string>();
  readonly #arrivals = new Map<number, (() => void)[]>();

  constructor({ seed, count, lossPerMille = 0, old = [] }: DetectorsOptions) {
    this.#random = new Random(seed);
    this.#lossPerMille = lossPerMille;
    this.#old = old;
    const ids = Array.from({ length: count }, (_, index) => `r${index + 1}`);
    this.ids = ids;
    this.#members = new Map(ids.map((selfId) => [selfId, {
      id: selfId,
      detector: new FailureDetector({
        selfId,
        peerIds: ids.filter((id) => id !== selfId),
        intervalMs: INTERVAL_MS,
        timeoutMs: TIMEOUT_MS,
        draw: () => this.#random.uint32(),
      }),
      phase: this.#random.below(TICK_MS),
      seen: new Set<string>(),
      isRunning: true,
    }]));
    for (const member of this.#members.values()) {
      for (const id of ids) {
        if (id === member.id) continue;
        member.detector.onLink(id, { isUp: true }, 0);
        this.#send(member, id, "heartbeat");
      }
    }
    this.advance(3 * TIMEOUT_MS);
    this.changes.length = 0;
  }

  /** Stops a member without a sign, as a machine that loses power. */
  stop(id: string): void {
    this.#members.get(id)!.isRunning = false;
  }

  /** Lets a stopped member continue. */
  resume(id: string): void {
    this.#members.get(id)!.isRunning = true;
  }

  /** Lets one member take a new heartbeat interval and failure timeout. */
  setPace(id: string, pace: Pace): void {
    this.#members.get(id)!.detector.setPace(pace, this.nowMs);
  }

  /** Loses all messages between two members until `mend`. */
  cut(a: string, b: string): void {
    this.#cuts.add(`${a} ${b}`).add(`${b} ${a}`);
  }

  /** Ends all cuts. */
  mend(): void {
    this.#cuts.clear();
  }

  /** Whether a member sees a peer as alive. */
  sees(observer: string, peer: string): boolean {
    return this.#members.get(observer)!.detector.isAlive(peer, this.nowMs);
  }

  /** Notes that a member waits for the answer of a peer to a request. */
  await(observer: string, peer: string): void {
    this.#members.get(observer)!.detector.onOwing(peer, this.nowMs);
  }

  advance(forMs: number): void {
    for (const endMs = this.nowMs + forMs; this.nowMs < endMs;) {
      this.nowMs++;
      for (const arrive of this.#arrivals.get(this.nowMs) ?? []) arrive();
      this.#arrivals.delete(this.nowMs);
      for (const member of this.#members.values()) {
        if (member.isRunning && this.nowMs % TICK_MS === member.phase) this.#tick(member);
      }
    }
  }

  #tick(member: Member): void {
    const { id: observer, detector, seen } = member;
    for (const id of detector.due(this.nowMs, () => false)) this.#send(member, id, "heartbeat");
    for (const peer of this.ids) {
      const isAlive = detector.isAlive(peer, this.nowMs);
      if (isAlive === seen.has(peer)) continue;
      if (isAlive) seen.add(peer);
      else seen.delete(peer);
      this.changes.push({ atMs: this.nowMs, observer, peer, isAlive });
    }
  }

  #send(from: Member, to: string, type: "heartbeat" | "heartbeat_ack"): void {
    this.sentCount++;
    if (type === "heartbeat") from.detector.onSent(to, this.nowMs);
    else from.detector.onTold(to, this.nowMs);
    const news = from.detector.heartbeatCounts(this.nowMs, this.nowMs);
    const lives: HeartbeatCounts | undefined = this.#old.includes(from.id) ? undefined : news;
    if (this.#random.chance(this.#lossPerMille) || this.#cuts.has(`${from.id} ${to}`)) return;
    const atMs = this.nowMs + 1 + this.#random.below(DELAY_MS_MAX);
    const arrivals = this.#arrivals.get(atMs) ?? [];
    this.#arrivals.set(atMs, arrivals);
    arrivals.push(() => {
      const target = this.#members.get(to)!;
      if (!target.isRunning) return;
      target.detector.onHeartbeat(from.id, lives, this.nowMs);
      if (type === "heartbeat") this.#send(target, from.id, "heartbeat_ack");
    });
  }
}
