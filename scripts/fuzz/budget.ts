/**
 * Limits the load that attackers cause. Why: without limits, attackers would starve the replicas and the
 * well-behaved clients of CPU time.
 * @module
 */

/** The number of bytes that all attacks together may send in one second, on average. */
export const BYTES_PER_SECOND = 1024 * 1024;

/** Limit on open connections from attackers. An attack that would exceed the limit does not begin. */
export const OPEN_MAX = 600;

/** The number of attacks, connections and bytes so far, and the wrong answers that attackers received. */
export interface Spent {
  readonly attacks: Record<string, number>;
  bytes: number;
  opened: number;
  /** The number of connections that could not be opened. */
  unopened: number;
  /** For each kind of wrong answer, the number of occurrences and the first example. */
  readonly objections: Record<string, { count: number; readonly example: string }>;
}

/** Counts the attacks, and delays attackers that send too fast. */
export class Budget {
  readonly spent: Spent = { attacks: {}, bytes: 0, opened: 0, unopened: 0, objections: {} };
  openCount = 0;
  /** Pending while the attackers are paused. */
  resumed = Promise.resolve();
  /** The time at which the rate limit will have allowed all bytes counted so far. */
  #paidUntilMs = 0;
  #resume = (): void => {};

  /** Counts an attack of this kind. Returns false instead if the attack would open too many connections. */
  takes(kind: string, connections: number): boolean {
    if (this.openCount + connections > OPEN_MAX) return false;
    this.spent.attacks[kind] = (this.spent.attacks[kind] ?? 0) + 1;
    return true;
  }

  onObjection(kind: string, example: string): void {
    (this.spent.objections[kind] ??= { count: 0, example }).count++;
  }

  /** Counts the bytes, and resolves when the budget allows sending them. */
  async spend(bytes: number): Promise<void> {
    await this.resumed;
    this.spent.bytes += bytes;
    const nowMs = performance.now();
    this.#paidUntilMs = Math.max(nowMs, this.#paidUntilMs) + 1000 * bytes / BYTES_PER_SECOND;
    const waitMs = this.#paidUntilMs - nowMs;
    // Short waits are skipped. Why: setting a timer for each short line would take longer than sending the
    // line.
    if (waitMs > 50) await sleep(waitMs);
  }

  /** Delays all further attacks and sends until `resume`. */
  pause(): void {
    this.resumed = new Promise((resolve) => this.#resume = resolve);
  }

  resume(): void {
    this.#resume();
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
