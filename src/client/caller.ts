/** Runs the `Client` from `client.ts` with a clock, and knows the addresses of the replicas. @module */
import { splitAddress } from "../base/address.ts";
import { ok, type Result } from "../base/failure.ts";
import { Random } from "../base/random.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Status } from "../protocol/status.ts";
import type { Request } from "../protocol/request.ts";
import { answerTo } from "./ask.ts";
import { Client, type ConnectHandlers, type Limit, type Link, type Outcome } from "./client.ts";
import type { Clock } from "./clock.ts";
import { TICK_MS, TICK_MS_MAX } from "./patience.ts";
import { REAL_CLOCK } from "./real_clock.ts";
import type { ReplicaAddress } from "./tcp_link.ts";

/** Stands for one connection. A new connection to the same replica is another object. */
export interface OpenConnection {
  readonly hello?: { readonly replicas?: number };
}

/** The connection of a link that connects by itself. */
const ALWAYS_OPEN: OpenConnection = {};

/** The connections of a caller; see `TcpLink`. */
export interface CallerLink extends Link {
  /** Undefined if no connection to this replica is open. */
  connectionTo?(replica: string): OpenConnection | undefined;
  /**
   * Lets later requests use a new connection, by default only if the address may be that of a load balancer. Requests in
   * flight still get their answers.
   */
  retire?(replica: string, options?: { readonly evenIfDirect: boolean }): void;
  onLost: (replica: string) => void;
  learn(replicas: readonly ReplicaAddress[]): void;
  another(): CallerLink;
  close(): void;
}

/** Options of a caller. */
export interface CallerOptions {
  readonly link: CallerLink;
  /** The real clock by default. */
  readonly clock?: Clock;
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
  readonly #clock: Clock;
  readonly #clients = new Set<Client>();
  #cancel: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  watch(client: Client): void {
    this.#clients.add(client);
    this.#cancel ??= this.#schedule(this.#clock.nowMs());
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #schedule(nowMs: number): () => void {
    return this.#clock.after(TICK_MS, () => this.#tick(nowMs));
  }

  #tick(scheduledMs: number): void {
    this.#cancel = undefined;
    for (const each of this.#clients) {
      const nowMs = this.#clock.nowMs();
      // After a stall, timers run before sockets are read. An answer that is waiting there gets one more tick.
      each.onTick(nowMs, Math.min(nowMs, scheduledMs + TICK_MS_MAX));
      if (each.isIdle) this.#clients.delete(each);
      else this.watch(each);
    }
  }
}

/** What callers with the same connections share. */
interface Shared {
  readonly deadlines: Deadlines;
  /** For the id of each member, the id under which callers know it: with given addresses, that is the address. */
  byMember: Map<string, string>;
  /** The given replicas, and then the other members. */
  ids: readonly string[];
}

/** Sends requests to the cluster. */
export class Caller {
  readonly #client: Client;
  readonly #link: CallerLink;
  readonly #replicas: readonly ReplicaAddress[];
  readonly #timeoutMs: number;
  readonly #shared: Shared;
  readonly clock: Clock;
  #members: readonly ReplicaAddress[] | undefined;
  /** The number of the configuration from which `#members` is; 0 for a file. */
  #followed = 0;
  #entry: ReplicaAddress | undefined;
  #order = (ids: readonly string[]): readonly string[] => ids;
  /** Advice for the user when no replica can be reached, if there is any. */
  readonly wayOut: string | undefined;

