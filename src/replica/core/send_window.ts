/**
 * Flow control for bulk transfers: snapshots, anti-entropy and hints.
 *
 * Sending one page per round trip leaves a link with high latency idle. But if more pages are sent than the link can
 * carry, they wait in a queue, and heartbeats and client requests wait behind them. So the window of bytes in flight
 * adapts to the measured round trips. The shortest round trip is taken to be that of an empty link, and any time
 * beyond it is queueing delay. The window grows while this delay is below a target, and shrinks when the delay is
 * above the target, or when a page is lost. LEDBAT (RFC 6817) has the same idea.
 *
 * The time of the peer's sync must not count as queueing delay, or a busy disk would shrink the window on an empty
 * link. So a page leaves the window when it has arrived, which the sender learns before the page is stored: from an
 * early acknowledgement of a snapshot part, or from a probe (`link_probe.ts`). A second limit, like the receive
 * window of TCP, covers all pages that the peer has not stored yet. It follows the rate at which the peer stores them.
 *
 * A list of digests is small on the link, but both sides must read the records that it names. So a third limit,
 * `READ_BYTES_MAX`, caps the bytes that the unanswered pages make the peer read.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { BATCH_READ_BYTES, WINDOW_BYTES_MAX } from "../../protocol/limits.ts";

/** The page size on a slow link. It is small, because a message that is sent after a page waits for the whole page. */
const PAGE_BYTES_MIN = 48 * 1024;
const PAGES_PER_WINDOW = 16;

const FIRST_BYTES = 4 * PAGE_BYTES_MIN;

/** The queueing delay that a transfer aims at. */
const TARGET_MS = 25;

/**
 * The target delay while the window is below `FIRST_BYTES`. It is higher than `TARGET_MS`, so that jitter alone does
 * not starve a transfer.
 */
const SMALL_TARGET_MS = 60;

/** The window shrinks only if this many consecutive round trips have exceeded the target. */
const TRIPS = 3;

/** After being idle for this long, the window returns to its initial size and forgets its round trips. */
const IDLE_MS = 2000;

/** Long round trips extend the time after which a page counts as lost, up to this limit. */
const TIMEOUT_MS_MAX = 2000;

/**
 * The limit on the bytes that the peer has not stored yet never falls below this value. A slow disk can thus store
 * much data with each sync.
 */
const UNCONFIRMED_BYTES_MIN = WINDOW_BYTES_MAX / 4;

/** On top of `UNCONFIRMED_BYTES_MIN`, the peer may have a backlog of as many bytes as it stores in about this time. */
const BACKLOG_MS = 1000;

/** The limit on the bytes that the peer must read for the unanswered pages. The peer may read them all in one turn. */
const READ_BYTES_MAX = 4 * BATCH_READ_BYTES;

/** The maximum number of pages that a transfer reads and sends in one step. */
export const BURST_PAGES_MAX = 4;

/** The bytes that may be in flight to one peer. Several transfers may share a window. */
export class SendWindow {
  #bytes = FIRST_BYTES;
  /** The bytes of the pages that were sent, and are not known to have arrived. */
  #bytesInFlight = 0;
  /** The bytes of the pages that are in transit, or that have arrived and wait for the peer's disk. */
  #unconfirmedBytes = 0;
  /**
   * A decaying sum of the bytes that the peer has confirmed in about the last `BACKLOG_MS`, and when it was updated.
   */
  #confirmed = { bytes: 0, atMs: -Infinity };
  /** The shortest round trip. */
  #baseMs = Infinity;
  #tripsMs: number[] = [];
  /** Until the first sign of congestion, the window doubles with each round trip. */
  #isStarting = true;
  #halvedMs = -Infinity;
  #usedMs = -Infinity;

  get bytes(): number {
    return this.#bytes;
  }

