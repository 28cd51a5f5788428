/**
 * Finds out whether the client of a request is still connected, after a pause of the replica.
 *
 * A write gets its timestamp when it starts, which is after the pause. Its client may have given up meanwhile, and
 * written the key through another replica. The delayed write would then overwrite that newer write. So the server drops
 * a write whose client has hung up.
 *
 * The end of the input does not prove a hang-up: `nc -N` half-closes its connection and still reads the response. But a
 * closed socket answers data with a TCP reset, which makes the next socket write fail. So the check sends the bytes
 * that begin every response ("HTTP/1.1 "), one at a time. A client that still reads receives an ordinary response.
 * @module
 */
import { STATUS_LINE_PREFIX } from "./response_head.ts";

/**
 * The check first waits for this many timers of `READ_TURN_MS`, so that the server can notice if the client has closed
 * its side. The socket reports EOF only after the request's bytes, and TLS reports it later still.
 */
const READ_TURNS = 4;
const READ_TURN_MS = 2;
/**
 * The delay after each byte that the check sends. A hang-up is detected only if the client's TCP reset arrives before
 * the last byte is sent, 400 ms after the first.
 */
const PROBE_INTERVAL_MS = 50;

export interface HangUpCheckPorts {
  /** Whether an injected fault pauses the replica. */
  isPaused(): boolean;
  /** Whether the client has closed its side, or may have: while reading is paused, the server cannot see an EOF. */
  mayHaveEnded(): boolean;
  /** Sends the next byte of the response. If the write fails, the connection closes and cancels the check. */
  send(byte: number): void;
  /** Called when the check has found no hang-up. */
  onConnected(): void;
}

/** The check for one request. Starts when it is constructed. */
export class HangUpCheck {
  readonly #ports: HangUpCheckPorts;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #sentBytes = 0;

  constructor(ports: HangUpCheckPorts) {
    this.#ports = ports;
    this.#awaitEnd(READ_TURNS);
  }

  cancel(): void {
    clearTimeout(this.#timer);
  }

  #awaitEnd(turnsLeft: number): void {
    this.#timer = setTimeout(() => {
      if (this.#ports.isPaused()) this.#awaitEnd(READ_TURNS);
      else if (turnsLeft > 1) this.#awaitEnd(turnsLeft - 1);
      else if (this.#ports.mayHaveEnded()) this.#probe();
      else this.#ports.onConnected();
    }, READ_TURN_MS);
  }

  #probe(): void {
    if (this.#sentBytes === STATUS_LINE_PREFIX.length) return this.#ports.onConnected();
    this.#timer = setTimeout(() => this.#probe(), PROBE_INTERVAL_MS);
    this.#ports.send(STATUS_LINE_PREFIX.charCodeAt(this.#sentBytes++));
  }
}
