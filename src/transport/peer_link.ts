/**
 * The outgoing link to one other member: dials, performs the handshake, sends requests and receives responses, and
 * dials again when the connection breaks.
 *
 * In the handshake, the peer sends a hello line, this replica sends its own hello, and the peer accepts it with a
 * welcome line. If the peer is slow to answer, an extra ("spare") dial may start and take over. The transport calls
 * `sweep` periodically to apply the timeouts.
 * @module
 */
import { type Member, placeText, type Settings } from "../config/cluster.ts";
import { DialPace, dialTimeoutMs, type HandshakeLine, silenceMsMax } from "../membership/dial_pace.ts";
import { quietMsMax } from "../membership/failure_detector.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import { LINE_BYTES_CEILING } from "../protocol/limits.ts";
import type { Message } from "../messages/envelope.ts";
import { parseJson } from "../protocol/fields.ts";
import { parseMessageLine } from "./codec/message.ts";
import type { Line } from "./codec/ndjson.ts";
import { decodeReply } from "./codec/reply.ts";
import { LineChannel, type Socket } from "./connection/line_channel.ts";
import type { Input, LineFaults } from "./connection/obstruction.ts";
import {
  clientHello,
  clientWelcomeProblem,
  type InboundPeer,
  peerHello,
  peerWelcomeProblem,
  placeOf,
  rivalProblem,
  type Self,
  serverProblem,
} from "./handshake.ts";
import { DialRace, TOO_LATE } from "./dial_race.ts";
import { type Greeter, type Greeting, nextLine } from "./greeting.ts";
import { encodeHello, parseServerHello, parseWelcome, type ServerHello } from "./hello.ts";

/** The part of the transport that links use. */
export interface LinkContext {
  readonly self: Self;
  readonly settings: Settings;
  /** Injected faults, if the configuration allows them. */
  readonly faults?: LineFaults | undefined;
  nowMs(): number;
  drawNonce(): string;
  /** Returns a random integer from 0 to 2^32 − 1, used as jitter for the reconnect backoff. */
  uint32(): number;
  /** Connects to a member. Rejects if there is no connection `timeoutMs` after the lookup of its name. */
  connect(member: Member, timeoutMs: number): Promise<Socket>;
  /** Begins TLS where it is offered; see `tls/dial.ts`. */
  secure(socket: Socket, hello: ServerHello, member: Member): ReturnType<Greeter["secure"]>;
  /** Calls `wake` once after `delayMs`. The returned function cancels the call. */
  after(delayMs: number, wake: () => void): () => void;
  onState(member: Member, state: "up" | "down", version?: number): void;
  /** Called when bytes arrive from the peer, or when the peer closes the connection. */
  onHeard(id: ReplicaId): void;
  /**
   * Called on each `sweep` once a request has gone unanswered for the fraction `SILENT_PART` of the timeout that closes
   * the link.
   */
  onSilent(id: ReplicaId): void;
  onMessages(from: ReplicaId, messages: readonly Message[]): void;
  onSkipped(from: ReplicaId, count: number): void;
  /** Called when the peer rejects this process after accepting another process with the same id. */
  onRejected(reason: string): void;
  /** The peer, if connected to this replica, and the approximate time at which the peer last sent bytes. */
  callerOf(member: Member): (InboundPeer & { readonly heardMs: number }) | undefined;
  /** Sets the warning that a peer cannot be reached, or clears it if `text` is undefined. */
  onUnreachable(id: ReplicaId, text: string | undefined): void;
  /** Logs a warning. */
  warn(text: string, fields: Readonly<Record<string, string | number>>): void;
  halt(cause: unknown): void;
}

const REDIAL_MIN_MS = 20;
/**
 * After this fraction of the allowed silence, the link asks for a heartbeat through `onSilent`. Otherwise a healthy
 * link could time out: an answer may take long, as for a watch, and a replica sends no heartbeat by itself while it
 * hears its peer on the inbound connection.
 */
const SILENT_PART = 1 / 3;
/**
 * Each call of `sweep` adds at most this much to the time for which the peer has been silent. A longer gap between
 * calls suggests that this process was suspended, and so could not receive the peer's answer.
 */
const SWEEP_MAX_MS = 400;
const READ_BYTES_MAX = 64 * 1024;
/**
 * Longest time that a connecting peer waits while this replica checks which process answers at the peer's
 * address.
 */
