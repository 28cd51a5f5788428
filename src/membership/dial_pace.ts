/**
 * Decides how long a dial (a connection attempt) may go unanswered before another dial begins. Real and simulated
 * links share this rule. A dial waits for two lines from the peer: first its hello, and then its welcome.
 *
 * A dial that has lost a packet takes far longer than a new dial. So a link may start spare dials, which begin
 * before the previous dial has timed out. Their number is limited, so that a peer that stays silent is not flooded.
 *
 * A peer that was linked and has fallen silent is probably frozen or cut off, and more dials would not help. So its
 * link may use only `SPARE_DIALS_UNANSWERED` spare dials until the peer answers. A new link may use all spare dials
 * at once, because the first election waits for that link.
 *
 * A slow hello does not delay later dials, because the peer may only have been starting. Spare dials do not slow
 * down a link with high latency: the earlier dial continues until a spare dial has shown that the peer can answer
 * much faster.
 * @module
 */

const SPARE_DIALS = 24;
const SPARE_DIALS_UNANSWERED = 1;

/** A link is never closed for being silent for less than this time, even with a shorter failure timeout. */
const SILENCE_MIN_MS = 500;

/**
 * A spare dial (an extra connection attempt, before the previous one has timed out) begins after `redial_cap_ms`
 * divided by this number, but not before `PATIENCE_MS_MIN`.
 */
const CAP_PARTS = 12;
const PATIENCE_MS_MIN = 80;

/**
 * With more peers than this, the wait before an extra connection attempt grows in proportion, so that the total rate of
 * attempts stays the same.
 */
const PEERS_MAX = 4;

/**
 * In a handshake, the peer sends a hello and then a welcome. A dial that waits for its welcome is presumed to have lost
 * a packet once it has waited this many times as long as a later dial took to get its hello. The later dial then
 * replaces it.
 */
const HELLOS_PER_WELCOME = 3;

/**
 * The values that determine when a link dials again although its last dial has not timed out. Both may change at run
 * time.
 */
export interface DialTerms {
  readonly redialCapMs: number;
  readonly peerCount: number;
}

/** The two lines of the handshake that a dial waits for: first the peer's hello, and then its welcome. */
export type HandshakeLine = "hello" | "welcome";

/** The time after which one step of a dial has failed. */
export function dialTimeoutMs(redialCapMs: number): number {
  return Math.max(100, redialCapMs);
}

/** The time without an answer after which a link is closed and dialled again. */
export function silenceMsMax(failureTimeoutMs: number): number {
  return Math.max(SILENCE_MIN_MS, 2 * failureTimeoutMs);
}

/** Decides when one link starts a spare dial: an extra connection attempt, before the previous one has timed out. */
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

  /**
   * How long a dial waits for the peer's second handshake line (the welcome) before a later dial that has got the first
   * line (the hello) replaces it.
   */
  get takeoverMs(): number {
    return HELLOS_PER_WELCOME * (this.#helloMs ?? 0);
  }

  /**
   * How long a dial waits for the handshake line `awaited` before another dial begins beside it; undefined if none
   * begins before the timeout.
   */
  patienceMs({ redialCapMs, peerCount }: DialTerms, awaited: HandshakeLine = "hello"): number | undefined {
    const leastMs = Math.max(PATIENCE_MS_MIN, redialCapMs / CAP_PARTS) * Math.max(1, peerCount / PEERS_MAX);
    const patienceMs = awaited === "hello" ? leastMs : Math.max(leastMs, 2 * this.#welcomeMs);
    const hasSpare = this.#usedCount < this.#allowedCount;
    return hasSpare && 2 * patienceMs <= dialTimeoutMs(redialCapMs) ? patienceMs : undefined;
  }

  onSpareDial(): void {
    this.#usedCount++;
  }

  /**
   * Records how long the peer took to answer a dial with its first line (the hello). The peer is evidently running, so
   * the link may now make up to `SPARE_DIALS` extra dials. At the first hello, at most `SPARE_DIALS_UNANSWERED` of the
   * extra dials so far keep counting towards that limit.
   */
  onAnswer(tookMs: number): void {
    if (this.#helloMs === undefined) this.#usedCount = Math.min(this.#usedCount, SPARE_DIALS_UNANSWERED);
    this.#allowedCount = SPARE_DIALS;
    this.#helloMs = tookMs;
  }

  /**
   * Records how long a welcome took, even if it came too late. A slow peer thus gets more time for its next
   * welcome.
   */
  onWelcome(tookMs: number): void {
    this.#welcomeMs = tookMs;
  }
}
