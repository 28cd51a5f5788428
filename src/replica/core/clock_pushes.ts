/**
 * Decides how far clients may push the hybrid clock, with an `after_stamp` or a token (HAZARDS H9, H35).
 *
 * Normally the wall clock is the measure: a stamp may be ahead of it by twice the allowed skew. That fails after the
 * wall clocks were set back. Stamps are then ahead of them, perhaps by days, and the hybrid clock stands still. The
 * deadline of a write that has timed out no longer passes by itself, so the next write must push the clock over it.
 *
 * Such pushes must stay below a *limit*, which works like a token bucket:
 *
 * ```
 *   wall clock                     front          limit      front + RESERVE
 *  ─────┼────────────────────────────┼──────────────┼──────────────┼──▶ stamps
 *       └▶ real time                 └▶ pushes      └▶ half of real time
 * ```
 *
 * The front is the greatest stamp known. A push moves the front, but not the limit, so the wall clocks catch up
 * whatever clients send. Heartbeats carry the limit, and each replica adopts the greatest one. All replicas thus
 * share one bucket, and a restart does not refill it while a peer remembers it.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { Heartbeat } from "../../messages/heartbeat.ts";
import { AFTER_STAMP_AHEAD_MS, PUSH_RESERVE_MS } from "../../protocol/limits.ts";
import type { Status } from "../../protocol/status.ts";
import { isStamp, type Stamp, STAMP_MAX, stampOf, wallMsOf } from "../../versions/stamp.ts";
import type { Clock } from "./clock.ts";
import type { EffectQueue } from "./effect_queue.ts";
import type { Peers } from "./peers.ts";

const RESERVE = stampOf(PUSH_RESERVE_MS);

/** The speed of the limit, as a part of real time. */
const LIMIT_SPEED = 1 / 2;

/** The limit applies when the front is over a second ahead of the wall clock. A restart explains less. */
const AHEAD = stampOf(1000);

/** `status` reports stamps that are further ahead than an ordinary `after_stamp` puts them. */
const REPORTED_MS_MIN = 2 * AFTER_STAMP_AHEAD_MS;

/** For how long a time that the wall clocks have shown counts as the front after they were set back. */
const PEAK_MS = 10 * 60_000;

/** A stamp, and the monotonic time at which it was computed. */
interface Dated {
  readonly stamp: Stamp;
  readonly atMs: number;
}

interface ClockPushesOptions {
  readonly clock: Clock;
  readonly config: ClusterConfig;
  readonly queue: EffectQueue;
  readonly peers: Peers;
  /** Stores a ceiling above the observed stamps. */
  readonly onObserved: () => void;
}

export class ClockPushes {
  readonly #options: ClockPushesOptions;
  /** Undefined until it is first needed. The bucket is full until then. */
  #limit: Dated | undefined;
  /** The latest time that most wall clocks have shown. Deadlines may be this high although no stamp is. */
  #peak: Dated = { stamp: 0, atMs: 0 };
  /** The greatest deadline of a forwarded write that any replica has given up on. */
  #abandoned: Stamp = 0;

  constructor(options: ClockPushesOptions) {
    this.#options = options;
  }

  /** Whether stamps are ahead of the wall clocks, or these were set back a short while ago. */
  get isAhead(): boolean {
    return this.#front > stampOf(this.#wallMs) + AHEAD;
  }

