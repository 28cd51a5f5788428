/** Decides when a request is late, and which other replica is worth a second request. @module */

/** Nothing sooner is late. Pauses of a healthy process, such as for garbage collection, are shorter. */
export const LATE_MS_MIN = 30;
/** A client that makes many calls causes longer pauses itself, such as for compaction, and would cause them anywhere. */
const BUSY_LATE_MS_MIN = 200;
const BUSY_CALLS_PER_SECOND = 500;
/** A request is late when it has taken this many times as long as usual. */
const LATE_FACTOR = 4;
/** The weight of one answer in what is usual. */
const WEIGHT = 1 / 16;

/** Each request earns this share of a second request because it is late, and as much to check what is usual. */
const SHARE = 1 / 70;
const SAVED_MAX = 6;

/** How long a replica is avoided when it is first left. Each further time takes four times as long. */
const AVOID_MS = 500;
const AVOID_MS_MAX = 600_000;

/** Why a replica was left. */
interface Record {
  readonly untilMs: number;
  readonly forMs: number;
  /** The longest that a request has waited there. */
  waitedMs: number;
}

export class Lateness {
  /** By kind of request. */
  readonly #usualMs = new Map<string, number>();
  readonly #left = new Map<string, Record>();
  readonly #leaders = new Map<string, string>();
  #forLate = SAVED_MAX;
  #forUsual = 0;
  #callsPerSecond = 0;
  #sentMs = -Infinity;

  /** Nothing sooner is late. */
  get leastMs(): number {
    return this.#callsPerSecond > BUSY_CALLS_PER_SECOND ? BUSY_LATE_MS_MIN : LATE_MS_MIN;
  }

  onSent(nowMs: number, callCount: number): void {
    this.#callsPerSecond = callCount + this.#callsPerSecond * Math.max(0, 1 - (nowMs - this.#sentMs) / 1000);
    this.#sentMs = nowMs;
  }

  onAnswer(op: string, tookMs: number): void {
    const usualMs = this.#usualMs.get(op) ?? tookMs;
    // One long pause must not pass for the usual.
    this.#usualMs.set(op, usualMs + WEIGHT * (Math.min(tookMs, this.#lateMs(usualMs)) - usualMs));
    this.#forLate = Math.min(SAVED_MAX, this.#forLate + SHARE);
    this.#forUsual = Math.min(1, this.#forUsual + SHARE);
  }

  /** Whether any request could get a second one. */
  get hasSaved(): boolean {
    return this.#forLate >= 1 || this.#forUsual >= 1;
  }

  isLate(op: string, waitedMs: number): boolean {
    return waitedMs >= this.#lateMs(this.#usualMs.get(op) ?? LATE_MS_MIN);
  }

  /**
   * Whether a request that has waited this long gets a second one, which is then paid for. What is usual may be slow
   * too, so now and then a request gets one that is not late. Requires: it has waited `leastMs`.
   */
  takeSecond(op: string, waitedMs: number): boolean {
    if (this.#forLate >= 1 && this.isLate(op, waitedMs)) this.#forLate--;
    // An older one would be answered before the second request could win.
    else if (this.#forUsual >= 1 && waitedMs < this.leastMs + LATE_MS_MIN) this.#forUsual--;
    else return false;
    return true;
  }

  /** Under another leader, another replica may be the fastest way. */
  onLeader(keyspace: string, leader: string): void {
    if ((this.#leaders.get(keyspace) ?? leader) !== leader) {
      this.#forUsual = 1;
      this.#left.clear();
    }
    this.#leaders.set(keyspace, leader);
  }

  onLeft(nowMs: number, replica: string): void {
    const last = this.#left.get(replica);
    const isAgain = last !== undefined && nowMs - last.untilMs < AVOID_MS_MAX;
    const forMs = isAgain ? Math.min(AVOID_MS_MAX, 4 * last.forMs) : AVOID_MS;
    this.#left.set(replica, { untilMs: nowMs + forMs, forMs, waitedMs: 0 });
  }

  /** Called for the requests that are still at a replica which the client has left. */
  onStranded(replica: string, waitedMs: number): void {
    const record = this.#left.get(replica);
    if (record) record.waitedMs = Math.max(record.waitedMs, waitedMs);
  }

  /** The most promising replica for a request that has waited this long; the first among equals. */
  bestOf(replicas: readonly string[], nowMs: number, op: string, waitedMs: number): string | undefined {
    const expectedMs = Math.max(waitedMs, this.#usualMs.get(op) ?? 0);
    const waitAt = (id: string): number => this.#left.get(id)?.waitedMs ?? 0;
    return replicas.filter((id) => 2 * waitAt(id) < expectedMs || nowMs >= this.#left.get(id)!.untilMs)
      .sort((a, b) => waitAt(a) - waitAt(b))[0];
  }

  #lateMs(usualMs: number): number {
    return Math.max(LATE_MS_MIN, LATE_FACTOR * usualMs);
  }
}
