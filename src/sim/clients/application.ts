/** Runs the client library in a simulated cluster, with virtual time. @module */
import { Caller, type CallerLink, type CallerOptions } from "../../client/caller.ts";
import type { Attempt, AttemptEnd, Dialer, Link } from "../../client/client.ts";
import type { Clock, ProcessName } from "../../client/clock.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { CallObserver } from "../../client/library/observer.ts";
import { ATTEMPT_MS, type ClientDefaults, openClient } from "../../client/library/open_client.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import { encodeRequest, parseRequestLine } from "../../transport/codec/request.ts";
import type { SimSockets } from "../world/sim_sockets.ts";
import type { SimWorld } from "../world/sim_world.ts";

type ApplicationLink = Link & Partial<Pick<SimSockets, "connectionTo" | "retire" | "expire" | "abortDials">>;

/** The process of one application: its clock and its connections. */
export class Application implements Clock, CallerLink {
  onLost: CallerLink["onLost"] = () => {};
  readonly dialer: Dialer | undefined;
  readonly #world: SimWorld;
  readonly #name: string;
  readonly #link: ApplicationLink;
  readonly #onBusy: () => void;
  readonly #attemptMs: number;
  readonly #observer: CallObserver | undefined;
  #nameCount = 0;
  #timerCount = 0;
  #pausedUntilMs = 0;
  #pausedMs = 0;
  /** The timers and the socket input that have become due during a pause; undefined while the process runs. */
  #backlog: { readonly timers: (() => void)[]; readonly input: (() => void)[] } | undefined;
  #isClosed = false;
  readonly #open = new Set<(end: AttemptEnd) => void>();

  /** `onBusy` is called when `isBusy` becomes true. */
  constructor(
    world: SimWorld,
    options: {
      readonly name: string;
      readonly link: ApplicationLink;
      readonly onBusy: () => void;
      readonly observer?: CallObserver;
      /** The time limit of one attempt, if the application knows it from the cluster file. */
      readonly attemptMs?: number;
    },
  ) {
    this.#world = world;
    this.#name = options.name;
    this.#link = options.link;
    this.#onBusy = options.onBusy;
    this.#observer = options.observer;
    this.#attemptMs = options.attemptMs ?? ATTEMPT_MS;
    const { dialer } = options.link;
    // Report every address as open once the client is closed, so that the library does not dial. It calls
    // `attempt` instead, which refuses the request.
    this.dialer = dialer && { ...dialer, isOpen: (address) => this.#isClosed || dialer.isOpen(address) };
  }

  /**
   * Whether a timer is pending that would keep a real process alive. This covers requests in flight, because
   * each has a timer for its deadline.
   */
  get isBusy(): boolean {
    return this.#timerCount > 0;
  }

  /** The total time for which the process has been paused. */
  get pausedMs(): number {
    return this.#pausedMs - Math.max(0, this.#pausedUntilMs - this.nowMs());
  }

  /**
   * Opens a client of the library. It tries the member `first` first, or a random member if no member has that
   * id.
   */
  connect(members: CallerOptions["replicas"], defaults: ClientDefaults, first = ""): Promise<KvClient> {
    this.#isClosed = false;
    const options = {
      link: this,
      clock: this,
      replicas: members,
      areAllMembers: true,
      timeoutMs: this.#attemptMs,
    };
    const caller = new Caller(options);
    const { id } = members.find(({ id }) => id === first) ?? this.#world.draw(this.#name).pick(members);
    caller.turnTo(id, { stays: false });
    return openClient(caller, defaults, this.#observer);
  }

  /** Holds back timers and answers, as SIGSTOP does. */
  pause(ms: number): void {
    const untilMs = this.nowMs() + ms;
    if (untilMs <= this.#pausedUntilMs) return;
    this.#pausedMs = this.pausedMs + ms;
    this.#pausedUntilMs = untilMs;
    this.#backlog ??= { timers: [], input: [] };
    this.#world.queue.after(ms, () => this.#resume());
  }

  /** Handles input from a socket, as soon as the process runs. */
  receive(action: () => void): void {
    this.#run("input", action);
  }

  nowMs(): number {
    return this.#world.queue.nowMs;
  }

  wallMs(): number {
    return this.nowMs();
  }

  after(ms: number, run: () => void, { isIdle = false } = {}): () => void {
    let isOpen = true;
    const cancel = (): void => {
      if (isOpen && !isIdle) this.#timerCount--;
      isOpen = false;
    };
    if (!isIdle && this.#timerCount++ === 0) this.#onBusy();
    const fire = (): void => {
      if (!isOpen) return;
      cancel();
      run();
    };
    this.#world.queue.after(ms, () => isOpen && this.#run("timers", fire));
    return cancel;
  }

  uniqueName(): string {
    return `${this.#name}-${++this.#nameCount}`;
  }

  processName(): ProcessName {
    return { host: this.#name, pid: 1 };
  }

  attempt(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void {
    const onEnd = (end: AttemptEnd): void => void (this.#open.delete(onEnd) && done(this.nowMs(), end));
    this.#open.add(onEnd);
    if (this.#isClosed) return onEnd({ kind: "unreachable", reason: "this client is closed" });
    const failure = refusalOf(attempt.request);
    if (failure !== undefined) return onEnd({ kind: "answered", result: { ok: false, failure } });
    this.#link.attempt(attempt, (_, end) => {
      // A link with a dialer is `SimSockets`, which has already passed the answer through `receive`. For any
      // other link, do that here, so that a pause holds the answer back.
      if (this.dialer === undefined) this.receive(() => onEnd(end));
      else onEnd(end);
    });
  }

  connectionTo(address: string): object | undefined {
    return this.#link.connectionTo?.(address);
  }

  retire(address: string, options?: { readonly evenIfDirect: boolean }): void {
    this.#link.retire?.(address, options);
  }

  expire(attempt: Attempt): void {
    this.#link.expire?.(attempt);
  }

  learn(): void {}

  another(): CallerLink {
    return this;
  }

  close(): void {
    this.#isClosed = true;
    const failure = { code: "connection_lost", message: "this client was closed" } as const;
    for (const onEnd of this.#open) onEnd({ kind: "answered", result: { ok: false, failure } });
    this.#link.abortDials?.("this client is closed");
  }

  #run(kind: "timers" | "input", action: () => void): void {
    if (this.#backlog !== undefined) {
      this.#backlog[kind].push(action);
      return;
    }
    this.#world.queue.needsSettling = true;
    action();
  }

  /**
   * Runs the events that became due during a pause, one at a time. As in a real event loop, timers run before
   * sockets are read.
   */
  #resume(): void {
    const { queue } = this.#world;
    if (this.#backlog === undefined || queue.nowMs < this.#pausedUntilMs) return;
    const action = this.#backlog.timers.shift() ?? this.#backlog.input.shift();
    if (action === undefined) {
      this.#backlog = undefined;
      return;
    }
    queue.after(0, () => this.#resume());
    queue.needsSettling = true;
    action();
  }
}

/**
 * The failure with which a real connection would refuse a malformed request; undefined if the request is valid.
 * It is checked here, because the simulated link treats a request that it cannot decode as a bug in quartet.
 */
function refusalOf(request: Request): Failure | undefined {
  let line: string;
  try {
    line = encodeRequest(0, request);
  } catch (cause) {
    return { code: "malformed_request", message: `the request cannot be sent as JSON: ${cause}` };
  }
  const parsed = parseRequestLine(line);
  if (!parsed.ok) return parsed.failure;
  const first = parsed.value[0]!;
  return first.isRequest ? undefined : first.failure;
}
