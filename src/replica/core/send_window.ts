/**
 * Flow control for bulk transfers: snapshots, anti-entropy and hints.
 *
 * One page for each round trip leaves a long link idle. But pages that the link cannot carry wait in a queue, and
 * heartbeats and client requests wait behind them. So the window of bytes in flight follows the round trips. The
 * shortest one is that of an empty link, and what a page takes beyond that is queueing delay. The window grows while
 * this delay is below a target, and shrinks when it is above, or when a page is lost. LEDBAT (RFC 6817) has the same
 * idea.
 * @module
 */
import { WINDOW_BYTES_MAX } from "../../protocol/limits.ts";

/** Pages are small on a slow link, because a message that follows a page waits for all of it. */
const PAGE_BYTES_MIN = 48 * 1024;
const PAGES_PER_WINDOW = 16;

const FIRST_BYTES = 4 * PAGE_BYTES_MIN;

/** The queueing delay that a transfer aims at. */
const TARGET_MS = 25;

/** The target for a window below its first size. It is higher, so that jitter alone does not starve a transfer. */
const SMALL_TARGET_MS = 60;

/** The window shrinks only if this many round trips in a row were long. */
const TRIPS = 3;

/** After a pause of this length, the link is measured anew. */
const IDLE_MS = 2000;

/** Long round trips extend the time after which a page counts as lost, up to this limit. */
const TIMEOUT_MS_MAX = 2000;

/** The most pages that a transfer reads and sends in one step. */
export const BURST_PAGES_MAX = 4;

/** The bytes that may be in flight to one peer. Several transfers may share a window. */
export class SendWindow {
  #bytes = FIRST_BYTES;
  #bytesInFlight = 0;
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
    return this.#bytesInFlight + bytes <= this.#bytes;
  }

  onSent(bytes: number, nowMs: number): void {
    if (this.#bytesInFlight === 0 && nowMs - this.#usedMs >= IDLE_MS) {
      this.#bytes = FIRST_BYTES;
      this.#restart();
    }
    this.#usedMs = nowMs;
    this.#bytesInFlight += bytes;
  }

  release(bytes: number): void {
    this.#bytesInFlight -= bytes;
  }

  /** Adapts the window to the round trip of a page. Requires: the page is not released yet. */
  onArrived({ bytes, sentMs }: { readonly bytes: number; readonly sentMs: number }, nowMs: number): void {
    const tripMs = nowMs - sentMs;
    this.#usedMs = nowMs;
    this.#baseMs = Math.min(this.#baseMs, tripMs);
    if (this.#tripsMs.push(tripMs) > TRIPS) this.#tripsMs.shift();
    const goalMs = this.#baseMs + (this.#bytes < FIRST_BYTES ? SMALL_TARGET_MS : TARGET_MS);
    // Each page adds its share, so that one round trip scales the window by `goalMs / tripMs`.
    if (tripMs <= goalMs) this.#grow(bytes * (this.#isStarting ? 1 : Math.min(1, goalMs / tripMs - 1)));
    else if (this.tripMs > goalMs) this.#shrink(bytes * Math.min(0.5, 1 - goalMs / this.tripMs));
  }

  /** Halves the window, once for all pages that were in flight together. */
  onLost(sentMs: number, nowMs: number): void {
    if (sentMs <= this.#halvedMs) return;
    this.#halvedMs = nowMs;
    this.#isStarting = false;
    this.#bytes = Math.max(PAGE_BYTES_MIN, this.#bytes / 2);
  }

  #grow(bytes: number): void {
    // A window that is mostly unused proves nothing about the link.
    if (2 * this.#bytesInFlight < this.#bytes) return;
    this.#bytes = Math.min(WINDOW_BYTES_MAX, this.#bytes + bytes);
  }

  #shrink(bytes: number): void {
    // A single page cannot cause the delay, so the link itself has become slower.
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
  readonly sentMs: number;
  /** The time of the last attempt. */
  triedMs: number;
  hasArrived: boolean;
}

/** The pages that one transfer has in flight, oldest first. */
export class Transfer<Page> {
  readonly window: SendWindow;
  readonly #flights = new Map<Page, Flight>();
  #lastBytes = 0;
  #heardMs = -Infinity;
  /** The latest time at which a page was sent that has arrived. */
  #arrivedUntilMs = -Infinity;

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
    return this.#flights.size === 0 || this.window.fits(this.#lastBytes);
  }

  add(page: Page, bytes: number, nowMs: number): void {
    this.#flights.set(page, { bytes, sentMs: nowMs, triedMs: nowMs, hasArrived: false });
    this.#lastBytes = bytes;
    this.window.onSent(bytes, nowMs);
  }

  /** Notes that the peer has a page. The page stays in the window until `remove`. */
  onArrived(page: Page, nowMs: number): void {
    const flight = this.#flights.get(page);
    if (flight === undefined || flight.hasArrived) return;
    flight.hasArrived = true;
    this.#heardMs = nowMs;
    this.#arrivedUntilMs = Math.max(this.#arrivedUntilMs, flight.triedMs);
    this.window.onArrived(flight, nowMs);
  }

  remove(page: Page): void {
    this.window.release(this.#flights.get(page)?.bytes ?? 0);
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
    const dueMs = nowMs - Math.max(timeoutMs, Math.min(TIMEOUT_MS_MAX, 2 * this.window.tripMs));
    const overdue: Page[] = [];
    let isProbe = this.#heardMs <= dueMs;
    for (const [page, flight] of this.#flights) {
      const isOvertaken = !flight.hasArrived && flight.triedMs <= this.#arrivedUntilMs;
      if (flight.triedMs <= dueMs && (isProbe || isOvertaken)) {
        if (!flight.hasArrived) this.window.onLost(flight.triedMs, nowMs);
        flight.triedMs = nowMs;
        overdue.push(page);
      }
      isProbe = false;
    }
    return overdue;
  }
}
