/**
 * Runs one replica on the real machine: connects the replica with its data directory, storage engine,
 * connections and timer. The host does not know the command line, and never ends the process.
 * @module
 */
import { fail, type Result } from "../base/failure.ts";
import { QUARTET_VERSION } from "../base/quartet_version.ts";
import { Warnings } from "../base/warnings.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { changeLive } from "../config/live.ts";
import { errorInFormatOf, HttpApi } from "../http/api.ts";
import { errorResponse, type HttpRequest, type HttpResponse } from "../http/server/exchange.ts";
import type { HttpServing } from "../http/server/http_front.ts";
import { HttpServer } from "../http/server/http_server.ts";
import { type HostOptions, HttpAddressError } from "./host_options.ts";
import { keysProblem } from "../placement/key_kinds.ts";
import { KEYS_KEY } from "../placement/store_keys.ts";
import type { Now } from "../ports.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply, Status } from "../protocol/reply.ts";
import { type FaultRequest, isAboutConfig } from "../protocol/request.ts";
import { Replica } from "../replica/replica.ts";
import { Runner } from "../replica/runner.ts";
import { digestOf } from "../transport/hello.ts";
import { TcpTransport } from "../transport/tcp_transport.ts";
import { runningCommit } from "./commit.ts";
import { checkKeys, isFirstDirectory, watchDirectory } from "./data_directory.ts";
import { DenoClock, DenoEntropy } from "./deno_clock.ts";
import { DirectoryLostError } from "./deno_disk.ts";
import { faultFields, Faults } from "./faults.ts";
import { LocalClient } from "./local_client.ts";
import { MachineGauge } from "./machine_gauge.ts";
import { MemberClient } from "./member_client.ts";
import { MemoryGauge } from "./memory_gauge.ts";
import { pickPlaces, type Places } from "./open_files.ts";
import { isSameStore, OpenStore, type Replacement, TICK_MS } from "./open_store.ts";
import { storageStatus } from "./storage_status.ts";

/** Maximum time that a shutdown waits for another replica to take over leadership. */
const HAND_OVER_MS = 500;

/** Maximum time that a shutdown waits for requests in flight. */
const DRAIN_MS = 2000;

/** Maximum time that a shutdown waits for connections to close, after `DRAIN_MS`. */
const CLOSE_MS = 500;

/**
 * Starts the HTTP server if the replica has an HTTP address. If `refusal` is given, the server returns that
 * failure for every request that passes the access checks.
 */
type StartHttp = (transport: TcpTransport, refusal?: Failure) => Promise<HttpServing | undefined>;

/** The parts of a running replica. */
interface Parts {
  readonly epoch: string;
  readonly ready: Promise<void>;
  readonly replica: Replica;
  readonly runner: Runner;
  readonly store: OpenStore;
  readonly transport: TcpTransport;
  readonly faults: Faults | undefined;
  readonly startHttp: StartHttp;
  stopTicking(): void;
  /** Ends all watches, and tries to transfer leadership to other replicas. */
  handOver(): Promise<void>;
}

/** A running replica. */
export class Host {
  readonly epoch: string;
  /**
   * Resolves when the replica has read its directory, is listening, and has tried to connect to each peer.
   * Never resolves if a peer has rejected this replica by then.
   */
  readonly ready: Promise<void>;
  readonly #options: HostOptions;
  readonly #parts: Parts;
  #transport: TcpTransport;
  #http: HttpServing | undefined;
  #stopWatching = (): void => {};
  #isStopping = false;
  /** Resolves when the replica has stopped serving because its directory is lost. */
  #stoppedServing: Promise<void> | undefined;

  private constructor(options: HostOptions, parts: Parts) {
    this.#options = options;
    this.#parts = parts;
    this.epoch = parts.epoch;
    this.ready = parts.ready;
    this.#transport = parts.transport;
  }

  /**
   * Recovers the directory, or reuses the open `store` of the previous replica, and starts listening. Throws
   * `TooFewFilesError`, `DirectoryInUseError`, `DirectoryError`, `CorruptionError`, `HttpAddressError`, disk
   * errors, and errors of `Deno.listen`. A failed start leaves nothing running.
   */
  static async start(options: HostOptions, store?: OpenStore): Promise<Host> {
    const lost = Promise.withResolvers<DirectoryLostError>();
    const halt = (cause: unknown): void => {
      if (cause instanceof DirectoryLostError) lost.resolve(cause);
      else options.halt(cause);
    };
    const host = await Host.#start({ ...options, halt }, store);
    try {
      host.#http = await host.#parts.startHttp(host.#transport);
    } catch (cause) {
      await host.stop();
      throw new HttpAddressError("cannot listen on the HTTP address", { cause });
    }
    host.#stopWatching = watchDirectory(host.#parts.store.disk, lost.resolve);
    lost.promise.then((loss) => host.#stopServing(loss)).catch(options.halt);
    return host;
  }

  static async #start(options: HostOptions, kept: OpenStore | undefined): Promise<Host> {
    const { config, id, halt } = options;
    let store = kept;
    try {
      const memory = new MemoryGauge(config.settings.memoryBytesMax);
      const hasHttp = config.members.some((member) => member.id === id && member.http !== undefined);
      const places = pickPlaces({ peerCount: config.members.length - 1, hasHttp });
      store ??= await OpenStore.open(options);
      store.halt = halt;
      checkKeys(store.engine, config);
      return Host.#assemble(options, { store, memory, places });
    } catch (cause) {
      await store?.close();
      throw cause;
    }
  }

