/** The HTTP front of a host: runs the HTTP server, and passes its requests to the API. @module */
import { type HostAndPort, isLoopback } from "../config/cluster.ts";
import { errorInFormatOf, HttpApi } from "../http/api.ts";
import { corsHeaders } from "../http/cors.ts";
import type { Backend, HostMetrics } from "../http/routes/route.ts";
import {
  errorResponse,
  type HttpHead,
  type HttpRequest,
  type HttpResponse,
} from "../http/server/exchange.ts";
import { HttpServer, type HttpServerOptions } from "../http/server/http_server.ts";
import { retryRefused } from "../http/start_retry.ts";
import type { Failure } from "../protocol/failure.ts";
import { WarningLog } from "../transport/warning_log.ts";
import type { Certificates } from "./certificates.ts";
import type { HostOptions } from "./host_options.ts";

/** For at most this long after startup, an HTTP request is retried if the replica refuses it for a lack of peers. */
const START_WAIT_MS = 2000;

/** What the front needs from its host. */
interface HttpFrontOptions extends Pick<HostOptions, "config" | "id" | "log" | "halt" | "checkConnection"> {
  /** The address to listen on; by default, the replica's HTTP address in the configuration. */
  readonly place: HostAndPort | undefined;
  readonly connectionsMax: number;
  readonly certificates: Certificates;
  backend(): Backend;
  isStopping(): boolean;
  memoryLimitBytes(): number | undefined;
}

/** Options of `HttpFront.start`. */
interface StartOptions extends Pick<HttpServerOptions, "turns" | "repeat"> {
  /** If given, the server answers with this failure every request that passes the access checks. */
  readonly failure?: Failure;
}

/** Every host has a front. If the replica has no HTTP address, the front starts no server, and its counts are 0. */
export class HttpFront {
  readonly #options: HttpFrontOptions;
  #server: HttpServer | undefined;
  #api: HttpApi | undefined;
  /** The time until which refused requests are retried (see `START_WAIT_MS`); 0 once the replica is ready. */
  #startWaitEndMs = performance.now() + START_WAIT_MS;

  constructor(options: HttpFrontOptions) {
    this.#options = options;
  }

  /** Starts the server, if the replica has an HTTP address. Requires: any earlier server has stopped. */
  async start({ failure, ...scheduling }: StartOptions): Promise<void> {
    const { config, id, log, halt, connectionsMax, certificates } = this.#options;
    const place = config.members.find((member) => member.id === id)?.http;
    if (place === undefined) return;
    this.#api = this.#newApi();
    const refusal = (asked: HttpHead): HttpResponse | undefined =>
      this.#api!.refusal(asked) ?? (failure && errorInFormatOf(asked, errorResponse(failure)));
    const warningLog = new WarningLog(log, () => performance.now());
    this.#server = await HttpServer.start({
      place: this.#options.place ?? place,
      checkConnection: this.#options.checkConnection,
      refusal,
      halt,
      connectionsMax,
      memoryLimitBytes: this.#options.memoryLimitBytes,
      ...scheduling,
      get valueBytesMax() {
        return config.settings.valueBytesMax;
      },
      secureContext: () => certificates.offer?.context,
      headersFor: (headers) => corsHeaders(config, headers),
      answer: async (asked) => {
        const refused = failure && refusal(asked);
        return refused ?? await this.#answer(asked);
      },
      onShortage: () =>
        warningLog.warn("new HTTP connections must wait", { reason: "no file descriptor is free" }),
      onError: (cause) => {
        const text = cause instanceof Error ? cause.stack ?? cause.message : String(cause);
        log.write("error", `an HTTP request failed because of a bug: ${text}`);
      },
    });
  }

  /** The port of the server; undefined if HTTP is off. */
  get port(): number | undefined {
    return this.#server?.port;
  }

  /** The IP address and the port of the server; undefined if HTTP is off. */
  get place(): HostAndPort | undefined {
    return this.#server && { host: this.#server.host, port: this.#server.port };
  }

  /** The number of connections that do not use TLS. */
  get plainCount(): number {
    return this.#server?.plain.length ?? 0;
  }

  metrics(): Pick<HostMetrics, keyof HostMetrics & `http${string}`> {
    const server = this.#server;
    return {
      httpConnections: server?.connectionCount ?? 0,
      httpRefused: server?.counters.refused ?? 0,
      httpEvicted: server?.counters.evicted ?? 0,
      httpDisplaced: server?.counters.displaced ?? 0,
      httpInternalErrors: server?.counters.internalErrors ?? 0,
      httpHeldBytes: server?.heldBytes ?? 0,
    };
  }

  /** Stops retrying refused requests, because the replica has finished its startup. */
  onReady(): void {
    this.#startWaitEndMs = 0;
  }

  /** Drains the connections that do not use TLS. */
  drainPlain(): void {
    for (const plain of this.#server?.plain ?? []) plain.drain();
  }

  /** Rebuilds the API for a new configuration, because some routes depend on the keyspaces and members. */
  configure(): void {
    this.#api &&= this.#newApi();
  }

  /** Stops answering new requests until `resume` is called. */
  pause(): void {
    this.#server?.pause();
  }

  resume(): void {
    this.#server?.resume();
  }

  /** Stops the server; see `HttpServer.stop`. Returns undefined if no server was started. */
  stop(options: { readonly drainMs: number }): Promise<void> | undefined {
    return this.#server?.stop(options);
  }

  /** Requires: the replica has an HTTP address. */
  #answer(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    if (this.#startWaitEndMs === 0) return this.#api!.answer(request);
    const mayRetry = (): boolean => !this.#options.isStopping() && performance.now() < this.#startWaitEndMs;
    return retryRefused(request, (each) => this.#api!.answer(each), mayRetry);
  }

  #newApi(): HttpApi {
    const { config, id, place } = this.#options;
    const configured = config.members.find((member) => member.id === id)!.http!;
    // The API checks the `Host` header, against DNS rebinding, only if the address passed here is a loopback address.
    // Without a secret, that check is also needed if the member's configured address is loopback, but is forwarded to
    // another address on which the replica listens, as in a container. So in that case pass the configured address.
    const isUnguarded = config.secret === undefined && isLoopback(configured.host);
    return new HttpApi(this.#options.backend(), isUnguarded ? configured : place ?? configured);
  }
}
