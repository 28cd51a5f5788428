/**
 * Tells a silent server from a slow client while a connection opens.
 *
 * The first TLS handshake of a process loads code and derives keys, which takes seconds on a busy machine. Meanwhile
 * the client reads no socket, and its timers are late. So the time by which a tick is late is the client's own delay,
 * and only the rest was spent waiting for the server.
 * @module
 */

/** Interval between checks of the deadlines. */
export const TICK_MS = 20;

/** A longer time between two ticks means that this process was working, or was not scheduled. */
export const TICK_MS_MAX = 25;

/** Minimum time allowed for connecting. A live replica usually accepts a connection within this time. */
export const CONNECT_MS_MIN = 100;

/** The client's own delays stretch a time limit by at most this factor. */
export const STRETCH_MAX = 5;

/** A large answer counts as still arriving while its parts are less than this time apart. */
export const FLOW_MS = 2000;

/** The time limit for opening one connection. */
export class Patience {
  readonly limitMs: number;
  readonly #beginMs: number;
  #nowMs: number;
  #waitedMs = 0;

  constructor(nowMs: number, limitMs: number) {
    this.limitMs = limitMs;
    this.#beginMs = this.#nowMs = nowMs;
  }

  /** Returns the client's own delay since the last call. Requires: a timer calls it every `TICK_MS`. */
  onTick(nowMs: number): number {
    const passedMs = nowMs - this.#nowMs;
    const waitedMs = Math.min(passedMs, TICK_MS_MAX);
    this.#nowMs = nowMs;
    this.#waitedMs += waitedMs;
    return passedMs - waitedMs;
  }

  /**
   * Whether the time limit has passed. Once the hello has arrived, the client's own delays do not count towards the
   * limit. Before that they do count, because a replica sends its hello without being asked, so a slow client does not
   * delay it. The client only needs the chance to read the hello: it must have waited `CONNECT_MS_MIN`, or the limit if
   * that is shorter, apart from its own delays.
   */
  isOver({ hasHello }: { readonly hasHello: boolean }): boolean {
    const passedMs = this.#nowMs - this.#beginMs;
    const neededMs = hasHello ? this.limitMs : Math.min(this.limitMs, CONNECT_MS_MIN);
    return passedMs >= this.limitMs && this.#waitedMs >= neededMs;
  }
}
