/** The shared parts of one run: virtual time, random streams, the trace, and violations. @module */
import { crc32 } from "../../base/crc32.ts";
import { TraceHash } from "../../base/hash.ts";
import { Random } from "../../base/random.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { ConsensusWatch } from "../raft/consensus_watch.ts";
import { ActivityMeter } from "./activity_meter.ts";
import { DiskWatch } from "./disk_watch.ts";
import { EventQueue } from "./event_queue.ts";
import type { ReleaseOf } from "./release.ts";
import { settle } from "./settle.ts";

/** A violation that the simulator found during the run. */
export interface Complaint {
  /** The kind of the violation, such as `not_ready`. */
  readonly kind: string;
  readonly sentence: string;
  /** The error code, if a request failed. */
  readonly code?: string;
}

/**
 * The longest virtual time for which events run without letting promises settle. Promises normally settle when
 * something sets `queue.needsSettling`, as the simulated disk does. Without this limit, code that awaits only its own
 * promises could wait for ever.
 */
const SETTLE_MS_MAX = 100;

/** After this many violations, an uncaught error ends the run. Why: some errors repeat forever. */
const COMPLAINTS_MAX = 100;

/** The environment of one run. */
export class SimWorld {
  readonly queue = new EventQueue();
  readonly activity = new ActivityMeter();
  readonly consensus = new ConsensusWatch();
  readonly seed: number;
  /** Undefined if all replicas run this checkout. */
  readonly releaseOf: ReleaseOf | undefined;
  /** Whether the checks run that compare what a replica believes with the disks. */
  readonly checksDisks: boolean;
  /** Undefined unless `checksDisks`. */
  readonly disks: DiskWatch | undefined;
  /** The number of steps that all replicas together have begun. */
  stepCount = 0;
  readonly complaints: Complaint[] = [];
  /** Whether the wandering delays of disks and links apply. */
  isWandering = true;
  /** Whether new directories found their cluster with the old data format, as the previous release does. */
  foundsOldFormat = false;
  /** Whether each start runs this release, whatever `releaseOf` says. */
  isUpgraded = false;
  /** The broken invariants that were reported, each with its replica. */
  readonly #broken = new Set<string>();
  readonly #hash = new TraceHash();
  #settledMs = 0;
  readonly #onTrace: ((atMs: number, line: string) => void) | undefined;

  constructor(options: {
    readonly seed: number;
    /** Receives every line of the trace. */
    readonly onTrace?: ((atMs: number, line: string) => void) | undefined;
    readonly releaseOf?: ReleaseOf | undefined;
    readonly checksDisks?: boolean | undefined;
  }) {
    this.seed = options.seed;
    this.releaseOf = options.releaseOf;
    this.checksDisks = options.checksDisks ?? false;
    this.disks = this.checksDisks ? new DiskWatch(this) : undefined;
    this.#onTrace = options.onTrace;
  }

  /** Returns the random stream for `name`. Each call starts the stream from the beginning. */
  draw(name: string): Random {
    return Random.of(this.seed, name);
  }

  /**
   * Adds the line `line + rest` to the trace. The parts are passed separately. Why: joining them would copy
   * the text, and is seldom needed.
   */
  trace(line: string, rest = ""): void {
    const { nowMs } = this.queue;
    this.#hash.addWord(Math.round(nowMs * 1000));
    this.#hash.add(line);
    // Only the checksum of `rest` is hashed. Why: a checksum is much faster than the hash of the trace, and
    // the trace of a run may be megabytes long.
    this.#hash.addWord(rest === "" ? 0 : crc32(rest));
    this.#onTrace?.(nowMs, rest === "" ? line : line + rest.trimEnd());
  }

  /** Reports a violation. */
  violate(kind: string, sentence: string, code?: string): void {
    this.trace(`VIOLATED ${sentence}`);
    this.complaints.push({ kind, sentence, ...code !== undefined && { code } });
  }

  /**
   * Reports that a replica has broken an invariant, and lets the run go on. Each invariant is reported once for each
   * replica, because it usually stays broken for many steps.
   */
  breakInvariant(id: ReplicaId, invariant: string, detail?: string): void {
    const name = `${id} ${invariant}`;
    if (this.#broken.has(name)) return;
    this.#broken.add(name);
    const sentence = detail === undefined ? invariant : `${invariant}: ${detail}`;
    this.violate("invariant", `${sentence} (${this.placeOf(id)})`);
  }

  /** Names the replica, the current step and the seed, for the report of a broken invariant. */
  placeOf(id: ReplicaId): string {
    return `replica ${id}, step ${this.stepCount} at ${this.queue.nowMs.toFixed(3)} ms, seed ${this.seed}`;
  }

  /** The hash of the trace so far. */
  get traceHash(): string {
    return this.#hash.hex();
  }

  /** Runs all events that are due by `endMs`. */
  async runUntil(endMs: number): Promise<void> {
    while (this.#runNext(endMs)) {
      if (!this.#isToSettle()) continue;
      await settle();
      this.queue.needsSettling = false;
    }
    this.queue.passTo(endMs);
  }

  /** Runs the next event. If no event is due by `endMs`, advances the clock to `endMs`. */
  async runNext(endMs: number): Promise<void> {
    if (!this.#runNext(endMs)) this.queue.passTo(endMs);
    if (!this.#isToSettle()) return;
    await settle();
    this.queue.needsSettling = false;
  }

  /**
   * Runs the next event. An error counts as a violation, and ends the run only after `COMPLAINTS_MAX`
   * violations.
   */
  #runNext(endMs: number): boolean {
    try {
      return this.queue.runNext(endMs);
    } catch (error) {
      if (this.complaints.length >= COMPLAINTS_MAX) throw error;
      this.violate("throw", `uncaught error: ${error}`);
      return true;
    }
  }

  /** Whether promises must settle now. */
  #isToSettle(): boolean {
    const { queue } = this;
    if (!queue.needsSettling && queue.nowMs < this.#settledMs + SETTLE_MS_MAX) return false;
    this.#settledMs = queue.nowMs;
    return true;
  }
}
