/**
 * Decides how long a dial may be silent before the next one begins. Real and simulated links share this rule.
 *
 * A dial that has lost a packet takes far longer than a new one. So a link has some spare dials, which do not wait for
 * the timeout of the one before. They run out, so that a peer that stays silent is not flooded.
 *
 * A peer that was linked and has fallen silent is probably frozen or cut off, and more dials would not help. Its link
 * keeps most spare dials until the peer answers one. A new link may use them all, because the first election waits for it.
 *
 * A slow hello does not delay later dials, because the peer may only have been starting. Spare dials cost a slow link no
 * time: the earlier dial goes on until a spare one has shown that the peer can answer much faster.
 * @module
 */

const SPARE_DIALS = 24;
const SPARE_DIALS_UNANSWERED = 1;

/** A link is never closed for being silent for less than this time, even with a shorter failure timeout. */
const SILENCE_MIN_MS = 500;

/** A spare dial begins after `redial_cap_ms` divided by this number, but not before `PATIENCE_MS_MIN`. */
const CAP_PARTS = 12;
const PATIENCE_MS_MIN = 80;

/** With more peers than this the patience grows, so that all links together dial no faster. */
const PEERS_MAX = 4;

/** A welcome counts as lost when it has taken this many times as long as the hello of a later dial. */
const HELLOS_PER_WELCOME = 3;

/** What the pace depends on. Both may change at run time. */
export interface DialTerms {
  readonly redialCapMs: number;
  readonly peerCount: number;
}

/** The two lines that a dial waits for. */
export type HandshakeLine = "hello" | "welcome";

/** The time after which one step of a dial has failed. */
export function dialTimeoutMs(redialCapMs: number): number {
  return Math.max(100, redialCapMs);
}

/** The time without an answer after which a link is closed and dialled again. */
export function silenceMsMax(failureTimeoutMs: number): number {
  return Math.max(SILENCE_MIN_MS, 2 * failureTimeoutMs);
}

/** The spare dials of one link. */
export class DialPace {
  #usedCount = 0;
  #allowedCount = SPARE_DIALS;
  /** How long the latest hello and the latest welcome took. */
  #helloMs: number | undefined;
  #welcomeMs = 0;

  /** The pace of a link that has been up before. */
  static afterOutage(): DialPace {
    const pace = new DialPace();
    pace.#allowedCount = SPARE_DIALS_UNANSWERED;
    return pace;
  }

  /** How long a dial waits for its welcome before a spare dial that has a hello replaces it. */
  get takeoverMs(): number {
    return HELLOS_PER_WELCOME * (this.#helloMs ?? 0);
  }

  /** The silence after which a spare dial begins; undefined if the dial waits for its timeout. */
  patienceMs({ redialCapMs, peerCount }: DialTerms, awaited: HandshakeLine = "hello"): number | undefined {
    const leastMs = Math.max(PATIENCE_MS_MIN, redialCapMs / CAP_PARTS) * Math.max(1, peerCount / PEERS_MAX);
    const patienceMs = awaited === "hello" ? leastMs : Math.max(leastMs, 2 * this.#welcomeMs);
    const hasSpare = this.#usedCount < this.#allowedCount;
    return hasSpare && 2 * patienceMs <= dialTimeoutMs(redialCapMs) ? patienceMs : undefined;
  }

  onSpareDial(): void {
    this.#usedCount++;
  }

  /** Records how long the answer to a dial, the hello, took. The first restores the dials spent on waiting for it. */
  onAnswer(tookMs: number): void {
    if (this.#helloMs === undefined) this.#usedCount = Math.min(this.#usedCount, SPARE_DIALS_UNANSWERED);
    this.#allowedCount = SPARE_DIALS;
    this.#helloMs = tookMs;
  }

  /** Records how long a welcome took, even a late one. A slow peer thus gets more time for the next. */
  onWelcome(tookMs: number): void {
    this.#welcomeMs = tookMs;
  }
}
