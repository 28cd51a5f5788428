/**
 * Accepts connections at one address.
 *
 * After a period without connections, the listener probes its own port and replaces the listening socket if
 * the probe is not accepted. Why: if the process runs out of file descriptors, even briefly, a `node:net`
 * listener silently stops accepting connections forever.
 * @module
 */
import { createServer, type Server, type Socket } from "node:net";
import { setImmediate } from "node:timers";
import type { Place } from "../../config/cluster.ts";

/** The listener is tested after this time without a connection; sooner after a flood of connections. */
const QUIET_MS = 10_000;
const QUIET_AFTER_FLOOD_MS = 500;
/** A test checks up to `CHECKS` times, `CHECK_MS` apart, whether its probe connection was accepted. */
const CHECKS = 5;
const CHECK_MS = 200;
const BACKLOG_TURNS_MAX = 10;

/** Options of a listener. */
export interface ListenerOptions {
  readonly place: Place;
  onSocket(socket: Socket): void;
}

/** Accepts connections, and replaces a `node:net` listener that has stopped. */
export class Listener {
  readonly #options: ListenerOptions;
  #server: Server;
  #port = 0;
  #acceptedMs = performance.now();
  #hadFlood = false;
  #isTesting = false;
  #isClosed = false;

  private constructor(options: ListenerOptions) {
    this.#options = options;
    this.#server = this.#makeServer();
  }

  /** Starts listening. Usually throws the same errors as `Deno.listen`. */
  static async start(options: ListenerOptions): Promise<Listener> {
    const { host: hostname, port } = options.place;
    // `Deno.listen` is tried first. Why: callers need the class of the error, such as `AddrInUse`, and errors
    // of `node:net` have only a message.
    if (port !== 0) Deno.listen({ hostname, port }).close();
    const listener = new Listener(options);
    await listener.#listen(port);
    return listener;
  }

  /** The port of the listener. */
  get port(): number {
    return this.#port;
  }

  /** Brings the next test forward. Called when there are too many connections or no free file descriptors. */
  onFlood(): void {
    this.#hadFlood = true;
  }

  /** Tests the listener if a test is due. */
  sweep(nowMs: number): void {
    const quietMs = this.#hadFlood ? QUIET_AFTER_FLOOD_MS : QUIET_MS;
    if (this.#isClosed || this.#isTesting || nowMs - this.#acceptedMs < quietMs) return;
    this.#isTesting = true;
    this.#test().catch(() => {
      // A test can fail, for example if no file descriptor is free. A later sweep retries.
    }).finally(() => this.#isTesting = false);
  }

  /**
   * Resolves after a turn of the event loop that has accepted no connection, or after a few turns. Call it right before
   * `close`, which resets the connections in the backlog although their clients may have sent a request.
   */
  async acceptBacklog(): Promise<void> {
    for (let turn = 0; turn < BACKLOG_TURNS_MAX; turn++) {
      const sinceMs = this.#acceptedMs;
      // The event loop polls for connections between its timers and `setImmediate`.
      await new Promise((resolve) => setTimeout(() => setImmediate(resolve)));
      if (this.#acceptedMs === sinceMs) return;
    }
  }

  /** Stops accepting connections. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }

  async #test(): Promise<void> {
    if (this.#server.listening && await this.#accepts()) {
      this.#hadFlood = false;
      return;
    }
    if (this.#isClosed) return;
    // Closing the listener does not close the accepted connections.
    if (this.#server.listening) this.#server.close();
    this.#server = this.#makeServer();
    await this.#listen(this.#port);
  }

  /** Whether the listener accepts a connection; also true if the listener was closed in the meantime. */
  async #accepts(): Promise<boolean> {
    const sinceMs = this.#acceptedMs;
    using _probe = await Deno.connect({ hostname: this.#options.place.host, port: this.#port });
    // The test checks several times. Why: a process that was paused needs time to accept the waiting
    // connections.
    for (let check = 0; check < CHECKS && this.#acceptedMs === sinceMs && !this.#isClosed; check++) {
      await new Promise((resolve) => setTimeout(resolve, CHECK_MS));
    }
    return this.#acceptedMs !== sinceMs || this.#isClosed;
  }

  #makeServer(): Server {
    // Connections may be half open. Why: a client may close its side after its last request, and still read
    // the response.
    return createServer({ allowHalfOpen: true, noDelay: true, keepAlive: true }, (socket) => {
      this.#acceptedMs = performance.now();
      this.#options.onSocket(socket);
    });
  }

  async #listen(port: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // Errors after the start are ignored here: a later test replaces a listener that has stopped.
    this.#server.on("error", reject);
    this.#server.listen({ host: this.#options.place.host, port, backlog: 511 }, resolve);
    await promise;
    this.#port = (this.#server.address() as { readonly port: number }).port;
  }
}
