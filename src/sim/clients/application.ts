/** Runs the client library in a simulated cluster, with virtual time. @module */
import { Caller, type CallerLink } from "../../client/caller.ts";
import type { Attempt, AttemptEnd, Link } from "../../client/client.ts";
import type { Clock } from "../../client/clock.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import { ATTEMPT_MS, type ClientDefaults, openClient } from "../../client/library/open_client.ts";
import type { Member } from "../../config/cluster.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import { encodeRequest, parseRequestLine } from "../../transport/codec/request.ts";
import type { SimWorld } from "../world/sim_world.ts";

/** The process of one application: its clock and its connections. */
export class Application implements Clock, CallerLink {
  onLost: CallerLink["onLost"] = () => {};
  readonly #world: SimWorld;
  readonly #name: string;
  readonly #link: Link;
  readonly #onBusy: () => void;
  #nameCount = 0;
  #timerCount = 0;
  #pausedUntilMs = 0;
  #isClosed = false;
  readonly #open = new Set<(end: AttemptEnd) => void>();

  /** `onBusy` is called when `isBusy` becomes true. */
  constructor(
    world: SimWorld,
    options: { readonly name: string; readonly link: Link; readonly onBusy: () => void },
  ) {
    this.#world = world;
    this.#name = options.name;
    this.#link = options.link;
    this.#onBusy = options.onBusy;
  }

  /** Whether a real process would keep running. A request in flight has a timer for its deadline. */
  get isBusy(): boolean {
    return this.#timerCount > 0;
  }

  connect(members: readonly Member[], defaults: ClientDefaults): Promise<KvClient> {
    const options = {
      link: this,
      clock: this,
      replicas: members,
      areAllMembers: true,
      timeoutMs: ATTEMPT_MS,
    };
    const caller = new Caller(options);
    caller.turnTo(this.#world.draw(this.#name).pick(members).id, { stays: false });
    return openClient(caller, defaults);
  }

  /** Holds back timers and answers, as SIGSTOP does. */
  pause(ms: number): void {
    this.#pausedUntilMs = this.nowMs() + ms;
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
    this.#world.queue.after(ms, () => isOpen && this.#run(() => isOpen && (cancel(), run())));
    return cancel;
  }

  uniqueName(): string {
    return `${this.#name}-${++this.#nameCount}`;
  }

  attempt(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void {
    const onEnd = (end: AttemptEnd): void => void (this.#open.delete(onEnd) && done(this.nowMs(), end));
    this.#open.add(onEnd);
    if (this.#isClosed) return onEnd({ kind: "unreachable", reason: "this client is closed" });
    const failure = refusalOf(attempt.request);
    if (failure !== undefined) return onEnd({ kind: "answered", result: { ok: false, failure } });
    this.#link.attempt(attempt, (_, end) => this.#run(() => onEnd(end)));
  }

  learn(): void {}

  another(): CallerLink {
    return this;
  }

  close(): void {
    this.#isClosed = true;
    const failure = { code: "connection_lost", message: "this client was closed" } as const;
    for (const onEnd of this.#open) onEnd({ kind: "answered", result: { ok: false, failure } });
  }

  #run(action: () => void): void {
    const { queue } = this.#world;
    if (queue.nowMs < this.#pausedUntilMs) {
      return queue.after(this.#pausedUntilMs - queue.nowMs, () => this.#run(action));
    }
    queue.needsSettling = true;
    action();
  }
}

/** Why a real connection would refuse this request. The simulated link would take it for a bug of quartet. */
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