const CALL_BACK_MS_MAX = 500;
/**
 * How often an unencrypted link checks whether the peer offers TLS. One check is not enough, because the peer may
 * learn later than this replica that TLS is on.
 */
const ENCRYPT_AGAIN_MS = 3000;
/**
 * The reason with which a dial ends when the peer has not accepted its hello in time, and an extra dial (in `#race`)
 * takes over.
 */
const OVERDUE = "the welcome is overdue";

/** The link to one peer. After a connection breaks, the link opens another. */
export class PeerLink {
  /** Resolves when the first dial has succeeded or failed. */
  readonly firstDialEnded: Promise<void>;
  readonly #member: Member;
  readonly #context: LinkContext;
  readonly #endFirstDial: () => void;
  #channel: LineChannel | undefined;
  #pace = new DialPace();
  #race: DialRace | undefined;
  /**
   * Connections that an extra dial has replaced, because the peer's welcome (its answer to this replica's hello) was
   * overdue. They stay open only so that `#pace` can time a late welcome, and give a slow peer more time in future.
   */
  readonly #overdue = new Set<LineChannel>();
  /**
   * The running checks of which process answers at the peer's address (`#callBack`). The key is the `run_id` of the
   * process that has connected to this replica and claims to be the peer.
   */
  readonly #callsBack = new Map<string, Promise<ServerHello | undefined>>();
  /** Whether the current connection uses TLS. Undefined until its hello has been read. */
  #isSecure: boolean | undefined;
  /** The time of the next attempt to replace an unencrypted connection with TLS. */
  #encryptMs = Infinity;
  #isUp = false;
  #isStopped = false;
  #deadlineMs = Infinity;
  /**
   * Whether a request was sent since bytes last arrived, and the duration of the silence since that request.
   */
  #isWaiting = false;
  #silentMs = 0;
  /** The limit of `#silentMs` at the last call of `sweep`. */
  #silenceMsMax = 0;
  #sweptMs = 0;
  #wake: () => void = () => {};
  #lastReason = "";
  /**
   * Since when the link has been failing, and which process of the peer is connected to this replica meanwhile, if
   * any. The time restarts when that process changes. Undefined before the first failure, and while the link is up.
   */
  #failing: { readonly runId: string | undefined; readonly sinceMs: number } | undefined;
  /** The hello that the last dial received, if the hello came from the expected peer. */
  #server: ServerHello | undefined;

  constructor(member: Member, context: LinkContext) {
    this.#member = member;
    this.#context = context;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.firstDialEnded = promise;
    this.#endFirstDial = resolve;
  }

