/**
 * Decides when a slow request is *hedged* (also sent to a second replica), to which replica, and whether the client
 * then makes that replica its coordinator. Each hedged request costs a token from a budget, which is refilled a little
 * with each answer.
 * @module
 */

/**
 * How long a request waits at least before it is hedged (also sent to a second replica). Pauses of a healthy process,
 * such as for garbage collection, are shorter.
 */
export const HEDGE_MS_MIN = 30;
/**
 * The minimum delay before hedging at more than `BUSY_CALLS_PER_SECOND`. It is longer because load causes longer
 * pauses, such as for compaction, and the second replica would have those pauses too.
 */
const BUSY_HEDGE_MS_MIN = 200;
const BUSY_CALLS_PER_SECOND = 500;
/** A request is late when it has taken this many times as long as usual. */
const LATE_FACTOR = 4;
/** The weight of one answer in the moving average of the latency. */
const WEIGHT = 1 / 16;

/**
 * Sending a request to a second replica costs one token from `#lateTokens` or `#exploreTokens`. Each answer adds this
 * many tokens to each of these two budgets, unless that budget is full.
 */
const TOKENS_PER_ANSWER = 1 / 70;
const LATE_TOKENS_MAX = 6;
/**
 * The initial budget for exploring, that is, for hedging requests that are not late in order to find a faster replica.
 * A client begins with a random replica, which may be far away, so it may try several others right at the start.
 */
const FIRST_EXPLORE_TOKENS = 4;

/**
 * How long the client avoids a slow replica after leaving it for the first time. The period is four times as long
 * after each further time.
 */
export const AVOID_MS = 500;
const AVOID_MS_MAX = 600_000;

/** A replica that the client has left because it was slow. */
interface Avoided {
  readonly untilMs: number;
  readonly forMs: number;
  /** The longest that a request has waited there. */
  waitedMs: number;
}

export class HedgePolicy {
  /** The usual latency, by kind of request. */
  readonly #usualMs = new Map<string, number>();
  readonly #avoided = new Map<string, Avoided>();
  readonly #leaders = new Map<string, string>();
  /** The budget for hedging requests that are late. */
  #lateTokens = LATE_TOKENS_MAX;
  /**
   * The budget for exploring: hedging a request that is not late, to look for a faster replica. Without this, a
   * client would never leave a coordinator that is always slow.
   */
  #exploreTokens = FIRST_EXPLORE_TOKENS;
  #callsPerSecond = 0;
  #sentMs = -Infinity;

  /** The minimum delay before hedging, at the present load. */
  get delayMsMin(): number {
    return this.#callsPerSecond > BUSY_CALLS_PER_SECOND ? BUSY_HEDGE_MS_MIN : HEDGE_MS_MIN;
  }

  get hasBudget(): boolean {
    return this.#lateTokens >= 1 || this.#exploreTokens >= 1;
  }

  onSent(nowMs: number, callCount: number): void {
    this.#callsPerSecond = callCount + this.#callsPerSecond * Math.max(0, 1 - (nowMs - this.#sentMs) / 1000);
    this.#sentMs = nowMs;
  }

  onAnswer(op: string, tookMs: number): void {
    const usualMs = this.#usualMs.get(op) ?? tookMs;
    // The sample is capped, so that one long pause hardly moves the average.
    this.#usualMs.set(op, usualMs + WEIGHT * (Math.min(tookMs, lateMs(usualMs)) - usualMs));
    this.#lateTokens = Math.min(LATE_TOKENS_MAX, this.#lateTokens + TOKENS_PER_ANSWER);
    if (this.#exploreTokens < 1) this.#exploreTokens += TOKENS_PER_ANSWER;
  }

  isLate(op: string, waitedMs: number): boolean {
    return waitedMs >= lateMs(this.#usualMs.get(op) ?? HEDGE_MS_MIN);
  }

  /**
   * Takes the token that it costs to send a request to a second replica, and returns whether the request got one.
   * Requires: `waitedMs`, the time that the request has waited, is at least `delayMsMin`.
   */
  takeToken(op: string, waitedMs: number): boolean {
    // Use a request that is not late to look for a faster replica only if it was sent recently. An older request has
    // such a head start that its answer would come first even if the other replica is faster.
    const isFresh = waitedMs < this.delayMsMin + HEDGE_MS_MIN;
    const isUsuallySlow = (this.#usualMs.get(op) ?? 0) >= this.delayMsMin / 2;
    if (this.#lateTokens >= 1 && this.isLate(op, waitedMs)) this.#lateTokens--;
    else if (this.#exploreTokens >= 1 && isFresh && isUsuallySlow) this.#exploreTokens--;
    else return false;
    return true;
  }

  /**
   * Whether to switch to a second replica that has answered before the coordinator. The second replica took `hedgeMs`,
   * and the original request has waited `waitedMs` so far.
   *
   * The other replica is clearly faster if it took less than half of that wait. The original request is still in
   * flight, so `waitedMs` understates its latency. So it is also enough to be a third faster than usual for this `op`.
   */
  isClearlyFaster(op: string | undefined, hedgeMs: number, waitedMs: number): boolean {
    const usualMs = op === undefined ? 0 : this.#usualMs.get(op) ?? 0;
    return 2 * hedgeMs < waitedMs || 3 * hedgeMs < 2 * usualMs;
  }

  /**
   * Notes the leader of a keyspace. After a change of the leader, another replica may be the fastest. So this forgets
   * which replicas were slow, and refills `#exploreTokens`, the budget for trying other replicas. One try would be too
   * few, because a new leader may answer slowly at first.
   */
  onLeader(keyspace: string, leader: string): void {
    if ((this.#leaders.get(keyspace) ?? leader) !== leader) {
      this.#exploreTokens = FIRST_EXPLORE_TOKENS;
      this.#avoided.clear();
    }
    this.#leaders.set(keyspace, leader);
  }

  onLeft(nowMs: number, replica: string): void {
    const last = this.#avoided.get(replica);
    const isAgain = last !== undefined && nowMs - last.untilMs < AVOID_MS_MAX;
    const forMs = isAgain ? Math.min(AVOID_MS_MAX, 4 * last.forMs) : AVOID_MS;
    this.#avoided.set(replica, { untilMs: nowMs + forMs, forMs, waitedMs: 0 });
  }

  avoids(nowMs: number, replica: string): boolean {
    return nowMs < (this.#avoided.get(replica)?.untilMs ?? -Infinity);
  }

  /** Records how long a request has waited at a replica that the client has left, for `pickReplica`. */
  onStranded(replica: string, waitedMs: number): void {
    const avoided = this.#avoided.get(replica);
    if (avoided) avoided.waitedMs = Math.max(avoided.waitedMs, waitedMs);
  }

  /**
   * The second replica to ask, for a request that has waited `waitedMs` at the coordinator. Picks the one at which
   * requests had to wait least when the client last left it (`onStranded`), and the first among equals. A replica that
   * the client has recently left as slow qualifies only if that wait was less than half of what this request is
   * expected to take.
   */
  pickReplica(replicas: readonly string[], nowMs: number, op: string, waitedMs: number): string | undefined {
    const expectedMs = Math.max(waitedMs, this.#usualMs.get(op) ?? 0);
    const waitAt = (id: string): number => this.#avoided.get(id)?.waitedMs ?? 0;
    return replicas.filter((id) => 2 * waitAt(id) < expectedMs || !this.avoids(nowMs, id))
      .sort((a, b) => waitAt(a) - waitAt(b))[0];
  }
}

function lateMs(usualMs: number): number {
  return Math.max(HEDGE_MS_MIN, LATE_FACTOR * usualMs);
}
