/**
 * An HTTP server that stays open while one replica replaces another in the same process. Requests wait until
 * the new replica serves them.
 * @module
 */
import type { HttpRequest, HttpResponse } from "./exchange.ts";
import { HttpServer, type HttpServerOptions } from "./http_server.ts";

/** The parts of a server that a replica uses. */
export type HttpServing = Pick<
  HttpServer,
  "port" | "connectionCount" | "heldBytes" | "counters" | "onShortage" | "pause" | "resume" | "stop"
>;

/** Routes the requests of one HTTP server to the current replica. */
export class HttpFront {
  #server: HttpServer | undefined;
  /** The options and callbacks of the current replica; undefined between two replicas. */
  #served: HttpServerOptions | undefined;
  /** The timer that ends a `hold`; undefined if no hold is active. */
  #holdTimer: ReturnType<typeof setTimeout> | undefined;
  /** Resolves when waiting requests must check again whether to continue. */
  #released = Promise.withResolvers<void>();
  /** Number of requests in flight, excluding requests that may replace the replica. */
  #busyCount = 0;
  /** Called when `#busyCount` becomes 0. */
  readonly #onIdle = new Set<() => void>();
  /** Whether a request may replace the replica. The replacement must not wait for such a request. */
  readonly #isChange: (request: HttpRequest) => boolean;

  constructor(isChange: (request: HttpRequest) => boolean) {
    this.#isChange = isChange;
  }

  /** Routes requests to a replica, and starts listening if necessary. Throws like `HttpServer.start`. */
  readonly open = async (options: HttpServerOptions): Promise<HttpServing> => {
    const valueBytesMax = (): number => (this.#served ?? options).valueBytesMax;
    this.#server ??= await HttpServer.start({
      ...options,
      get valueBytesMax() {
        return valueBytesMax();
      },
      refusal: (head) => this.#served?.refusal?.(head),
      answer: (request) => this.#answer(request),
      onError: (cause) => (this.#served ?? options).onError(cause),
      halt: (cause) => (this.#served ?? options).halt(cause),
    });
    this.#served = options;
    if (this.#holdTimer === undefined) this.release();
    return this.#servingOf(this.#server);
  };

  /**
   * Delays new requests until `release` is called or `forMs` has elapsed, and until a replica is available.
   * Resolves when all earlier requests are answered, or after `withinMs`.
   *
   * Requests that may replace the replica are not awaited, and are delayed only while no replica is
   * available.
   */
  async hold(
    { forMs, withinMs = forMs }: { readonly forMs: number; readonly withinMs?: number },
  ): Promise<void> {
    clearTimeout(this.#holdTimer);
    this.#holdTimer = setTimeout(() => this.release(), forMs);
    await this.#idle({ withinMs });
  }

  /** Releases the requests that `hold` has delayed. */
  release(): void {
    clearTimeout(this.#holdTimer);
    this.#holdTimer = undefined;
    this.#released.resolve();
    this.#released = Promise.withResolvers();
  }

  /** Closes the server permanently; see `HttpServer.stop`. */
  async close({ drainMs }: { readonly drainMs: number }): Promise<void> {
    this.release();
    await this.#server?.stop({ drainMs });
  }

  #servingOf(server: HttpServer): HttpServing {
    return {
      get port() {
        return server.port;
      },
      get connectionCount() {
        return server.connectionCount;
      },
      get heldBytes() {
        return server.heldBytes;
      },
      counters: server.counters,
      onShortage: () => server.onShortage(),
      pause: () => server.pause(),
      resume: () => server.resume(),
      stop: async ({ drainMs }) => {
        this.#served = undefined;
        await this.#idle({ withinMs: drainMs });
      },
    };
  }

  /** Resolves when `#busyCount` is 0, or after `withinMs`. */
  async #idle({ withinMs }: { readonly withinMs: number }): Promise<void> {
    if (this.#busyCount === 0) return;
    const idle = Promise.withResolvers<void>();
    this.#onIdle.add(idle.resolve);
    const timer = setTimeout(idle.resolve, withinMs);
    await idle.promise;
    clearTimeout(timer);
    this.#onIdle.delete(idle.resolve);
  }

  async #answer(request: HttpRequest): Promise<HttpResponse> {
    const isChange = this.#isChange(request);
    while (this.#served === undefined || this.#holdTimer !== undefined && !isChange) {
      await this.#released.promise;
    }
    if (isChange) return await this.#served.answer(request);
    this.#busyCount++;
    try {
      return await this.#served.answer(request);
    } finally {
      if (--this.#busyCount === 0) { for (const wake of this.#onIdle) wake(); }
    }
  }
}
