/**
 * The injected faults that are active on this replica, each with its end time. Faults are kept only in
 * memory, and the transport applies them to each link.
 * @module
 */
import { unreachable } from "../base/assert.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import type { ActiveFault, Fault } from "../protocol/fault.ts";
import { FAULT_MS_DEFAULT, FAULTS_MAX } from "../protocol/limits.ts";
import type { Reply } from "../protocol/reply.ts";
import type { FaultRequest } from "../protocol/request.ts";
import type { LineFaults, Obstacle } from "../transport/connection/obstruction.ts";

/** Options of `Faults`. */
export interface FaultsOptions {
  readonly selfId: ReplicaId;
  /** All members, including this replica. */
  readonly memberIds: readonly ReplicaId[];
  /** The current monotonic time. */
  nowMs(): number;
  /** Calls `wake` once after `delayMs`. The returned function cancels the timer. */
  after(delayMs: number, wake: () => void): () => void;
  /** A random number from 0 to 1 (exclusive). */
  draw(): number;
  /** Called whenever the set of active faults changes. */
  onChange(): void;
}

interface Entry {
  readonly fault: Fault;
  readonly endMs: number;
}

/** The faults of one replica. */
export class Faults implements LineFaults {
  readonly #options: FaultsOptions;
  /** Invariant: at most one fault of each kind except `cut`. */
  #entries: Entry[] = [];
  /** Cache of `obstacleTo`, cleared by each change. */
  readonly #obstacles = new Map<ReplicaId, Obstacle | undefined>();
  #cancelTimer: () => void = () => {};
  #healedMs: number | undefined;

  constructor(options: FaultsOptions) {
    this.#options = options;
  }

  /** Executes a request and returns the resulting active faults. */
  answer(request: FaultRequest): Result<Reply, Failure> {
    switch (request.action) {
      case "list":
        break;
      case "heal":
        this.heal();
        break;
      case "set": {
        const refusal = this.set(request.fault, request.for_ms ?? FAULT_MS_DEFAULT);
        if (refusal !== undefined) return fail(refusal);
        break;
      }
      default:
        unreachable(request);
    }
    return ok({ kind: "faults", replica: this.#options.selfId, faults: this.list() });
  }

  /**
   * Injects a fault, or returns the reason for refusing it. Several `cut` faults can be active at once. Any
   * other fault replaces the active fault of the same kind.
   */
  set(fault: Fault, durationMs: number): Failure | undefined {
    const refusal = fault.kind === "cut" ? this.#peersProblem(fault.peers) : undefined;
    if (refusal !== undefined) return refusal;
    const others = this.#entries.filter((entry) => !isReplaced(entry.fault, fault));
    if (others.length >= FAULTS_MAX) {
      const message =
        `${this.#options.selfId} already has ${FAULTS_MAX} active faults, the maximum; heal them first`;
      return { code: "overloaded", message };
    }
    this.#change([...others, { fault, endMs: this.#options.nowMs() + durationMs }]);
    return undefined;
  }

  /** Ends all faults. */
  heal(): void {
    if (this.#entries.length > 0) this.#change([]);
  }

  /** The active faults, ordered by the time when each fault was last set. */
  list(): ActiveFault[] {
    const nowMs = this.nowMs();
    return this.#entries.map(({ fault, endMs }) => ({
      ...fault,
      left_ms: Math.max(0, Math.round(endMs - nowMs)),
    }));
  }

  /**
   * The time since the last end of a fault that affects links, which is any kind but `skew`; undefined if no
   * such fault has ended.
   */
  get healedMsAgo(): number | undefined {
    return this.#healedMs === undefined ? undefined : Math.round(this.nowMs() - this.#healedMs);
  }

  get isPaused(): boolean {
    return this.#entries.some(({ fault }) => fault.kind === "pause");
  }

  /** The clock skew that a fault has set; 0 without such a fault. */
  get skewMs(): number {
    return this.#entries.reduce((sum, { fault }) => fault.kind === "skew" ? sum + fault.skew_ms : sum, 0);
  }

  obstacleTo(peer: ReplicaId): Obstacle | undefined {
    if (!this.#obstacles.has(peer)) this.#obstacles.set(peer, this.#computeObstacle(peer));
    return this.#obstacles.get(peer);
  }

  nowMs(): number {
    return this.#options.nowMs();
  }

  after(delayMs: number, wake: () => void): () => void {
    return this.#options.after(delayMs, wake);
  }

  #peersProblem(peers: readonly ReplicaId[]): Failure | undefined {
    const { selfId, memberIds } = this.#options;
    const others = memberIds.filter((id) => id !== selfId);
    const wrong = peers.find((peer) => !others.includes(peer));
    if (wrong === undefined) return undefined;
    const message = `${JSON.stringify(wrong)} is not a peer of ${selfId}; peers: ${
      others.join(", ") || "none"
    }`;
    return { code: "malformed_request", message };
  }

  #computeObstacle(peer: ReplicaId): Obstacle | undefined {
    let obstacle: Obstacle | undefined;
    for (const { fault } of this.#entries) {
      const before = obstacle ?? CLEAR;
      switch (fault.kind) {
        case "cut": {
          if (!fault.peers.includes(peer)) break;
          const cutsIn = before.cutsIn || fault.way !== "to";
          const cutsOut = before.cutsOut || fault.way !== "from";
          obstacle = { ...before, cutsIn, cutsOut };
          break;
        }
        case "delay":
          obstacle = { ...before, delayMs: fault.delay_ms };
          break;
        case "drop":
          obstacle = { ...before, isLost: () => this.#options.draw() * 100 < fault.percent };
          break;
        case "pause":
          obstacle = { ...before, holds: true };
          break;
        case "skew":
          break;
        default:
          unreachable(fault);
      }
    }
    return obstacle;
  }

  #change(entries: Entry[]): void {
    const ended = this.#entries.filter((entry) => !entries.includes(entry));
    if (ended.some(({ fault }) => fault.kind !== "skew")) this.#healedMs = this.nowMs();
    this.#entries = entries;
    this.#obstacles.clear();
    this.#cancelTimer();
    this.#cancelTimer = () => {};
    if (entries.length > 0) {
      const endMs = Math.min(...entries.map((entry) => entry.endMs));
      const leftMs = Math.max(0, Math.ceil(endMs - this.nowMs()));
      this.#cancelTimer = this.#options.after(leftMs, () => this.#expire());
    }
    this.#options.onChange();
  }

  #expire(): void {
    const nowMs = this.nowMs();
    this.#change(this.#entries.filter(({ endMs }) => endMs > nowMs));
  }
}

const CLEAR: Obstacle = { cutsIn: false, cutsOut: false, holds: false, delayMs: 0, isLost: undefined };

/** Whether `newer` replaces `older`. A `cut` replaces only an identical `cut`, to change its end time. */
function isReplaced(older: Fault, newer: Fault): boolean {
  if (older.kind !== "cut" || newer.kind !== "cut") return older.kind === newer.kind;
  return older.way === newer.way && older.peers.join() === newer.peers.join();
}

/** The log fields for a fault. */
export function faultFields(
  { fault, for_ms }: FaultRequest & { action: "set" },
): Record<string, string | number> {
  const fields = Object.entries(fault).map(([name, value]) => [name, String(value)]);
  return { ...Object.fromEntries(fields), for_ms: for_ms ?? FAULT_MS_DEFAULT };
}
