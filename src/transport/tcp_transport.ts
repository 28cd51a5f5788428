/**
 * The network over TCP: one listener for peers and clients, and usually one outgoing link to every other member.
 * Links and connections get their sockets and timers from this transport.
 * @module
 */
import { randomBytes } from "node:crypto";
import { encodeText } from "../base/bytes.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { PassingMap } from "../base/passing_map.ts";
import { credentialsOf, placeText } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import { CONNECTIONS_BEYOND_MAX, CONNECTIONS_MAX, LINE_BYTES_CEILING } from "../protocol/limits.ts";
import type { Reply } from "../protocol/reply.ts";
import type { RequestId } from "../protocol/request.ts";
import { grantOf, revoked } from "../protocol/rights.ts";
import { type Envelope, isAnswer } from "../messages/envelope.ts";
import type { ForwardedMessage } from "../messages/reads_and_writes.ts";
import { shortForwarded } from "./codec/forward.ts";
import { encodeCarrying, encodeMessage, fitsLine } from "./codec/message.ts";
import { encodeReply } from "./codec/reply.ts";
import type { WireId } from "./codec/request.ts";
import { AnswerTurns, type Expected } from "./connection/answer_turns.ts";
import { Claims } from "./connection/claims.ts";
import { ConnectionRoom } from "./connection/connection_room.ts";
import { isShortage } from "./connection/descriptors.ts";
import { Dials } from "./connection/dials.ts";
import {
  InboundConnection,
  type InboundContext,
  type RequestTraits,
} from "./connection/inbound_connection.ts";
import { weightOf } from "./connection/request_queue.ts";
import { type LinkContext, PeerLink } from "./peer_link.ts";
import { bearerOf, drawNonce, hmacOf } from "./secret_proof.ts";
import { secure } from "./tls/dial.ts";
import { AcceptedSocket } from "./tls/sockets.ts";
import type { TransportCounters, TransportOptions } from "./transport_options.ts";
import { repeatByTimer } from "./repeat.ts";
import { WarningLog } from "./warning_log.ts";

/** A request that has no reply yet. */
interface PendingRequest extends RequestTraits {
  readonly connection: InboundConnection;
  readonly id: WireId;
  readonly expected: Expected;
}

const SWEEP_INTERVAL_MS = 200;
const HEARD_INTERVAL_MS = 20;
/** Pause after an accept has failed for a lack of file descriptors. */
const ACCEPT_PAUSE_MS = 50;
/**
 * If accepts fail for another reason than a lack of file descriptors, the listener pauses once per this many failures
 * in a row, so that a lasting error cannot use a whole core.
 */
const FAILURES_PER_PAUSE = 256;
/** How long a connection that was not admitted stays open, so that the other side can read why. */
const REFUSAL_LINGER_MS = 200;

/**
 * When TLS is switched on, the cluster's links do not all reconnect at once. They are spread over this many time slots,
 * each `ENCRYPT_TURN_MS` long.
 */
const ENCRYPT_TURNS = 49;
const ENCRYPT_TURN_MS = 400;

/** The TCP transport of one replica. */
export class TcpTransport {
  readonly counters: TransportCounters = { dropped: 0, skipped: 0, refused: 0, evicted: 0, displaced: 0 };
  /**
   * Decides which client's request starts next. HTTP clients and TCP clients share this scheduler, which
   * yields with `setTimeout`. Why: `setImmediate` is cheaper, but Deno seldom polls for input between its
   * callbacks.
   */
  readonly turns: AnswerTurns;
  readonly #options: TransportOptions;
  readonly #listener: Deno.TcpListener;
  readonly #links = new Map<ReplicaId, PeerLink>();
  /** The latest connection from each peer. */
  readonly #inboundPeers = new Map<ReplicaId, InboundConnection>();
  /** The members that have connected since the start. */
  readonly #dialledBy = new Set<ReplicaId>();
  readonly #claims: Claims;
  readonly #context: InboundContext & LinkContext;
  /** Invariant: connections are in the order of arrival. */
  readonly #connections = new Set<InboundConnection>();
  /** Connections that were accepted beyond the connection limit, in the order of arrival. */
  readonly #beyond = new Set<InboundConnection>();
  readonly #room: ConnectionRoom;
  /** Limit on the connections in `#beyond`. */
  readonly #beyondMax: number;
  readonly #requests = new PassingMap<RequestId, PendingRequest>();
  readonly #heardMs = new Map<ReplicaId, number>();
  readonly #unflushed = new Set<InboundConnection | PeerLink>();
  readonly #tasks = new Set<Promise<void>>();
  readonly #stopSweeps: () => void;
  /** Dials in progress, so that `stop` can abort them. */
  readonly #dials = new Dials();
  readonly #warningLog: WarningLog;
  /** The value of the setting `tls` that was last applied to the links. */
  #tls = "";
  #nextRequestId = 1;
  /** The number of open connections that were not admitted. */
  #keptOutCount = 0;
  #isStopping = false;