  tick(): void {
    const { peers, queue: { now: { monotonicMs } } } = this.#options;
    const stamp = stampOf(peers.clocks.agreedWallMs());
    if (stamp >= this.#peak.stamp || monotonicMs - this.#peak.atMs > PEAK_MS) {
      this.#peak = { stamp, atMs: monotonicMs };
    }
    if (this.#limit !== undefined) this.#advanceLimit();
  }

  /** The greatest stamp that is accepted from a client. It is at least `aheadMsMin` ahead of the wall clock. */
  furthest(aheadMsMin = 0): Stamp {
    const { clock, config } = this.#options;
    const aheadMs = aheadMsMin + 2 * config.settings.clockSkewMaxMs;
    const limit = this.#advanceLimit();
    if (!this.isAhead) return clock.furthest(this.#wallMs, aheadMs);
    return Math.max(limit, stampOf(this.#wallMs + aheadMs));
  }

  /** Advances the clock to a stamp that later writes must exceed, unless it is too far ahead. */
  push(stamp: Stamp | undefined): void {
    const { clock } = this.#options;
    // The clock has usually passed the stamp already, which saves computing `furthest`.
    if (stamp === undefined || stamp <= clock.last) return;
    if (isStamp(stamp) && stamp <= this.furthest(AFTER_STAMP_AHEAD_MS)) clock.observe(stamp);
    else mark("clock: ignored a push that is too far ahead");
  }

  /** Pushes all clocks over the deadline of a forwarded write, whose client may write next through any replica. */
  abandon(deadline: Stamp): void {
    const { peers } = this.#options;
    if (!this.#pass(deadline)) return;
    mark("clock: pushed over the deadline of a forwarded write");
    for (const id of peers.aliveOf(peers.ids())) peers.ping(id);
  }

  /** The fields of a heartbeat. There are none while the wall clocks are ahead of the stamps. */
  report(): Pick<Heartbeat, "push_limit" | "abandoned"> {
    const isPending = this.#abandoned > 0 && this.#abandoned > stampOf(this.#wallMs);
    return {
      ...(this.#limit !== undefined && this.isAhead && { push_limit: this.#advanceLimit() }),
      ...(isPending && { abandoned: this.#abandoned }),
    };
  }

  onHeartbeat({ push_limit, abandoned }: Heartbeat): void {
    if (push_limit !== undefined) {
      const own = this.#limit === undefined ? 0 : this.#advanceLimit();
      this.#limit = { stamp: Math.max(own, push_limit), atMs: this.#options.queue.now.monotonicMs };
    }
    // The replicas agree on a limit before the first push, or each of them would grant the whole reserve.
    if (this.#limit === undefined && this.isAhead) this.#advanceLimit();
    if (abandoned !== undefined) this.#pass(abandoned);
  }

  status(): Pick<Status, "clock_stamp" | "stamps_ahead_ms"> {
    const { clock, queue: { now: { wallMs } } } = this.#options;
    const fastestMs = this.#fastestWallMs();
    // A wrong local clock would give clients deadlines that the other replicas cannot honour.
    const clock_stamp = clock.read(Math.abs(wallMs - fastestMs) > REPORTED_MS_MIN ? fastestMs : wallMs);
    const aheadMs = wallMsOf(clock.known) - fastestMs;
    return { clock_stamp, ...(aheadMs > REPORTED_MS_MIN && { stamps_ahead_ms: aheadMs }) };
  }

  /** The time on the fastest live clock that may stamp writes, which is the one that moves the stamps. */
  #fastestWallMs(): number {
    const { config, peers, queue } = this.#options;
    const offsetsMs = [0, ...peers.aliveOf(peers.ids()).map((id) => peers.clocks.clockOffsetMs(id))];
    const medianMs = offsetsMs.sort((a, b) => a - b)[Math.floor((offsetsMs.length - 1) / 2)]!;
    const greatestMs = medianMs + config.settings.clockSkewMaxMs;
    return queue.now.wallMs + Math.max(...offsetsMs.filter((ms) => ms <= greatestMs));
  }

  /** Pushes the clock over an abandoned deadline. Returns whether the deadline is new and was accepted. */
  #pass(deadline: Stamp): boolean {
    if (deadline <= this.#abandoned) return false;
    this.push(deadline);
    if (this.#options.clock.last < deadline) return false;
    this.#abandoned = deadline;
    this.#options.onObserved();
    return true;
  }

  /** The local clock alone would reject valid stamps while it is behind. */
  get #wallMs(): number {
    const { queue, peers } = this.#options;
    return Math.max(queue.now.wallMs, peers.clocks.agreedWallMs());
  }

  get #front(): Stamp {
    return Math.max(this.#options.clock.known, this.#peak.stamp);
  }

  /** Brings the limit up to date, and returns it. */
  #advanceLimit(): Stamp {
    const { monotonicMs } = this.#options.queue.now;
    const front = this.#front;
    const grown = this.#limit === undefined
      ? Infinity
      : this.#limit.stamp + Math.floor(stampOf((monotonicMs - this.#limit.atMs) * LIMIT_SPEED));
    const least = Math.max(front, this.#peak.stamp + RESERVE);
    const stamp = Math.min(Math.max(grown, least), front + RESERVE, STAMP_MAX - 1);
    this.#limit = { stamp, atMs: monotonicMs };
    return stamp;
  }
}