  /** The size that the next page should have. */
  get pageBytes(): number {
    return Math.max(PAGE_BYTES_MIN, Math.floor(this.#bytes / PAGES_PER_WINDOW));
  }

  /** The shortest of the last round trips; 0 until there are enough of them. */
  get tripMs(): number {
    return this.#tripsMs.length < TRIPS ? 0 : Math.min(...this.#tripsMs);
  }

  fits(bytes: number): boolean {
    const unconfirmedMax = Math.min(WINDOW_BYTES_MAX, UNCONFIRMED_BYTES_MIN + this.#confirmed.bytes);
    return this.#bytesInFlight + bytes <= this.#bytes && this.#unconfirmedBytes + bytes <= unconfirmedMax;
  }

  onSent(bytes: number, nowMs: number): void {
    if (this.#unconfirmedBytes === 0 && nowMs - this.#usedMs >= IDLE_MS) {
      this.#bytes = FIRST_BYTES;
      this.#confirmed = { bytes: 0, atMs: nowMs };
      this.#restart();
    }
    this.#usedMs = nowMs;
    this.#bytesInFlight += bytes;
    this.#unconfirmedBytes += bytes;
  }

  /** Forgets a page, whether it is confirmed or given up. */
  release({ bytes, isOnLink }: Flight): void {
    if (isOnLink) this.#bytesInFlight -= bytes;
    this.#unconfirmedBytes -= bytes;
    assert(
      this.#bytesInFlight >= 0 && this.#bytesInFlight <= this.#unconfirmedBytes,
      "a page has left the send window twice",
    );
  }

  /** Records that the peer has stored or answered a page. This raises the limit on unconfirmed bytes. */
  onConfirmed(bytes: number, nowMs: number): void {
    const fading = Math.max(0, 1 - (nowMs - this.#confirmed.atMs) / BACKLOG_MS);
    this.#confirmed = { bytes: fading * this.#confirmed.bytes + bytes, atMs: nowMs };
    this.#usedMs = nowMs;
  }

  /** Stops counting an arrived page as in flight, and adapts the window to the page's round trip. */
  onArrived({ bytes, sentMs }: Flight, nowMs: number): void {
    const tripMs = nowMs - sentMs;
    this.#usedMs = nowMs;
    this.#baseMs = Math.min(this.#baseMs, tripMs);
    if (this.#tripsMs.push(tripMs) > TRIPS) this.#tripsMs.shift();
    const goalMs = this.#baseMs + (this.#bytes < FIRST_BYTES ? SMALL_TARGET_MS : TARGET_MS);
    // Change the window in proportion to the size of this page. A full window of pages, which is one round trip, then
    // scales the window by about `goalMs / tripMs`, but at most doubles or halves it.
    if (tripMs <= goalMs) this.#grow(bytes * (this.#isStarting ? 1 : Math.min(1, goalMs / tripMs - 1)));
    else if (this.tripMs > goalMs) this.#shrink(bytes * Math.min(0.5, 1 - goalMs / this.tripMs));
    this.#bytesInFlight -= bytes;
  }

  /** Halves the window, once for all pages that were in flight together. */
  onLost(sentMs: number, nowMs: number): void {
    if (sentMs <= this.#halvedMs) return;
    this.#halvedMs = nowMs;
    this.#isStarting = false;
    this.#bytes = Math.max(PAGE_BYTES_MIN, this.#bytes / 2);
  }

  #grow(bytes: number): void {
    // Grow only if at least half of the window is in use. Otherwise a short round trip does not show that the link
    // could carry more.
    if (2 * this.#bytesInFlight < this.#bytes) return;
    this.#bytes = Math.min(WINDOW_BYTES_MAX, this.#bytes + bytes);
  }

  #shrink(bytes: number): void {
    // If the window is at its minimum and only one page is in flight, this transfer cannot be causing the delay. The
    // link itself has become slower, so measure its shortest round trip again.
    if (this.#bytes === PAGE_BYTES_MIN && this.#bytesInFlight < 2 * PAGE_BYTES_MIN) return this.#restart();
    this.#isStarting = false;
    this.#bytes = Math.max(PAGE_BYTES_MIN, this.#bytes - bytes);
  }

  #restart(): void {
    this.#baseMs = Infinity;
    this.#tripsMs = [];
    this.#isStarting = true;
  }
}

interface Flight {
  readonly bytes: number;
  /** The bytes that the peer must read from its store to answer the page. */
  readonly readBytes: number;
  readonly sentMs: number;
  /** The time at which the page was last sent or repeated. */
  triedMs: number;
  /** False once the page or its probe has arrived. */
  isOnLink: boolean;
  /** Whether the peer has acknowledged the page itself. A probe may arrive although its page was dropped. */
  hasArrived: boolean;
}

/** The pages that one transfer has in flight, oldest first. */
export class Transfer<Page> {
  readonly window: SendWindow;
  readonly #flights = new Map<Page, Flight>();
  #lastBytes = 0;
  #readBytes = 0;
  #heardMs = -Infinity;
  /** The latest send time among the pages that have arrived. A missing page that was sent earlier may be lost. */
  #arrivedUntilMs = -Infinity;
  /**
   * For the last acknowledged page: the time from sending it to its acknowledgement, including the peer's sync. It is 0
   * unless the small message that followed the page (`link_probe.ts`) was answered before the page itself.
   */
  #answerMs = 0;

  constructor(window = new SendWindow()) {
    this.window = window;
  }

  get count(): number {
    return this.#flights.size;
  }

  get pages(): Page[] {
    return [...this.#flights.keys()];
  }

  /** Whether another page may be sent. One page is always allowed, so transfers that share a window all advance. */
  get hasRoom(): boolean {
    if (this.#flights.size === 0) return true;
    return this.#readBytes < READ_BYTES_MAX && this.window.fits(this.#lastBytes);
  }

  add(page: Page, bytes: number, nowMs: number, readBytes = 0): void {
    this.#readBytes += readBytes;
    this.#flights.set(page, {
      bytes,
      readBytes,
      sentMs: nowMs,
      triedMs: nowMs,
      isOnLink: true,
      hasArrived: false,
    });
    this.#lastBytes = bytes;
    this.window.onSent(bytes, nowMs);
  }

  /** Records that a page is no longer in transit, because the peer has answered a message that was sent after it. */
  onProbed(page: Page, nowMs: number): void {
    const flight = this.#flights.get(page);
    if (!flight?.isOnLink) return;
    flight.isOnLink = false;
    this.window.onArrived(flight, nowMs);
  }

  /** Notes that the peer has a page, which it may not have stored yet. */
  onArrived(page: Page, nowMs: number): void {
    const flight = this.#flights.get(page);
    if (flight === undefined || flight.hasArrived) return;
    flight.hasArrived = true;
    this.#heardMs = nowMs;
    this.#arrivedUntilMs = Math.max(this.#arrivedUntilMs, flight.triedMs);
    this.#answerMs = flight.isOnLink ? 0 : nowMs - flight.sentMs;
    this.onProbed(page, nowMs);
  }

  /** Removes a page that the peer has stored or answered. */
  onConfirmed(page: Page, nowMs: number): void {
    this.window.onConfirmed(this.#flights.get(page)?.bytes ?? 0, nowMs);
    this.remove(page);
  }

  remove(page: Page): void {
    const flight = this.#flights.get(page);
    if (flight !== undefined) this.window.release(flight);
    this.#readBytes -= flight?.readBytes ?? 0;
    this.#flights.delete(page);
  }

  clear(): void {
    for (const page of this.pages) this.remove(page);
  }

  /**
   * Returns the pages that the caller must send again: those that are overdue although a later page has arrived. If
   * the peer is silent, only the oldest page is repeated, because the others may still wait in a queue.
   */
  takeOverdue(nowMs: number, timeoutMs: number): Page[] {
    const usualMs = Math.max(this.window.tripMs, this.#answerMs);
    const dueMs = nowMs - Math.max(timeoutMs, Math.min(TIMEOUT_MS_MAX, 2 * usualMs));
    const overdue: Page[] = [];
    let isSilent = this.#heardMs <= dueMs;
    for (const [page, flight] of this.#flights) {
      const isOvertaken = !flight.hasArrived && flight.triedMs <= this.#arrivedUntilMs;
      if (flight.triedMs <= dueMs && (isSilent || isOvertaken)) {
        if (flight.isOnLink) this.window.onLost(flight.triedMs, nowMs);
        flight.triedMs = nowMs;
        overdue.push(page);
      }
      isSilent = false;
    }
    return overdue;
  }
}