  private constructor(options: TransportOptions, listener: Deno.TcpListener) {
    this.#options = options;
    this.turns = options.turns ?? new AnswerTurns((wake) => void setTimeout(() => this.#guard(wake)));
    this.#warningLog = new WarningLog(options.log, () => performance.now());
    this.#listener = listener;
    this.#room = new ConnectionRoom({
      options: () => this.#options,
      connections: this.#connections,
      beyond: this.#beyond,
      counters: this.counters,
      warningLog: this.#warningLog,
    });
    this.#beyondMax = Math.min(CONNECTIONS_BEYOND_MAX, this.#room.max);
    const { repeat = repeatByTimer } = options;
    this.#stopSweeps = repeat(SWEEP_INTERVAL_MS, () => this.#sweep(performance.now()));
    this.#claims = new Claims(
      { options, hmacOf, runId: drawNonce(), nowMs: () => performance.now() },
      { links: this.#links, inbound: this.#inboundPeers, heardMs: this.#heardMs },
    );
    this.#context = this.#makeContext();
    this.configure();
    this.#track(this.#accept());
  }

  /** Dials the members that have no link yet, and drops the links to former members and addresses. */
  configure(): void {
    const { config: { members }, selfId, peerRefusal } = this.#options;
    this.#claims.configure();
    this.#enforce();
    for (const [id, link] of this.#links) {
      if (members.some((member) => member.id === id && placeText(member) === link.address)) continue;
      link.stop();
      this.#links.delete(id);
      this.#dialledBy.delete(id);
      this.#options.onLink(id, "down");
      this.#options.warnings?.clear(`unreachable:${id}`);
    }
    if (peerRefusal !== undefined || this.#isStopping || this.#claims.isRejected) return;
    for (const member of members) {
      if (member.id === selfId || this.#links.has(member.id)) continue;
      const link = new PeerLink(member, this.#context);
      this.#links.set(member.id, link);
      // Record for `wasDialledBy` that the member has dialled this replica, if it is connected already. A new member
      // may connect before this replica learns that it is a member.
      if (this.#inboundPeers.has(member.id)) this.#dialledBy.add(member.id);
      link.encryptFrom(this.#encryptionMs(member.id));
      this.#track(link.run());
    }
  }

  /** Ends the connections that the configuration no longer allows. */
  #enforce(): void {
    const { config, config: { settings: { tls } } } = this.#options;
    for (const connection of this.#connections) {
      const { bearer } = connection;
      if (bearer !== undefined && grantOf(bearer, config) === undefined) {
        connection.evict(revoked(bearer.name));
      } else if (tls === "required" && connection.isPlain) this.#track(connection.retire());
    }
    if (tls === this.#tls) return;
    this.#tls = tls;
    for (const [id, link] of this.#links) link.encryptFrom(this.#encryptionMs(id));
  }

  /**
   * The time at which the link to `peer` switches to TLS. If the setting `tls` is `preferred`, the links of the cluster
   * reconnect one after the other, so that enough of them stay up for a quorum.
   */
  #encryptionMs(peer: ReplicaId): number {
    const { config: { settings: { tls }, members }, selfId } = this.#options;
    const placeOf = (id: ReplicaId): number => members.findIndex((member) => member.id === id);
    const turn = (placeOf(selfId) * members.length + placeOf(peer)) % ENCRYPT_TURNS;
    return { off: Infinity, preferred: performance.now() + (turn + 2) * ENCRYPT_TURN_MS, required: 0 }[tls];
  }

  /** The number of incoming connections that do not use TLS. */
  get plainCount(): number {
    return [...this.#connections].filter(({ isPlain }) => isPlain).length;
  }

  /**
   * Starts to listen, and dials the peers unless `peerRefusal` is set. Throws if `selfId` is not a member or
   * `Deno.listen` fails.
   */
  static start(options: TransportOptions): TcpTransport {
    const { members } = options.config;
    const self = members.find((member) => member.id === options.selfId);
    if (self === undefined) {
      const ids = members.map((member) => member.id).join(", ");
      throw new RangeError(`replica "${options.selfId}" is not in the configuration; its members are ${ids}`);
    }
    const { host, port } = options.place ?? self;
    return new TcpTransport(options, Deno.listen({ hostname: host, port }));
  }

  /** Number of open incoming connections. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /** Number of characters queued on the link to each peer. */
  queued(): Record<ReplicaId, number> {
    return Object.fromEntries([...this.#links].map(([id, link]) => [id, link.queuedChars]));
  }

  /** Whether a member has connected since the start, even if that connection has ended. */
  wasDialledBy(id: ReplicaId): boolean {
    return this.#dialledBy.has(id);
  }

  /** The port of the listener. */
  get port(): number {
    return this.#listener.addr.port;
  }

  /** The IP address on which the transport listens. */
  get host(): string {
    return this.#listener.addr.hostname;
  }

  /**
   * Resolves when each link has dialled once, successfully or not. Never resolves if a peer has rejected this
   * replica by then.
   */
  async firstDialsEnded(): Promise<void> {
    await Promise.all([...this.#links.values()].map((link) => link.firstDialEnded));
    if (this.#claims.isRejected) await new Promise(() => {});
  }

  /**
   * Queues a message. A message that cannot be sent is dropped. Responses use the inbound connection from the
   * peer, and other messages use the outgoing link.
   */
  send(envelope: Envelope): void {
    const { to, message, heartbeat } = envelope;
    if (heartbeat === undefined) return this.#send(to, message, encodeMessage(message));
    const parts = encodeCarrying(message, heartbeat);
    if (parts.length > 1) this.#send(to, heartbeat, parts[0]!);
    this.#send(to, message, parts.at(-1)!);
  }

  #send(to: readonly ReplicaId[], message: Envelope["message"], encoded: string): void {
    // Drop a message that exceeds the line limit of the peers, because they would close the connection.
    if (!fitsLine(encoded, LINE_BYTES_CEILING)) return this.#dropLong(to, message);
    const targets: ReadonlyMap<ReplicaId, InboundConnection | PeerLink> = isAnswer(message)
      ? this.#inboundPeers
      : this.#links;
    for (const id of to) {
      const target = targets.get(id);
      if (target?.send(encoded, message.type)) {
        this.#unflushed.add(target);
        continue;
      }
      this.counters.dropped++;
      if (message.type === "forwarded") this.#sendShort([id], message, "too much output is queued");
    }
  }

  #dropLong(to: readonly ReplicaId[], message: Envelope["message"]): void {
    this.counters.dropped += to.length;
    if (message.type === "forwarded") this.#sendShort(to, message, "the line is too long");
    this.#options.log.write("warn", "a message exceeds the line limit of the peers", { type: message.type });
  }

  /**
   * Sends a short failure in place of a reply to a forwarded read that cannot be sent. Why: otherwise the
   * peer would wait until the deadline.
   */
  #sendShort(to: readonly ReplicaId[], message: ForwardedMessage, why: string): void {
    const short = shortForwarded(
      message,
      `${this.#options.selfId} has the answer, but cannot send it: ${why}`,
    );
    if (short !== undefined) this.send({ to, message: short });
  }

  /** Queues the reply to a request. */
  reply(requestId: RequestId, result: Result<Reply, Failure>): void {
    const request = this.#requests.get(requestId);
    if (request === undefined) return;
    this.#requests.delete(requestId);
    this.turns.end(request.expected, request.connection.reply(request.id, result, request));
    this.#unflushed.add(request.connection);
  }

  /** Starts to write all queued output. */
  flush(): void {
    for (const target of this.#unflushed) target.flush();
    this.#unflushed.clear();
  }

  /** Applies changes to the injected network faults. */
  onFaults(): void {
    for (const link of this.#links.values()) link.obstruct();
    for (const connection of this.#connections) connection.obstruct();
  }

  /**
   * Accepts no more requests, answers pending requests for at most `drainMs`, then closes everything. Within that
   * time the links also stay open until `otherRequests` resolves, for requests that the transport does not know.
   */
  async stop(
    { drainMs, otherRequests }: { drainMs: number; otherRequests?: Promise<unknown> },
  ): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#listener.close();
    const { promise: isLate, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, drainMs);
    const clients = [...this.#connections].filter((connection) => connection.peerId === "");
    const drains = clients.map((connection) => connection.drain());
    await Promise.race([isLate, Promise.all([...drains, otherRequests])]);
    clearTimeout(timer);
    this.#stopSweeps();
    for (const link of this.#links.values()) link.stop();
    this.#dials.abort();
    for (const connection of [...this.#connections, ...this.#room.dismissed]) connection.close("stopped");
    // Report the unanswered requests to the scheduler as ended. The HTTP server shares the scheduler, and these
    // requests would otherwise hold up its clients.
    for (const [, { expected }] of this.#requests) this.turns.end(expected, 0);
    this.#requests.clear();
    await Promise.all(this.#tasks);
  }

  async #accept(): Promise<void> {
    let failureCount = 0;
    while (!this.#isStopping) {
      let socket: Deno.TcpConn | undefined;
      try {
        socket = await this.#listener.accept();
        socket.setNoDelay();
        socket.setKeepAlive();
      } catch (error) {
        socket?.close();
        if (!this.#isStopping) await this.#onAcceptFailed(error, ++failureCount);
        continue;
      }
      failureCount = 0;
      this.#admit(socket);
    }
  }

  /**
   * Logs a failed accept, and pauses if file descriptors have run out or failures persist. Other errors need no
   * pause, because most concern one connection, such as a health check that was reset while it waited in the
   * backlog.
   */
  async #onAcceptFailed(error: unknown, countInRow: number): Promise<void> {
    this.#warningLog.warn("accept failed", { reason: String(error) });
    if (isShortage(error)) this.#room.onShortage(performance.now());
    else if (countInRow % FAILURES_PER_PAUSE !== 0) return;
    await new Promise<void>((resolve) => setTimeout(resolve, ACCEPT_PAUSE_MS));
  }

  #admit(socket: Deno.TcpConn): void {
    // Check this before the limits, so that no connection is closed to make room for one that is refused.
    const refusal = this.#options.checkConnection?.({ remote: socket.remoteAddr, local: socket.localAddr });
    if (refusal !== undefined) return this.#track(this.#keepOut(socket, refusal));
    const { socketsMax = 2 * this.#room.usualMax + CONNECTIONS_BEYOND_MAX } = this.#options;
    const socketCount = this.#connections.size + this.#room.dismissed.size;
    if (this.#isStopping || socketCount >= socketsMax) return this.#turnAway(socket);
    const isFull = this.#connections.size - this.#beyond.size >= this.#room.max && !this.#room.makeRoom();
    // If too many connections were already accepted beyond the connection limit, close the oldest of them. A peer
    // identifies itself immediately and then leaves `#beyond`, so the oldest is probably an idle client.
    const [oldest] = isFull && this.#beyond.size >= this.#beyondMax ? this.#beyond : [];
    if (oldest !== undefined) this.#room.dismiss(oldest, this.#room.fullFailure);
    const offer = this.#options.certificates?.offer;
    const accepted = offer && new AcceptedSocket(socket, offer.context, () => connection.onSecure());
    const connection: InboundConnection = new InboundConnection(
      accepted ?? socket,
      this.#context,
      offer?.hello,
    );
    this.#connections.add(connection);
    if (isFull) this.#beyond.add(connection);
    this.#track(this.#serve(connection, isFull));
  }

  /** Sends an error and closes the connection, without reading from it. */
  #turnAway(socket: Deno.TcpConn): void {
    this.counters.refused++;
    const line = encodeText(`${encodeReply(null, fail(this.#room.fullFailure))}\n`);
    // One short line fits in any socket buffer. An error means that the connection is broken.
    socket.write(line).catch(() => {}).finally(() => socket.close());
  }

  /**
   * Sends the refusal in place of the hello, and like `#turnAway` never reads. The line has the hello's field `local`,
   * from which a client learns that it has reached another local cluster than its own.
   */
  async #keepOut(socket: Deno.TcpConn, refusal: Failure): Promise<void> {
    this.counters.refused++;
    const fields = {
      ...JSON.parse(encodeReply(null, fail(refusal))),
      local: this.#options.config.local?.mark,
    };
    const mayLinger = this.#keptOutCount < this.#beyondMax;
    this.#keptOutCount++;
    await socket.write(encodeText(`${JSON.stringify(fields)}\n`)).then(() => socket.closeWrite()).catch(
      () => {},
    );
    // Wait before closing, because unread input makes `close` reset the connection, and `nc` then prints nothing.
    if (mayLinger) await new Promise((resolve) => setTimeout(resolve, REFUSAL_LINGER_MS));
    this.#keptOutCount--;
    socket.close();
  }

  async #serve(connection: InboundConnection, isFull: boolean): Promise<void> {
    try {
      if (!isFull) return await connection.run();
      this.#options.warnings?.set(
        "connections",
        `this replica has reached its limit of ${this.#room.max} connections and refuses more clients; close some` +
          (this.#room.max < CONNECTIONS_MAX
            ? ", or restart it with a higher limit on open files (ulimit -n)"
            : ""),
      );
      await connection.runForPeer(this.#room.fullFailure);
      if (connection.peerId === "") this.counters.refused++;
    } finally {
      connection.close("ended");
      this.#noteSecret(connection);
      this.#connections.delete(connection);
      this.#beyond.delete(connection);
      this.#room.dismissed.delete(connection);
      this.#unflushed.delete(connection);
      if (this.#inboundPeers.get(connection.peerId) === connection) {
        this.#inboundPeers.delete(connection.peerId);
      }
    }
  }

  /** The part of the transport that connections and links use. */
  #makeContext(): InboundContext & LinkContext {
    const options = (): TransportOptions => this.#options;
    const claims = (): Claims => this.#claims;
    const isStopping = (): boolean => this.#isStopping;
    // Uses getters, because the configuration changes.
    return {
      get self() {
        return claims().self;
      },
      get identity() {
        return options().config.agreement?.identity;
      },
      get settings() {
        return options().config.settings;
      },
      get lineBytesMax() {
        return options().config.settings.lineBytesMax;
      },
      turns: this.turns,
      get faults() {
        return options().faults;
      },
      get peerRefusal() {
        return options().peerRefusal;
      },
      get isDraining(): boolean {
        return isStopping();
      },
      get requiresTls(): boolean {
        return options().config.settings.tls === "required";
      },
      admitToken: (text) => {
        const bearer = bearerOf(text);
        return bearer && grantOf(bearer, options().config)
          ? ok(bearer)
          : fail(revoked(bearer?.name ?? "that was sent"));
      },
      secure: (socket, hello, { host }) => {
        const { config, certificates } = options();
        return secure(socket, hello, {
          host,
          credentials: { ...credentialsOf(config), authority: certificates?.authority },
        });
      },
      nowMs: () => performance.now(),
      drawNonce,
      uint32: () => randomBytes(4).readUInt32LE(),
      connect: (member, timeoutMs) =>
        this.#dials.connect(member, { timeoutMs, obstacle: options().faults?.obstacleTo(member.id) }),
      after: (delayMs, wake) => {
        const timer = setTimeout(wake, delayMs);
        return () => clearTimeout(timer);
      },
      admit: (caller) => claims().ports.admit(caller),
      callerOf: (member) => claims().ports.callerOf(member),
      onRejected: (reason) => claims().ports.onRejected(reason),
      onUnreachable: (id, text) => claims().ports.onUnreachable(id, text),
      onPeer: (id, connection) => this.#onPeer(id, connection),
      onState: (member, state, version) => {
        if (state === "up") options().log.write("info", "link up", { peer: member.id });
        claims().onLink(member.id);
        this.#options.onLink(member.id, state, version);
      },
      onHeard: (id) => this.#onHeard(id),
      onSilent: (id) => this.#guard(() => this.#options.onSilent?.(id)),
      onMessages: (from, messages) => this.#options.onMessages(from, messages),
      onSkipped: (from, count) => {
        if (this.counters.skipped === 0) {
          options().log.write("warn", "skipped messages that this version cannot read", {
            peer: from,
            count,
          });
        }
        this.counters.skipped += count;
      },
      onRequest: (connection, id, request, expected) => {
        const requestId = this.#nextRequestId++;
        const weight = weightOf(request);
        const isWatch = request.op === "watch";
        const isGet = request.op === "get";
        this.#requests.set(requestId, { connection, id, expected, isWatch, isGet, weight });
        this.#options.onRequest(requestId, request, connection.bearer);
      },
      onRefused: (failure) => {
        this.counters.refused++;
        this.#warningLog.warn("hello refused", { code: failure.code, reason: failure.message });
      },
      onHeld: (bytes) => this.#room.onHeld(bytes),
      sharedMemory: this.#room.sharedMemory,
      warn: (text, fields) => options().log.write("warn", text, fields),
      halt: (cause) => this.#options.halt(cause),
    };
  }

  #onPeer(id: ReplicaId, connection: InboundConnection): void {
    this.#inboundPeers.get(id)?.close("replaced by a newer connection");
    this.#inboundPeers.set(id, connection);
    if (this.#links.has(id)) this.#dialledBy.add(id);
    // If a member was accepted although the connection limit is reached, take it out of `#beyond`, whose connections
    // are closed to make room. A replica that is not a member stays there, like a client.
    if (this.#links.has(id)) this.#beyond.delete(connection);
    this.#links.get(id)?.nudge();
    this.#onHeard(id);
  }

  #onHeard(id: ReplicaId): void {
    const nowMs = performance.now();
    if (!this.#links.has(id) || nowMs - (this.#heardMs.get(id) ?? -Infinity) < HEARD_INTERVAL_MS) return;
    this.#heardMs.set(id, nowMs);
    this.#options.onLink(id, "heard");
  }

  #sweep(nowMs: number): void {
    this.turns.sweep();
    this.#room.onRoom(nowMs);
    // A paused replica applies no timeouts to its connections.
    if (this.#options.faults?.isPaused) return;
    for (const connection of this.#connections) {
      connection.sweep(nowMs);
      this.#noteSecret(connection);
    }
    for (const connection of this.#room.dismissed) connection.sweep(nowMs);
    for (const link of this.#links.values()) link.sweep(nowMs);
  }

  #noteSecret({ oldSecretUser }: InboundConnection): void {
    if (oldSecretUser !== undefined) this.#options.oldSecretUsers?.add(oldSecretUser, performance.now());
  }

  #guard(action: () => void): void {
    try {
      action();
    } catch (cause) {
      this.#options.halt(cause);
    }
  }

  #track(task: Promise<void>): void {
    const tracked = task.catch((cause) => this.#options.halt(cause)).finally(() =>
      this.#tasks.delete(tracked)
    );
    this.#tasks.add(tracked);
  }
}
