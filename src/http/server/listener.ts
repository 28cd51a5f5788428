/**
 * Accepts connections at one address.
 *
 * On Deno, a `node:net` listener ignores a failed accept, for example for a lack of file descriptors, and then never
 * looks at its socket again. So `sweep`, which the server calls periodically, wakes a listener that has accepted
 * nothing since the last call. Waking does not affect a healthy listener, and the clients in the backlog of a stalled
 * listener keep their connections.
 * @module
 */
import { createServer, type Server, type Socket } from "node:net";
import { clearImmediate, setImmediate } from "node:timers";
import type { HostAndPort } from "../../config/cluster.ts";
import { countFreeDescriptors } from "../../transport/connection/descriptors.ts";

const BACKLOG = 511;
const BACKLOG_TURNS_MAX = 10;

/** Options of a listener. */
export interface ListenerOptions {
  readonly place: HostAndPort;
  /**
   * Called for each accepted connection. `mayHaveWaited` is set if it may have been in the backlog for a long time.
   */
  onSocket(socket: Socket, arrival: { readonly mayHaveWaited: boolean }): void;
  /** Called with each sweep that finds no file descriptor for a new connection. */
  onShortage(): void;
}

/** Accepts connections, and wakes a `node:net` listener that has stalled. */
export class Listener {
  readonly #options: ListenerOptions;
  readonly #server: Server & { readonly _handle?: { listen(backlog: number): number } | null };
  #port = 0;
  #acceptedCount = 0;
  #countAtSweep = 0;
  /**
   * Set when file descriptors run out, and cleared once the backlog is empty. Only while it is set can a connection
   * have waited in the backlog for the listener to be woken.
   */
  #isBehind = false;
  /** Set for the turn of the event loop in which a woken listener accepts its backlog. */
  #waking: ReturnType<typeof setImmediate> | undefined;

  private constructor(options: ListenerOptions) {
    this.#options = options;
    // Connections may be half open, because a client may close its side after its last request, and still read the
    // response.
    this.#server = createServer({ allowHalfOpen: true, noDelay: true, keepAlive: true }, (socket) => {
      this.#acceptedCount++;
      // Check now whether this connection has taken the last file descriptor, in which case the next accept fails and
      // stalls the listener. By the next `sweep`, a descriptor may be free again and hide the shortage.
      this.#isBehind ||= countFreeDescriptors(1) === 0;
      options.onSocket(socket, { mayHaveWaited: this.#waking !== undefined });
    });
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

  /** The IP address of the listener. Requires: it is listening. */
  get host(): string {
    return (this.#server.address() as { readonly address: string }).address;
  }

  /** Wakes the listener, unless it has accepted a connection since the last call. */
  sweep(): void {
    const isQuiet = this.#acceptedCount === this.#countAtSweep;
    this.#countAtSweep = this.#acceptedCount;
    if (!isQuiet || !this.#server.listening) return;
    if (countFreeDescriptors(1) === 0) {
      this.#isBehind = true;
      return this.#options.onShortage();
    }
    // Wake the listener by calling `listen` on its handle. As in libuv, listening again only makes the event loop
    // poll the socket. `Server` has no public method for that.
    this.#server._handle?.listen(BACKLOG);
    if (!this.#isBehind) return;
    this.#waking ??= setImmediate(() => {
      this.#waking = undefined;
      this.#isBehind = this.#acceptedCount !== this.#countAtSweep;
    });
  }

  /**
   * Resolves after a turn of the event loop that has accepted no connection, or after a few turns. Call it right before
   * `close`, which resets the connections in the backlog although their clients may have sent a request.
   */
  async acceptBacklog(): Promise<void> {
    for (let turn = 0; turn < BACKLOG_TURNS_MAX; turn++) {
      const count = this.#acceptedCount;
      // Wait for a timer and then for `setImmediate`, because the event loop polls for connections between the two.
      await new Promise((resolve) => setTimeout(() => setImmediate(resolve)));
      if (this.#acceptedCount === count) return;
    }
  }

  /** Stops accepting connections. */
  async close(): Promise<void> {
    clearImmediate(this.#waking);
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }

  async #listen(port: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // Errors after the start concern one connection each, and are ignored.
    this.#server.on("error", reject);
    this.#server.listen({ host: this.#options.place.host, port, backlog: BACKLOG }, resolve);
    await promise;
    this.#port = (this.#server.address() as { readonly port: number }).port;
  }
}
