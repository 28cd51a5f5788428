/** The options and the counters of a replica's transport. @module */
import type { Warnings } from "../base/warnings.ts";
import type { ClusterConfig, HostAndPort } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Request, RequestId } from "../protocol/request.ts";
import type { Bearer } from "../protocol/rights.ts";
import type { Message } from "../messages/envelope.ts";
import type { AnswerTurns } from "./connection/answer_turns.ts";
import type { LineFaults } from "./connection/obstruction.ts";
import type { TlsOffer } from "./hello.ts";
import type { OldSecretUsers } from "./secret_users.ts";
import type { SecureContext } from "./tls/stream.ts";
import type { Repeat } from "./repeat.ts";

/** The two addresses of an accepted connection. */
export interface ConnectionEnds {
  readonly remote: { readonly hostname: string; readonly port: number };
  readonly local: { readonly hostname: string; readonly port: number };
}

/** Returns why a new connection is refused, or undefined to admit it. */
export type ConnectionCheck = (ends: ConnectionEnds) => Failure | undefined;

/** The options of a transport, including its callbacks to the host. */
export interface TransportOptions {
  readonly config: ClusterConfig;
  readonly selfId: ReplicaId;
  /** Where to listen; by default on the address in the configuration. */
  readonly place?: HostAndPort;
  readonly epoch: string;
  readonly log: TransportLog;
  /** The replica's warnings, which `status` shows. */
  readonly warnings?: Warnings;
  /**
   * If set, every peer's handshake is refused with this failure, and no peer is dialled. For a replica that has stopped
   * serving, so that no peer relies on it.
   */
  readonly peerRefusal?: Failure;
  /** By default every connection is admitted. */
  readonly checkConnection?: ConnectionCheck | undefined;
  /** A further secret that clients may prove; see `config/file/port_secret.ts`. */
  readonly portSecret?: string | undefined;
  /** Injected faults, if the configuration allows them. Requires: `onFaults` is called after each change. */
  readonly faults?: LineFaults;
  /** The scheduler that decides which client's request starts next. By default the transport creates one. */
  readonly turns?: AnswerTurns;
  /** Schedules the checks of timeouts. By default they have a timer of their own. */
  readonly repeat?: Repeat;
  /** Limit on served connections: at most `CONNECTIONS_MAX`, and less if the process may open fewer files. */
  readonly connectionsMax?: number;
  /** Limit on sockets, including those of dismissed connections, which are still closing. */
  readonly socketsMax?: number;
  /** Limit on memory held for clients; by default and at most `CLIENTS_HELD_BYTES_MAX`. */
  readonly heldBytesMax?: number;
  /** The certificate of this replica; see `host/certificates.ts`. Without it, connections stay plain. */
  readonly certificates?: {
    readonly offer: { readonly context: SecureContext; readonly hello: TlsOffer } | undefined;
    readonly authority: string | undefined;
  };
  readonly oldSecretUsers?: OldSecretUsers;
  /** Handles the messages of one line from a peer. */
  onMessages(from: ReplicaId, messages: readonly Message[]): void;
  /**
   * Reports a change in the state of a link. `up` and `down` refer to the outgoing link. `heard` usually
   * means that bytes arrived on any connection with the peer, and is reported at most every 20 ms. With `up`,
   * `version` is the newest protocol version that the peer supports.
   */
  onLink(peer: ReplicaId, state: "up" | "down" | "heard", version?: number): void;
  /**
   * Called repeatedly while a request on the outgoing link to `peer` has gone unanswered for a long time. The host
   * should send a heartbeat to draw an answer, because the link is closed if the silence continues.
   */
  onSilent?(peer: ReplicaId): void;
  /**
   * Called once if a peer rejects this process in favour of another process with the same id. All peers are
   * disconnected before the call.
   */
  onRejected?(reason: string): void;
  /** Handles a request. Requires: the host calls `reply` once with the same id, and checks the rights of a `bearer`. */
  onRequest(id: RequestId, request: Request, bearer?: Bearer): void;
  /** Stops the replica after a bug. */
  halt(cause: unknown): void;
}

/** The part of the host's log that the transport uses. */
export interface TransportLog {
  write(level: "info" | "warn", text: string, fields: Readonly<Record<string, string | number>>): void;
}

/** Event counters since startup, which the replica's status reports. */
export interface TransportCounters {
  /** Messages that exceeded the line limit of the peers, or were not sent because the peer was down or too slow. */
  dropped: number;
  /** Messages from peers that this version could not parse. */
  skipped: number;
  /** Refused hellos and accounts, and connections beyond the limit, except those of accepted peers. */
  refused: number;
  /** Connections closed because this replica held too much memory for clients. */
  evicted: number;
  /** Connections that had sent no request and were closed to make room. */
  displaced: number;
}
