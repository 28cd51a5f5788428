/** Runs the `Client` from `client.ts` over TCP, with the real clock. @module */
import { fail, ok, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Request } from "../protocol/request.ts";
import { Client, type Outcome } from "./client.ts";
import type { ReplicaAddress, TcpLink } from "./tcp_link.ts";

/** Interval between checks of the deadlines. */
const TICK_MS = 20;

/** Options of a caller. */
export interface CallerOptions {
  readonly link: TcpLink;
  /** All members of the configuration, or the known addresses. */
  readonly replicas: readonly ReplicaAddress[];
  /** Whether `replicas` lists all members. If not, `members` asks a replica for the others. */
  readonly areAllMembers: boolean;
  readonly coordinator?: string;
  readonly timeoutMs: number;
  /** Advice for the user when no replica can be reached, if there is any. */
  readonly wayOut?: string;
}

/** Checks the deadlines of clients that have pending requests. */
class Deadlines {
  readonly #clients = new Set<Client>();
  #timer: ReturnType<typeof setInterval> | undefined;

  watch(client: Client): void {
    this.#clients.add(client);
    this.#timer ??= setInterval(() => {
      for (const each of this.#clients) {
        each.onTick(performance.now());
        if (each.isIdle) this.#clients.delete(each);
      }
      if (this.#clients.size === 0) this.stop();
    }, TICK_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

/** Sends requests to the cluster. */
export class Caller {
  readonly #client: Client;
  readonly #link: TcpLink;
  readonly #replicas: readonly ReplicaAddress[];
  readonly #timeoutMs: number;
  readonly #deadlines: Deadlines;
  #members: readonly ReplicaAddress[] | undefined;
  /** The number of the configuration from which `#members` is; 0 for a file. */
  #followed = 0;
  /** Advice for the user when no replica can be reached, if there is any. */
  readonly wayOut: string | undefined;

  /** A caller that shares another caller's connections also shares its `deadlines`. */
  constructor(options: CallerOptions, deadlines: Deadlines = new Deadlines()) {
    const { link, replicas, areAllMembers, coordinator, timeoutMs, wayOut } = options;
    this.#deadlines = deadlines;
    this.wayOut = wayOut;
    this.#link = link;
    this.#replicas = replicas;
    this.#timeoutMs = timeoutMs;
    this.#members = areAllMembers ? replicas : undefined;
    link.learn(replicas);
    this.#client = new Client({
      replicas: replicas.map(({ id }) => id),
      coordinator,
      timeoutMs,
      link,
      wayOut,
    });
  }

  /** The default time limit of a request. */
  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** The replica that is tried first for the next request. */
  get coordinator(): string {
    return this.#client.coordinator;
  }

  /** Returns a caller for the same cluster with its own connections and its own coordinator. */
  another(): Caller {
    return new Caller(this.#optionsFor(this.#link.another()));
  }

  /**
   * Returns a caller with its own coordinator. Both callers share connections, so closing either caller
   * closes the connections of both.
   */
  beside(): Caller {
    const caller = new Caller(this.#optionsFor(this.#link), this.#deadlines);
    caller.turnTo(this.coordinator, { stays: false });
    return caller;
  }

  #optionsFor(link: TcpLink): CallerOptions {
    return {
      link,
      replicas: this.#members ?? this.#replicas,
      areAllMembers: this.#members !== undefined,
      timeoutMs: this.#timeoutMs,
      wayOut: this.wayOut,
    };
  }

  /**
   * Sends later requests to this replica first. With `stays` no other replica is tried, even if this replica
   * is down.
   */
  turnTo(replica: string, choice: { readonly stays: boolean }): void {
    this.#client.turnTo(replica, choice);
  }

  /**
   * Chooses another coordinator after `replica` has failed. Does nothing if `replica` is not the coordinator,
   * or if no other replica may be asked.
   */
  turnAway(replica?: string): void {
    this.#client.turnAway(replica);
  }

  /** Sends a request to the coordinator. If the coordinator is down, other replicas may be tried. */
  request(request: Request, timeoutMs?: number): Promise<Outcome> {
    return new Promise((resolve) => this.send(request, timeoutMs, resolve));
  }

  /** Sends a request like `request`, and calls `done` once, possibly before returning. */
  send(request: Request, timeoutMs: number | undefined, done: (outcome: Outcome) => void): void {
    this.#client.request(performance.now(), request, done, timeoutMs);
    this.#deadlines.watch(this.#client);
  }

  /** Sends a request to this replica only. */
  ask(replica: string, request: Request, timeoutMs?: number): Promise<Outcome> {
    return new Promise((resolve) => {
      this.#client.ask(performance.now(), replica, request, resolve, timeoutMs);
      this.#deadlines.watch(this.#client);
    });
  }

  /** Returns the members of the cluster. Asks a replica for the list if the members are not known yet. */
  async members(): Promise<Result<readonly ReplicaAddress[], Failure>> {
    if (this.#members !== undefined) return ok(this.#members);
    const { result } = await this.request({ op: "status" });
    if (!result.ok) return result;
    if (result.value.kind !== "status") {
      return fail({ code: "internal", message: `status was answered with ${result.value.kind}` });
    }
    const { id, peers } = result.value.status;
    const { host, port } = this.#replicas[0]!;
    const members = [
      { id, host, port },
      ...peers.map((peer) => ({ id: peer.id, ...addressOf(peer.address) })),
    ];
    members.sort((a, b) => a.id < b.id ? -1 : 1);
    this.#link.learn(members);
    this.#members = members;
    return ok(members);
  }

  /** Adds the addresses of replicas, so that `ask` can reach them. */
  learn(replicas: readonly ReplicaAddress[]): void {
    this.#link.learn(replicas);
  }

  /** Whether `request` may try this replica. */
  isGiven(replica: string): boolean {
    return this.#replicas.some(({ id }) => id === replica);
  }

  /** Takes the members of a configuration, unless a newer one is known. Returns whether there are new ones. */
  follow(number: number, members: readonly ReplicaAddress[]): boolean {
    if (number <= this.#followed) return false;
    const hasNew = members.some(({ id }) => !this.#members?.some((known) => known.id === id));
    this.#followed = number;
    this.#link.learn(this.#members = members);
    return hasNew;
  }

  /** Registers `onLost`, which is called when a connection to a replica closes. */
  watch(onLost: (replica: string) => void): void {
    this.#link.onLost = onLost;
  }

  close(): void {
    this.#link.onLost = () => {};
    this.#deadlines.stop();
    this.#link.close();
  }
}

/** Parses an address that a replica reports for a peer, such as `127.0.0.1:7412`. */
export function addressOf(text: string): { host: string; port: number } {
  const colon = text.lastIndexOf(":");
  return { host: text.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(text.slice(colon + 1)) };
}