  get address(): string {
    return placeText(this.#member);
  }

  /** Dials until `stop`. Rejects only for bugs. */
  async run(): Promise<void> {
    let backoffMs = REDIAL_MIN_MS;
    while (!this.#isStopped) {
      const startedMs = this.#context.nowMs();
      const reason = await this.#connectAndServe();
      if (reason === OVERDUE && !this.#isStopped) continue;
      if (reason === OVERDUE) this.#race?.discard();
      this.#closeOverdue();
      const spentMs = this.#context.nowMs() - startedMs;
      this.#channel?.close(reason);
      this.#channel = undefined;
      this.#endFirstDial();
      if (this.#isStopped) return;
      this.#note(reason);
      this.#watchAddress();
      const { redialCapMs } = this.#context.settings;
      // The backoff is reset only if the link stayed up for a while. Why: links that break immediately would
      // cause a tight loop.
      if (this.#isUp) {
        this.#isUp = false;
        if (spentMs > redialCapMs) {
          backoffMs = REDIAL_MIN_MS;
          this.#pace = DialPace.afterOutage();
        }
        this.#context.onState(this.#member, "down");
      }
      const jitteredMs = backoffMs / 2 + (this.#context.uint32() % 1024) / 1024 * (backoffMs / 2);
      // Subtract the time that the dial took, so that an address whose dials time out is dialled about as often as one
      // that refuses them at once.
      await this.#pause(Math.max(REDIAL_MIN_MS / 2, jitteredMs - spentMs));
      backoffMs = Math.min(2 * backoffMs, Math.max(REDIAL_MIN_MS, redialCapMs));
    }
  }

  /**
   * The id of the process at the other end; undefined while the link is down, or if the peer does not send
   * its id.
   */
  get runId(): string | undefined {
    return this.#isUp ? this.#server?.run_id : undefined;
  }

  /**
   * The reason to reject a caller that claims to be this peer; undefined if the caller is accepted.
   *
   * Opens a new connection to the peer's address. Why: the existing link may stay open for a while after the
   * remote process dies, but a process that answers now is alive.
   *
   * If no process answers, the caller is accepted, unless the link is still connected to another process.
   * That process may only be slow, so the caller must retry.
   */
  async rivalOf(caller: InboundPeer): Promise<Failure | undefined> {
    const { run_id: runId } = caller.hello;
    if (runId === undefined) return undefined;
    // Let all connections from one process share one check of the peer's address. With separate checks, an earlier
    // connection could be admitted after a later one, and replace it.
    if (!this.#callsBack.has(runId)) {
      // Compares with the last hello instead of `this.runId`. Why: that is undefined until the link is up, but
      // the hello already shows which process listens at this address.
      if (runId === this.#server?.run_id) return undefined;
      this.#callsBack.set(runId, this.#callBack().finally(() => this.#callsBack.delete(runId)));
    }
    const server = await this.#callsBack.get(runId);
    const address = placeText(this.#member);
    if (server !== undefined) return rivalProblem(this.#context.self.id, caller, server, address);
    if (this.runId === undefined || this.runId === caller.hello.run_id) return undefined;
    const message =
      `this replica is still connected to another process that runs as ${caller.hello.id} at ${address}`;
    return { code: "unavailable", message };
  }

  /**
   * Queues an encoded message. Returns false if the message is dropped because the link is down or its queue
   * is full.
   */
  send(encoded: string, type: Message["type"]): boolean {
    const channel = this.#channel;
    if (!this.#isUp || channel === undefined || channel.isClosed) return false;
    if (channel.outbox.isTooFull(encoded)) return false;
    channel.outbox.pushMessage(encoded);
    // Do not wait for an answer to `passed`, which ends an anti-entropy pass and is never answered.
    this.#isWaiting ||= type !== "passed";
    return true;
  }

  /** Number of characters that are queued or being written. */
  get queuedChars(): number {
    return this.#channel?.outbox.chars ?? 0;
  }

  /** Writes the queued output. */
  flush(): void {
    this.#channel?.flush();
  }

  /** Applies changes to the injected network faults. */
  obstruct(): void {
    const { faults } = this.#context;
    // Apply faults only after the hello has been read. A channel with faults reads ahead, and would consume the
    // bytes of the TLS handshake.
    if (faults !== undefined && this.#isSecure !== undefined) {
      this.#channel?.obstruct(faults.obstacleTo(this.#member.id), { faults, hidesEnd: true });
    }
  }

  /**
   * From the time `fromMs` on, reconnects with TLS if the connection is unencrypted and the peer offers TLS. If
   * `fromMs` is 0, closes an unencrypted connection immediately.
   */
  encryptFrom(fromMs: number): void {
    this.#encryptMs = fromMs;
    if (fromMs === 0) this.#endPlain();
  }

  #encrypt(nowMs: number): void {
    this.#encryptMs = nowMs + ENCRYPT_AGAIN_MS;
    this.#callBack().then((hello) => hello?.tls && this.#endPlain(), (cause) => this.#context.halt(cause));
  }

  #endPlain(): void {
    if (this.#isSecure !== false || this.#channel === undefined) return;
    // Set `#lastReason` too, so that `#note` logs no warning for this planned reconnect.
    this.#lastReason = "dialling again for TLS";
    this.#channel.close(this.#lastReason);
  }

  /** Cuts short the backoff before the next dial. Called when the peer has just connected to this replica. */
  nudge(): void {
    this.#wake();
  }

  /** Applies timeouts: closes a silent dial or link, so that the replica dials again. */
  sweep(nowMs: number): void {
    if (nowMs >= this.#deadlineMs) (this.#channel ?? this.#race)?.close(TOO_LATE);
    if (this.#isUp && !this.#isSecure && nowMs >= this.#encryptMs) this.#encrypt(nowMs);
    const silenceMs = silenceMsMax(this.#context.settings.failureTimeoutMs);
    // Count the silence anew if the failure timeout was lowered. Otherwise a healthy link would close before
    // `onSilent` has asked the peer for a heartbeat.
    if (silenceMs < this.#silenceMsMax) this.#silentMs = 0;
    this.#silenceMsMax = silenceMs;
    this.#silentMs = this.#isWaiting ? this.#silentMs + Math.min(nowMs - this.#sweptMs, SWEEP_MAX_MS) : 0;
    this.#sweptMs = nowMs;
    if (this.#silentMs >= silenceMs) this.#channel?.close("no answer in time");
    else if (this.#isUp && this.#silentMs >= SILENT_PART * silenceMs) this.#context.onSilent(this.#member.id);
  }

  get #peerVersion(): number | undefined {
    return this.#server?.replicas;
  }

  /** Stops dialling and closes the connection. */
  stop(): void {
    this.#isStopped = true;
    (this.#channel ?? this.#race)?.close("stopped");
    this.#wake();
  }

  /** Dials the peer's address. Returns the answering replica's hello, if that replica is the peer. */
  async #callBack(): Promise<ServerHello | undefined> {
    const { self } = this.#context;
    const timeoutMs = this.#callBackTimeoutMs;
    const race = this.#dial(new DialPace(), timeoutMs);
    let channel: LineChannel | undefined;
    const cancel = this.#context.after(timeoutMs, () => (channel ?? race).close(TOO_LATE));
    try {
      const greeting = await race.outcome;
      if (typeof greeting === "string") return undefined;
      channel = greeting.channel;
      const { first, rest: lines } = greeting;
      const server = parseServerHello(first);
      if (!server.ok || serverProblem(self, server.value, this.#member.id) !== undefined) return undefined;
      if (!server.value.auth) return server.value;
      const nonce = this.#context.drawNonce();
      channel.outbox.pushLine(encodeHello(clientHello(server.value, nonce, self)));
      channel.flush();
      const welcome = parseWelcome(await nextLine(channel, lines));
      const isProven = welcome !== undefined &&
        clientWelcomeProblem(server.value, nonce, self, welcome) === undefined;
      return isProven ? server.value : undefined;
    } finally {
      cancel();
      channel?.close("called back");
    }
  }

  /** Connects, and reads the peer's hello. */
  #dial(pace: DialPace, timeoutMs: number, onConnected = (): void => {}): DialRace {
    const context = this.#context;
    const options = {
      lineBytesMax: context.settings.lineBytesMax,
      readBytesMax: READ_BYTES_MAX,
      onChange(): void {},
    };
    return new DialRace({
      connect: () => context.connect(this.#member, timeoutMs),
      channelOver: (over) => new LineChannel(over, { ...options, halt: (cause) => context.halt(cause) }),
      secure: (plain, hello) => context.secure(plain, hello, this.#member),
      nowMs: () => context.nowMs(),
      whenSpare: (dial) => this.#whenSpare(pace, "hello", dial),
      onConnected,
      onHello: (tookMs) => pace.onAnswer(tookMs),
    });
  }

  /**
   * Calls `dial` to start an extra dial once the line `awaited` has taken longer than `pace` allows. The delay is
   * checked again when it ends, because it may have grown meanwhile. The returned function cancels the call.
   */
  #whenSpare(pace: DialPace, awaited: HandshakeLine, dial: () => void): () => void {
    const { self, settings: { redialCapMs } } = this.#context;
    let cancel = (): void => {};
    const check = (waitedMs: number): void => {
      const patienceMs = pace.patienceMs({ redialCapMs, peerCount: self.memberIds.size - 1 }, awaited);
      if (patienceMs === undefined || this.#isStopped) return;
      if (waitedMs < patienceMs) cancel = this.#context.after(patienceMs - waitedMs, () => check(patienceMs));
      else {
        pace.onSpareDial();
        dial();
      }
    };
    check(0);
    return () => cancel();
  }

  /**
   * Waits for the answer to this replica's hello. Returns undefined if the answer is overdue, and an extra dial that
   * was started meanwhile replaces this connection.
   */
  async #answerOn(channel: LineChannel, lines: Line[]): Promise<{ readonly line: unknown } | undefined> {
    const askedMs = this.#context.nowMs();
    const answered = nextLine(channel, lines).then((line) => {
      if (line !== undefined) this.#pace.onWelcome(this.#context.nowMs() - askedMs);
      return { line };
    });
    const takeover = Promise.withResolvers<undefined>();
    let spare: DialRace | undefined;
    let isWaiting = true;
    let cancel = this.#whenSpare(this.#pace, "welcome", () => {
      spare = this.#dial(this.#pace, this.#dialTimeoutMs);
      this.#race = spare;
      spare.outcome.then((greeting) => {
        if (!isWaiting || typeof greeting === "string") return;
        const leftMs = askedMs + this.#pace.takeoverMs - this.#context.nowMs();
        cancel = this.#context.after(Math.max(0, leftMs), () => takeover.resolve(undefined));
      }, takeover.reject);
    });
    const answer = await Promise.race([answered, takeover.promise]);
    isWaiting = false;
    cancel();
    if (answer === undefined) {
      this.#overdue.add(channel);
      this.#channel = undefined;
    } else spare?.discard();
    return answer;
  }

  #closeOverdue(): void {
    for (const channel of this.#overdue) channel.close(TOO_LATE);
    this.#overdue.clear();
  }

  get #dialTimeoutMs(): number {
    return dialTimeoutMs(this.#context.settings.redialCapMs);
  }

  get #callBackTimeoutMs(): number {
    return Math.min(CALL_BACK_MS_MAX, this.#dialTimeoutMs / 2);
  }

  /** Dials once, and serves the connection to its end. Returns the reason why the connection ended. */
  async #connectAndServe(): Promise<string> {
    const timeoutMs = this.#dialTimeoutMs;
    this.#isSecure = undefined;
    this.#isWaiting = false;
    this.#silentMs = 0;
    // Start a new dial, unless the last connection was given up because its welcome was overdue. In that case `#race`
    // holds the extra dial that replaces it, which has already received the peer's hello.
    if (this.#race === undefined || this.#overdue.size === 0) {
      this.#server = undefined;
      this.#race = this.#dial(this.#pace, timeoutMs, () => {
        this.#deadlineMs = Math.min(this.#deadlineMs, this.#context.nowMs() + timeoutMs);
      });
    }
    const greeting = await this.#race.outcome;
    this.#server = undefined;
    this.#deadlineMs = Infinity;
    if (typeof greeting === "string") return greeting;
    const { channel } = greeting;
    this.#channel = channel;
    if (this.#isStopped) return "stopped";
    const rest = await this.#shakeHands(greeting);
    this.#deadlineMs = Infinity;
    if (typeof rest === "string") return rest;
    this.#closeOverdue();
    channel.limitInput(LINE_BYTES_CEILING);
    this.#isUp = true;
    this.#lastReason = "";
    this.#failing = undefined;
    this.#context.onUnreachable(this.#member.id, undefined);
    this.#context.onState(this.#member, "up", this.#peerVersion);
    this.#endFirstDial();
    return await this.#serve(channel, rest);
  }

  /** Performs the handshake. Returns the lines received after the welcome, or the reason for a failure. */
  async #shakeHands({ channel, first, rest: lines, authority }: Greeting): Promise<readonly Line[] | string> {
    this.#isSecure = authority !== undefined;
    this.obstruct();
    if (first === undefined) return channel.lossReason || "the peer closed the connection before its hello";
    const server = parseServerHello(first);
    if (!server.ok) return refusalOf(first) ?? server.failure.message;
    const { self } = this.#context;
    const problem = serverProblem(self, server.value, this.#member.id);
    if (problem !== undefined) return `${problem.code}: ${problem.message}`;
    this.#server = server.value;
    const nonce = this.#context.drawNonce();
    // Allow extra time for the welcome, because the peer may first dial this replica's address to check which process
    // answers there.
    this.#deadlineMs = this.#context.nowMs() + this.#dialTimeoutMs + this.#callBackTimeoutMs;
    channel.outbox.pushLine(encodeHello(peerHello(self, server.value, nonce)));
    channel.flush();
    const answer = await this.#answerOn(channel, lines);
    if (answer === undefined) return OVERDUE;
    const second = answer.line;
    if (second === undefined) {
      return channel.lossReason || "the peer closed the connection before its welcome";
    }
    const welcome = parseWelcome(second);
    if (welcome === undefined) {
      const reply = decodeReply(second);
      if (reply?.result.ok === false && reply.result.failure.code === "conflict") {
        this.#context.onRejected(reply.result.failure.message);
      }
      return refusalOf(second) ?? "the peer's second line is not a welcome";
    }
    const failure = peerWelcomeProblem(self, server.value, nonce, welcome);
    return failure === undefined ? lines : `${failure.code}: ${failure.message}`;
  }

  async #serve(channel: LineChannel, rest: readonly Line[]): Promise<string> {
    let input: Input = { lines: rest, state: "open" };
    for (;;) {
      this.#isWaiting = false;
      this.#silentMs = 0;
      this.#context.onHeard(this.#member.id);
      for (const line of input.lines) {
        const parsed = parseMessageLine(line);
        if (parsed === undefined) {
          return refusalOf(line === null ? null : parseJson(line)) ?? "a line is not an array of messages";
        }
        if (parsed.skippedCount > 0) this.#context.onSkipped(this.#member.id, parsed.skippedCount);
        if (parsed.messages.length > 0) this.#context.onMessages(this.#member.id, parsed.messages);
      }
      if (input.state === "too_long") return "a line exceeds line_bytes_max";
      if (input.state === "ended") return "the peer closed the connection";
      input = await channel.read();
      if (input.state === "lost") return channel.lossReason;
    }
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#context.after(delayMs, resolve);
      this.#wake = () => {
        cancel();
        resolve();
      };
    });
  }

  /**
   * Warns about a connected peer that this replica cannot reach. Usually the address in the configuration is
   * wrong, or a firewall blocks the connection.
   */
  #watchAddress(): void {
    const { self, settings } = this.#context;
    const caller = this.#context.callerOf(this.#member);
    // Restart the failure timer when another process of the peer connects, because earlier failed dials say nothing
    // about that process.
    if (this.#failing === undefined || this.#failing.runId !== caller?.hello.run_id) {
      this.#failing = { runId: caller?.hello.run_id, sinceMs: this.#context.nowMs() };
    }
    const heardMs = caller?.heardMs ?? -Infinity;
    // Do not call the peer unreachable if the process that is connected to this replica has also answered the dial. The
    // dial has then failed for another reason, which the log shows.
    const isUnreached = this.#server === undefined || this.#server.run_id !== caller?.hello.run_id;
    // Warns only after the failure timeout. Why: a peer that has just started, or is stopping, is connected
    // for a moment without listening.
    if (caller !== undefined && isUnreached && heardMs - this.#failing.sinceMs >= settings.failureTimeoutMs) {
      this.#context.onUnreachable(this.#member.id, unreachableText(self.id, this.#member, caller));
    } else if (this.#context.nowMs() - heardMs >= Math.max(settings.failureTimeoutMs, this.#quietMsMax)) {
      this.#context.onUnreachable(this.#member.id, undefined);
    }
  }

  /** The longest time for which a live peer normally sends nothing. */
  get #quietMsMax(): number {
    const { self, settings } = this.#context;
    return quietMsMax(self.memberIds.size - 1, settings.heartbeatIntervalMs);
  }

  /** Logs why the link is down, unless the reason has not changed. */
  #note(reason: string): void {
    if (reason === this.#lastReason) return;
    this.#lastReason = reason;
    this.#context.warn("no link", { peer: this.#member.id, address: placeText(this.#member), reason });
  }
}

/** The warning about a connected peer that this replica cannot reach. */
function unreachableText(selfId: ReplicaId, member: Member, caller: InboundPeer): string {
  const { id } = member;
  const address = placeText(member);
  const text =
    `${selfId} cannot reach ${id} at ${address}, the address in the configuration of ${selfId}, although ` +
    `${id} is connected to ${selfId}`;
  if (caller.hello.address === address) {
    return `${text}; the configuration of ${id} has the same address, so check that it belongs to the machine ` +
      `of ${id}, and that no firewall is between the two`;
  }
  const other = caller.hello.address === undefined
    ? ""
    : `the configuration of ${id} says ${placeOf(caller)}; `;
  return `${text}; ${other}correct the address, and restart the replica whose file was wrong`;
}

/** The message of a failure that the peer sent; undefined for other input. */
function refusalOf(input: unknown): string | undefined {
  const reply = decodeReply(input);
  if (reply === undefined || reply.result.ok) return undefined;
  return `refused by the peer: ${reply.result.failure.code}: ${reply.result.failure.message}`;
}
