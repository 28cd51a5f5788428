/**
 * Decides how far clients may push the hybrid clock, with an `after_stamp` or a token (HAZARDS H9, H35).
 *
 * Normally a client's stamp is checked against the wall clock, and may be ahead of it by twice the allowed skew. That
 * rule fails after the wall clocks were set back. Stamps are then ahead of the wall clocks, perhaps by days, and the
 * hybrid clock no longer advances with time. So the deadline of a write that has timed out never passes by itself,
 * and the client's next write must push the clock past that deadline.
 *
 * Such pushes must stay below a *limit*, which works like a token bucket:
 *
 * ```
 *   wall clock                     front          limit      front + RESERVE
 *  ─────┼────────────────────────────┼──────────────┼──────────────┼──▶ stamps
 *       └▶ real time                 └▶ pushes      └▶ half of real time
 * ```
 *
 * The *front* is the greatest known stamp. A push advances the front, but not the limit. The limit advances at half
 * the speed of real time, so the wall clocks catch up whatever clients send. Heartbeats carry the limit, and each
 * replica adopts the greatest limit. All replicas thus share one bucket, and a restart does not refill the bucket as
 * long as a peer remembers the limit.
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

/**
 * How fast the limit on clients' stamps advances, as a fraction of real time. It is slower than the wall clocks, so
 * that they catch up with stamps that have run ahead.
 */
const LIMIT_SPEED = 1 / 2;

/**
 * The limit on how far clients may advance the hybrid clock (`#limit`) applies only while the greatest known stamp is
 * more than this far ahead of the wall clock. A smaller lead is normal after a restart, because the hybrid clock
 * restarts at its stamp ceiling.
 */
const AHEAD = stampOf(1000);

/**
 * `status` reports stamps that are more than this far ahead of the wall clocks. An ordinary `after_stamp` can cause a
 * smaller lead.
 */
const REPORTED_MS_MIN = 2 * AFTER_STAMP_AHEAD_MS;

/**
 * After the wall clocks were set back, the latest time that they had reached is treated as a known stamp for this long,
 * because clients may still hold deadlines near that time.
 */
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
  /** Raises the stored bound at which the hybrid clock restarts, so that a restart does not undo a push. */
  readonly onClockAdvanced: () => void;
}

export class ClockPushes {
  readonly #options: ClockPushesOptions;
  /**
   * The stamp up to which clients may advance (push) the hybrid clock while stamps are ahead of the wall clocks.
   * Undefined until a peer reports a limit, or one is first needed. In the latter case it starts at its maximum,
   * `RESERVE` above the greatest known stamp.
   */
  #limit: Dated | undefined;
  /**
   * The latest time that a majority of the wall clocks have reached. Clients may hold deadlines near this time, even
   * if no write has such a high stamp.
   */
  #peak: Dated = { stamp: 0, atMs: 0 };
  /** The greatest deadline of a forwarded write that any replica has given up on. */
  #abandoned: Stamp = 0;

  constructor(options: ClockPushesOptions) {
    this.#options = options;
  }

  /**
   * Whether the greatest known stamp is ahead of the wall clocks: stamps have run ahead, or the clocks were recently
   * set back.
   */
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

  /**
   * Called when this replica gives up on a forwarded write whose deadline is still ahead of the wall clock. Pushes
   * the local clock past that deadline, and tells the peers to do the same. The client may send its next write
   * through any replica, and that write must get a greater stamp than the abandoned write can get.
   */
  abandon(deadline: Stamp): void {
    const { peers } = this.#options;
    if (!this.#pass(deadline)) return;
    mark("clock: pushed over the deadline of a forwarded write");
    for (const id of peers.aliveOf(peers.ids())) peers.ping(id);
  }

  /**
   * The heartbeat fields that tell how far clients may advance the hybrid clock (`push_limit`), and the greatest
   * deadline of a forwarded write that a replica has given up on (`abandoned`). The first is sent only while stamps are
   * ahead of the wall clock, and the second only while that deadline is.
   */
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
    // Set the limit on clients' stamps before a client has advanced the clock, so that heartbeats give all replicas the
    // same limit. Otherwise each replica would set its own later, `RESERVE` above the stamps of that time, and clients
    // could advance the clock by `RESERVE` once through each replica.
    if (this.#limit === undefined && this.isAhead) this.#advanceLimit();
    if (abandoned !== undefined) this.#pass(abandoned);
  }

  status(): Pick<Status, "clock_stamp" | "stamps_ahead_ms"> {
    const { clock, queue: { now: { wallMs } } } = this.#options;
    const fastestMs = this.#fastestWallMs();
    // If the local wall clock is far off, report the cluster's time instead. Clients derive deadlines from
    // `clock_stamp`, and the other replicas could not honour a deadline from a wrong clock.
    const clock_stamp = clock.read(Math.abs(wallMs - fastestMs) > REPORTED_MS_MIN ? fastestMs : wallMs);
    const aheadMs = wallMsOf(clock.known) - fastestMs;
    return { clock_stamp, ...(aheadMs > REPORTED_MS_MIN && { stamps_ahead_ms: aheadMs }) };
  }

  /**
   * The time on the fastest live clock that is within the allowed skew of the median. This clock drives the stamps,
   * because replicas whose clocks are further ahead may not stamp writes.
   */
  #fastestWallMs(): number {
    const { config, peers, queue } = this.#options;
    const offsetsMs = [0, ...peers.aliveOf(peers.ids()).map((id) => peers.clocks.clockOffsetMs(id))];
    const medianMs = offsetsMs.sort((a, b) => a - b)[Math.floor((offsetsMs.length - 1) / 2)]!;
    const greatestMs = medianMs + config.settings.clockSkewMaxMs;
    return queue.now.wallMs + Math.max(...offsetsMs.filter((ms) => ms <= greatestMs));
  }

  /**
   * Advances the clock past the deadline of a forwarded write that a replica has given up on. Returns false if an equal
   * or later deadline was handled before, or if this one is too far ahead.
   */
  #pass(deadline: Stamp): boolean {
    if (deadline <= this.#abandoned) return false;
    this.push(deadline);
    if (this.#options.clock.last < deadline) return false;
    this.#abandoned = deadline;
    this.#options.onClockAdvanced();
    return true;
  }

  /**
   * The later of the local wall clock and the time that most members have reached. With the local clock alone, a
   * replica whose clock is behind would reject valid stamps.
   */
  get #wallMs(): number {
    const { queue, peers } = this.#options;
    return Math.max(queue.now.wallMs, peers.clocks.agreedWallMs());
  }

  get #front(): Stamp {
    return Math.max(this.#options.clock.known, this.#peak.stamp);
  }

  /**
   * Raises the limit on clients' stamps for the time that has passed, and returns it. The limit stays between the
   * greatest known stamp and `RESERVE` above that stamp.
   */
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
