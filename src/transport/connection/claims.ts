/**
 * Decides which process may act as which replica.
 *
 * Two processes may run with the same id, by mistake or because a data directory was copied. If one of them
 * answers at the configured address, each replica accepts that process and rejects the other.
 * @module
 */
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Failure } from "../../protocol/failure.ts";
import { present } from "../../protocol/fields.ts";
import type { Hmac, InboundPeer, Self } from "../handshake.ts";
import { digestOf, standingOf } from "../../config/digest.ts";
import type { LinkContext, PeerLink } from "../peer_link.ts";
import type { TransportOptions } from "../transport_options.ts";
import type { InboundContext } from "./inbound_connection.ts";

/** The identity and the options of this process. */
export interface ClaimsOptions {
  readonly options: TransportOptions;
  /** 32 random hex digits that identify this process. */
  readonly runId: string;
  hmacOf(secret: string): Hmac;
  nowMs(): number;
}

/** Open connections, which the transport keeps up to date. */
export interface Connected {
  readonly links: ReadonlyMap<ReplicaId, PeerLink>;
  /** The latest connection from each peer. */
  readonly inbound: ReadonlyMap<ReplicaId, { close(reason: string): void }>;
  /** The approximate time at which bytes last arrived from each peer. */
  readonly heardMs: ReadonlyMap<ReplicaId, number>;
}

/** Tracks which process holds each replica id, and rejects a second process that claims the same id. */
export class Claims {
  /** Callbacks for peer links and inbound connections. */
  readonly ports: Pick<LinkContext & InboundContext, "admit" | "callerOf" | "onRejected" | "onUnreachable"> =
    {
      admit: (caller) => this.#admit(caller),
      callerOf: ({ id }) => this.#callerOf(id),
      onRejected: (reason) => this.#onRejected(reason),
      onUnreachable: (id, text) => {
        const { warnings } = this.#options;
        if (text === undefined) warnings?.clear(`unreachable:${id}`);
        else warnings?.set(`unreachable:${id}`, text, { replicas: [id] });
      },
    };
  /** The identity of this replica in handshakes. */
  self: Self;
  readonly #options: TransportOptions;
  readonly #connected: Connected;
  /** The last accepted hello of each peer. */
  readonly #callers = new Map<ReplicaId, InboundPeer>();
  #rejection: string | undefined;

  constructor({ options, runId, hmacOf, nowMs }: ClaimsOptions, connected: Connected) {
    const { config, selfId, epoch, peerRefusal } = options;
    this.#options = options;
    this.#connected = connected;
    const address = placeText(config.members.find((member) => member.id === selfId)!);
    const whereabouts = present({ address, local: config.local?.mark, account: config.local?.account });
    const startedMs = nowMs();
    this.self = {
      id: selfId,
      cluster: config.cluster,
      epoch,
      ...sharedOf(config),
      isFromEnvironment: config.isFromEnvironment === true,
      local: config.local,
      format: () => config.format,
      claim: () => {
        if (this.isRejected || peerRefusal !== undefined) return whereabouts;
        return { ...whereabouts, run_id: runId, uptime_ms: Math.round(nowMs() - startedMs) };
      },
      hmac: config.secret === undefined ? undefined : hmacOf(config.secret),
      oldHmac: config.oldSecret === undefined ? undefined : hmacOf(config.oldSecret),
      portHmac: options.portSecret === undefined ? undefined : hmacOf(options.portSecret),
    };
  }

  /** Updates the settings and the member list that handshakes send and check, after the configuration has changed. */
  configure(): void {
    this.self = { ...this.self, ...sharedOf(this.#options.config) };
  }

  /** Whether a peer has rejected this replica. */
  get isRejected(): boolean {
    return this.#rejection !== undefined;
  }

  /** The reason to reject a peer whose handshake was correct; undefined if the peer is accepted. */
  async #admit(caller: InboundPeer): Promise<Failure | undefined> {
    const { id } = caller.hello;
    const problem = await this.#connected.links.get(id)?.rivalOf(caller);
    if (this.#rejection !== undefined) {
      return { code: "unavailable", message: `this replica was rejected: ${this.#rejection}` };
    }
    if (problem === undefined && this.#connected.links.has(id)) this.#callers.set(id, caller);
    return problem;
  }

  /** The process that is connected to this replica as `id`, if any. */
  #callerOf(id: ReplicaId): (InboundPeer & { readonly heardMs: number }) | undefined {
    const caller = this.#connected.inbound.has(id) ? this.#callers.get(id) : undefined;
    return caller && { ...caller, heardMs: this.#connected.heardMs.get(id) ?? -Infinity };
  }

  /**
   * Called when the outbound link to `id` comes up or breaks. Closes the inbound connection from `id` if the
   * link and the connection lead to different processes. The process that opened the connection reconnects if
   * still alive.
   */
  onLink(id: ReplicaId): void {
    const answering = this.#connected.links.get(id)?.runId;
    const calling = this.#callers.get(id)?.hello.run_id;
    if (answering === undefined || calling === undefined || answering === calling) return;
    this.#connected.inbound.get(id)?.close("another process answers at the address of this peer");
  }

  /**
   * Disconnects from all peers, because one of them has rejected this process in favour of another with the same id.
   *
   * The rejection lasts until this process restarts. Otherwise this process, whose data differs from that of the other
   * process, would take over the id whenever the other process restarts.
   */
  #onRejected(reason: string): void {
    if (this.#rejection !== undefined) return;
    this.#rejection = reason;
    for (const link of this.#connected.links.values()) link.stop();
    for (const connection of this.#connected.inbound.values()) connection.close("this replica was rejected");
    this.#options.onRejected?.(reason);
  }
}

function sharedOf(config: ClusterConfig): Pick<Self, "digest" | "standing" | "memberIds"> {
  return {
    digest: digestOf(config),
    standing: standingOf(config),
    memberIds: new Set(config.members.map(({ id }) => id)),
  };
}