  constructor(options: CallerOptions, shared?: Shared) {
    const { link, clock = REAL_CLOCK, replicas, areAllMembers, coordinator, timeoutMs, wayOut } = options;
    this.clock = clock;
    this.#shared = shared ??
      { deadlines: new Deadlines(clock), byMember: new Map(), ids: replicas.map(({ id }) => id) };
    this.wayOut = wayOut;
    this.#link = link;
    this.#replicas = replicas;
    this.#timeoutMs = timeoutMs;
    this.#members = areAllMembers ? replicas : undefined;
    link.learn(replicas);
    this.#client = new Client({
      replicas: this.#shared.ids,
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

  /** The member at the given address, which may be forwarded, and the only way into the cluster. Set by `members`. */
  get entry(): string | undefined {
    return this.#entry?.id;
  }

  /** The replica that is tried first for the next request. */
  get coordinator(): string {
    this.#followShared();
    return this.#client.coordinator;
  }

  /** Returns a caller for the same cluster with its own connections and its own coordinator. */
  another(timeoutMs: number = this.#timeoutMs): Caller {
    return new Caller({ ...this.#optionsFor(this.#link.another()), timeoutMs });
  }

  /**
   * Returns a caller with its own coordinator. Both callers share connections, so closing either caller
   * closes the connections of both.
   */
  beside(): Caller {
    const caller = new Caller(this.#optionsFor(this.#link), this.#shared);
    caller.turnTo(this.coordinator, { stays: false });
    return caller;
  }

  #optionsFor(link: CallerLink): CallerOptions {
    return {
      link,
      clock: this.clock,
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
    return new Promise((resolve) => {
      this.#followShared();
      this.#client.request(this.clock.nowMs(), request, resolve, timeoutMs);
      this.#shared.deadlines.watch(this.#client);
    });
  }

  /** Sends a request to this replica only. */
  ask(replica: string, request: Request, timeoutMs?: number): Promise<Outcome> {
    return new Promise((resolve) => this.sendTo(replica, request, timeoutMs, resolve));
  }

  /** Like `ask`, with a callback. */
  sendTo(
    replica: string,
    request: Request,
    timeoutMs: number | undefined,
    done: (outcome: Outcome) => void,
    limit?: Limit,
  ): void {
    this.#client.ask(this.clock.nowMs(), replica, request, done, timeoutMs, limit);
    this.#shared.deadlines.watch(this.#client);
  }

  /** See `Client.connect`. */
  connect(request: Request, timeoutMs: number, limit: Limit, handlers: ConnectHandlers): void {
    this.#followShared();
    this.#client.connect(this.clock.nowMs(), request, timeoutMs, limit, handlers);
    this.#shared.deadlines.watch(this.#client);
  }

  /** See `CallerLink`. */
  connectionTo(replica: string): OpenConnection | undefined {
    return this.#link.connectionTo === undefined ? ALWAYS_OPEN : this.#link.connectionTo(replica);
  }

  /** See `CallerLink`. */
  retire(replica: string, options?: { readonly evenIfDirect: boolean }): void {
    this.#link.retire?.(replica, options);
  }

  /** Takes over the members that any caller with the same connections has learned. */
  #followShared(): void {
    this.#client.setReplicas(this.#shared.ids);
  }

  /** The coordinator, followed by the other replicas that may be asked. */
  get candidates(): readonly string[] {
    return this.#client.candidates;
  }

  /** See `Link.flowedMs`. */
  flowedMs(replica: string): number {
    return this.#link.flowedMs?.(replica) ?? -Infinity;
  }

  /** Gives the replicas an order of this caller's own, so that the clients of a dead replica spread over the others. */
  spread(): void {
    const name = this.clock.uniqueName();
    const rankOf = (id: string): number => Random.of(0, `${name} ${id}`).uint32();
    this.#order = (ids) => [...ids].sort((a, b) => rankOf(a) - rankOf(b));
    this.#shared.ids = this.#order(this.#shared.ids);
  }

  /** Returns the members of the cluster. Asks a replica for the list if the members are not known yet. */
  async members(): Promise<Result<readonly ReplicaAddress[], Failure>> {
    if (this.#members !== undefined) return ok(this.#members);
    const outcome = await this.request({ op: "status" });
    const result = answerTo("status", outcome.result);
    if (!result.ok) return result;
    const { id, peers } = result.value.status;
    const { host, port } = this.#replicas.find(({ id }) => id === outcome.replica) ?? this.#replicas[0]!;
    this.#entry = { id, host, port };
    const members = [
      this.#entry,
      ...peers.map((peer) => ({ id: peer.id, ...splitAddress(peer.address) })),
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

  /**
   * Lets `request` try the peers of a replica after the given replicas. They replace those of an earlier call. `asked`
   * is the id under which this caller knows that replica.
   */
  tryPeersOf({ id, cluster, peers }: Status, asked: string): void {
    const shared = this.#shared;
    shared.byMember = new Map([[id, asked]]);
    for (const peer of peers) {
      const place = splitAddress(peer.address);
      const given = this.#replicas.find(({ host, port }) => host === place.host && port === place.port);
      // A given id may have got another address.
      const name = given?.id ?? (this.isGiven(peer.id) ? peer.address : peer.id);
      // The id in a cluster file may have given way to another one at the same address.
      const isAsGiven = given !== undefined && [peer.id, peer.address].includes(given.id);
      if (!isAsGiven) this.#link.learn([{ id: name, ...place, expected: { cluster, id: peer.id } }]);
      shared.byMember.set(peer.id, name);
    }
    shared.ids = [
      ...new Set(
        [this.#replicas.map(({ id }) => id), [...shared.byMember.values()].sort()].flatMap(this.#order),
      ),
    ];
  }

  /** Sends later requests first to the replica that has this id in the cluster, if `tryPeersOf` has named it. */
  turnToMember(id: string): void {
    const name = this.#shared.byMember.get(id);
    if (name !== undefined) this.turnTo(name, { stays: false });
  }

  /** The id under which this caller knows the replica that has this id in the cluster. */
  nameOfMember(id: string): string {
    return this.#shared.byMember.get(id) ?? id;
  }

  /** Whether this replica was given in the options. */
  isGiven(replica: string): boolean {
    return this.#replicas.some(({ id }) => id === replica);
  }

  /** Takes the members of a configuration, unless a newer one is known. Returns whether there are new ones. */
  follow(number: number, members: readonly ReplicaAddress[]): boolean {
    if (number <= this.#followed) return false;
    const hasNew = members.some(({ id }) => !this.#members?.some((known) => known.id === id));
    this.#followed = number;
    this.#members = members.map((member) => member.id === this.#entry?.id ? this.#entry : member);
    this.#link.learn(this.#members);
    return hasNew;
  }

  /** Registers `onLost`, which is called when a connection to a replica closes. */
  watch(onLost: (replica: string) => void): void {
    this.#link.onLost = onLost;
  }

  close(): void {
    this.#link.onLost = () => {};
    this.#shared.deadlines.stop();
    this.#link.close();
  }
}