  static #assemble(
    options: HostOptions,
    { store, memory, places }: {
      readonly store: OpenStore;
      readonly memory: MemoryGauge;
      readonly places: Places;
    },
  ): Host {
    const { engine, leaves, epoch } = store;
    const { config, id, dataDirectory, log, acceptLoss = [], isRestored = false, halt } = options;
    const recovered = Promise.withResolvers<void>();
    const guarded = (action: () => void) => (): void => {
      try {
        action();
      } catch (cause) {
        halt(cause);
      }
    };
    const clock = new DenoClock();
    const faults = !config.faults ? undefined : new Faults({
      selfId: id,
      memberIds: config.members.map((member) => member.id),
      nowMs: () => performance.now(),
      after: (delayMs, wake) => {
        const timer = setTimeout(guarded(wake), delayMs);
        return () => clearTimeout(timer);
      },
      draw: () => Math.random(),
      onChange: () => onFaults(),
    });
    // Events up to the next flush usually share one timestamp, because reading the clocks for each event is
    // slow.
    let turnNow: Now | undefined;
    const flush = guarded(() => {
      runner.flush();
      turnNow = undefined;
      if (replica.isReady) recovered.resolve();
    });
    const digest = digestOf(config);
    const commit = runningCommit();
    const gauge = new MachineGauge(dataDirectory);
    const warnings = new Warnings((name, text) => {
      if (text === undefined) log.write("info", "a warning was cleared", { warning: name });
      else log.write("warn", text, { warning: name });
    });
    const replica = new Replica({
      config,
      id,
      epoch,
      entropy: new DenoEntropy(),
      log,
      leaves,
      store: engine.reader,
      space: engine.space,
      version: QUARTET_VERSION,
      acceptLoss,
      isRestored,
      warnings,
      memory: () => memory.look(performance.now()),
      gauges: () => ({
        syncs: engine.counters.syncs,
        frames: engine.counters.frames,
        logged_bytes: engine.counters.loggedBytes,
        checkpoints: engine.counters.flushes,
        messages_dropped: transport.counters.dropped,
        messages_skipped: transport.counters.skipped,
        connections_refused: transport.counters.refused,
        connections_evicted: transport.counters.evicted,
      }),
      hostStatus: () => ({
        ...(commit !== undefined && { commit }),
        digest,
        machine: { ...gauge.status(performance.now()), ...memory.limits() },
        storage: storageStatus(engine.size, engine.counters),
        ...(faults && { faults: faults.list() }),
      }),
    });
    const runner = new Runner(replica, engine, {
      now: () => turnNow ??= clock.now(),
      send: (envelope) => transport.send(envelope),
      reply: (requestId, result) => {
        if (!local.onReply(requestId, result)) transport.reply(requestId, result);
      },
      flush: () => transport.flush(),
      // The flush waits for two microtasks. Why: reads that ended together resume before the second
      // microtask, so all of them are handled before the flush.
      wake: () => queueMicrotask(() => queueMicrotask(flush)),
    });
    // The call is guarded. Why: an exception in the replica must stop the replica, and not only fail this
    // request.
    const local = new LocalClient((requestId, request) =>
      guarded(() => runner.feed({ kind: "request", id: requestId, request }))()
    );
    const members = new MemberClient(config);
    /** Answers a fault request. Returns undefined if faults are disabled, and the replica then refuses it. */
    const answerFault = (request: FaultRequest): Result<Reply, Failure> | undefined => {
      if (faults === undefined) return undefined;
      const hadFaults = faults.list().length > 0;
      const answer = faults.answer(request);
      if (answer.ok && request.action === "set") log.write("warn", "fault set", faultFields(request));
      if (request.action === "heal" && hadFaults) log.write("info", "faults healed");
      return answer;
    };
    const place = config.members.find((member) => member.id === id)?.http;
    // Set when this replica has stopped. Peers may still send messages, but the store must not be used.
    let isOver = false;
    const openWire = options.openWire ?? ((given) => TcpTransport.start(given));
    const transport = openWire({
      config,
      selfId: id,
      epoch,
      log,
      warnings,
      ...(faults && { faults }),
      ...(options.turns && { turns: options.turns }),
      connectionsMax: places.wire,
      socketsMax: places.sockets,
      onShortage: () => http?.onShortage(),
      onMessages: (from, messages) => isOver || runner.feed({ kind: "messages", from, messages }),
      onLink: (peer, state, version) => isOver || runner.feed({ kind: "link", peer, state, version }),
      onRejected: (reason) => runner.feed({ kind: "rejected", reason }),
      onRequest: (requestId, request) => {
        // The host answers fault requests itself. Why: a paused replica must still accept the request that
        // ends the pause.
        const answer = request.op === "fault" ? answerFault(request) : undefined;
        const reply = (result: Result<Reply, Failure>): void => {
          transport.reply(requestId, result);
          transport.flush();
        };
        if (answer !== undefined) reply(answer);
        else if (isAboutConfig(request) && options.configure) {
          void options.configure(request).then(reply, halt);
        } else runner.feed({ kind: "request", id: requestId, request });
      },
      halt,
    });
    let http: HttpServing | undefined;
    const startHttp: StartHttp = async ({ turns }, failure) => {
      if (place === undefined) return undefined;
      const api = new HttpApi({
        config,
        selfId: id,
        view: options.view,
        ask: (request) => local.ask(request),
        askMember: async (member, request, timeoutMs) => {
          if (member !== id) return await members.ask(member, request, timeoutMs);
          return request.op === "fault" && answerFault(request) || await local.ask(request);
        },
        status: () => replica.status(),
        metrics: () => ({
          ...replica.metrics(),
          httpConnections: http?.connectionCount ?? 0,
          httpRefused: http?.counters.refused ?? 0,
          httpEvicted: http?.counters.evicted ?? 0,
          httpDisplaced: http?.counters.displaced ?? 0,
          httpInternalErrors: http?.counters.internalErrors ?? 0,
          httpHeldBytes: http?.heldBytes ?? 0,
          wireConnections: transport.connectionCount,
          peerQueueBytes: transport.queued(),
        }),
      }, place);
      const { valueBytesMax } = config.settings;
      const refuse = (asked: Pick<HttpRequest, "path" | "headers">): HttpResponse | undefined =>
        api.refusal(asked) ?? (failure && errorInFormatOf(asked, errorResponse(failure)));
      const open = options.openHttp ?? ((given) => HttpServer.start(given));
      return http = await open({
        place,
        valueBytesMax,
        connectionsMax: places.http,
        turns,
        answer: async (asked) => failure && refuse(asked) || await api.answer(asked),
        refusal: refuse,
        onError: (cause) =>
          log.write(
            "error",
            `an HTTP request failed because of a bug: ${
              cause instanceof Error ? cause.stack ?? cause.message : String(cause)
            }`,
          ),
        halt,
      });
    };
    let isPaused = false;
    const onFaults = guarded(() => {
      clock.skewMs = faults!.skewMs;
      turnNow = undefined;
      if (isPaused !== faults!.isPaused) {
        isPaused = !isPaused;
        if (isPaused) {
          runner.pause();
          http?.pause();
        } else {
          runner.resume();
          http?.resume();
        }
      }
      transport.onFaults();
    });
    const tick = guarded(() => {
      if (isPaused) return;
      runner.feed({ kind: "tick" });
      engine.tick();
      memory.tick();
    });
    for (const fault of options.faults ?? []) faults?.set(fault, fault.left_ms);
    const timer = setInterval(tick, TICK_MS);
    tick();
    return new Host(options, {
      epoch,
      ready: Promise.all([recovered.promise, transport.firstDialsEnded()]).then(() => undefined),
      replica,
      runner,
      store,
      transport,
      faults,
      stopTicking: () => {
        isOver = true;
        clearInterval(timer);
        members.close();
        local.end(id);
      },
      startHttp,
      handOver: async () => {
        guarded(() => runner.feed({ kind: "leaving" }))();
        const endMs = performance.now() + HAND_OVER_MS;
        while (replica.isLeading && performance.now() < endMs) {
          await new Promise((resolve) => setTimeout(resolve, TICK_MS));
        }
      },
    });
  }

  /** The status of the replica. */
  get status(): Status {
    return this.#parts.replica.status();
  }

  /** See `Replica`. */
  get isRestoring(): boolean {
    return this.#parts.replica.isRestoring;
  }

  /** Changes settings without a restart. Requires: `isLiveChange`. */
  configure(config: ClusterConfig): void {
    changeLive(this.#options.config, config);
  }

  /** Whether the data directory dates from the bootstrap of the cluster; undefined while unknown. */
  get isFirst(): boolean | undefined {
    return isFirstDirectory(this.#parts.store.engine.reader);
  }

  /** The reason why this replica cannot use another configuration; undefined if there is no such reason. */
  problemOf(config: ClusterConfig): string | undefined {
    return keysProblem(this.#parts.store.engine.reader.get(KEYS_KEY), config);
  }

  /** The port for peers and clients. */
  get port(): number {
    return this.#transport.port;
  }

  /** The port for HTTP; undefined if HTTP is off. */
  get httpPort(): number | undefined {
    return this.#http?.port;
  }

  /**
   * Stops serving because the directory is lost. The outcome of requests in flight is unknown, and peers see
   * a dead replica. Later requests are refused with a message that gives the reason, because the log file may
   * have been lost with the directory.
   */
  #stopServing(loss: DirectoryLostError): Promise<void> {
    return this.#stoppedServing ??= this.#refuseAll(loss);
  }

  async #refuseAll(loss: DirectoryLostError): Promise<void> {
    const { config, id, log, halt, onLost } = this.#options;
    const message = `${id} has stopped serving: ${loss.message}`;
    const refusal: Failure = { code: "unavailable", message, elsewhere: true };
    if (this.#isStopping) return onLost?.(refusal.message);
    const { store, faults, startHttp, stopTicking } = this.#parts;
    this.#stopWatching();
    stopTicking();
    faults?.heal();
    await Promise.all([this.#transport.stop({ drainMs: 0 }), this.#http?.stop({ drainMs: 0 })]);
    // Close the engine. Why: a removed file uses disk space until the file is closed.
    await store.engine.close().catch((cause) => {
      // The engine's last write fails with this same `DirectoryLostError`, which is already being handled.
      if (cause !== loss) throw cause;
    });
    onLost?.(refusal.message);
    const ignore = (): void => {};
    this.#transport = TcpTransport.start({
      ...{ config, selfId: id, epoch: this.epoch, log, peerRefusal: refusal, halt },
      ...(this.#options.turns && { turns: this.#options.turns }),
      ...{ onMessages: ignore, onLink: ignore },
      onRequest: (requestId) => {
        this.#transport.reply(requestId, fail(refusal));
        this.#transport.flush();
      },
    });
    this.#http = await startHttp(this.#transport, refusal);
  }

  /** Closes everything at once after a halt. The outcome of requests in flight is unknown. */
  async abandon(): Promise<void> {
    const { store, stopTicking } = this.#parts;
    this.#stopWatching();
    stopTicking();
    await Promise.all([this.#transport.stop({ drainMs: 0 }), this.#http?.stop({ drainMs: 0 })]);
    await store.close();
  }

  /**
   * Drains the requests in flight for a limited time, then closes the store and all connections. If
   * `isReplaced` is set, clients stay connected and wait for the replacement replica, whose options are in
   * `next`. If the replacement can reuse the store, returns the store instead of closing it.
   */
  async stop(
    { isReplaced = false, next }: { readonly isReplaced?: boolean; readonly next?: Replacement } = {},
  ): Promise<OpenStore | undefined> {
    const { store, runner, faults, handOver, stopTicking } = this.#parts;
    this.#stopWatching();
    const loss = await store.disk.findLoss();
    if (loss !== undefined) await this.#stopServing(loss);
    this.#isStopping = true;
    // End injected faults, because a paused replica cannot complete its requests.
    faults?.heal();
    // Transfer leadership before the stop. Why: otherwise clients of strong keyspaces would have to wait for
    // an election.
    await handOver();
    // The wait has its own time limit. Why: the store must be closed cleanly even if a connection does not
    // close.
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(late.resolve, DRAIN_MS + CLOSE_MS);
    const drained = Promise.all([
      isReplaced ? this.#transport.leave({ drainMs: DRAIN_MS }) : this.#transport.stop({ drainMs: DRAIN_MS }),
      this.#http?.stop({ drainMs: DRAIN_MS }),
    ]);
    await Promise.race([drained, late.promise]);
    clearTimeout(timer);
    stopTicking();
    // A pause may have been injected during the drain, and a runner cannot be paused twice.
    faults?.heal();
    if (this.#stoppedServing !== undefined) store.disk.close();
    // The store is not passed on after a failure, such as a damaged table. Why: a failed replica cannot be
    // paused.
    else if (next !== undefined && !runner.isBusy && isSameStore(this.#options, next)) {
      // Pause the runner. Why: this replica must not write after its replacement has read the store.
      runner.pause();
      await store.engine.settle();
      return store;
    } else await store.close();
  }
}
