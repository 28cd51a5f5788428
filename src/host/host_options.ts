/** The options of a host, and its error for an unusable HTTP address. @module */
import type { Result } from "../base/failure.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { LiveView } from "../http/routes/route.ts";
import type { HttpServing } from "../http/server/http_front.ts";
import type { HttpServer } from "../http/server/http_server.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Log } from "../ports.ts";
import type { Failure } from "../protocol/failure.ts";
import type { ActiveFault } from "../protocol/fault.ts";
import type { Reply } from "../protocol/reply.ts";
import type { ConfigRequest } from "../protocol/request.ts";
import type { AnswerTurns } from "../transport/connection/answer_turns.ts";
import type { TcpTransport } from "../transport/tcp_transport.ts";
import type { TransportOptions } from "../transport/transport_options.ts";

/** Options of `Host.start`. */
export interface HostOptions {
  readonly config: ClusterConfig;
  readonly id: ReplicaId;
  readonly dataDirectory: string;
  readonly log: Log;
  /** Strong keyspaces whose recovery is forced: each continues with the data of this replica alone. */
  readonly acceptLoss?: readonly string[];
  /** Whether the directory is a copy from a backup, like those of all other replicas. */
  readonly isRestored?: boolean;
  /** Tables that are known to be damaged. These tables are replaced at startup. */
  readonly damaged?: readonly string[];
  /** Injected faults that carry over from the replica that this process ran before. */
  readonly faults?: readonly ActiveFault[];
  /** Called when the replica must stop, after a disk error, damaged data or a bug. */
  readonly halt: (cause: unknown) => void;
  /** Schedules the requests of HTTP and TCP clients. By default the replica creates its own scheduler. */
  readonly turns?: AnswerTurns;
  /** Starts to serve peers and clients over TCP. Default: a transport that stops with this replica. */
  readonly openWire?: (options: TransportOptions) => TcpTransport;
  /** Starts to serve HTTP. Default: a server that stops with this replica. */
  readonly openHttp?: (options: Parameters<typeof HttpServer.start>[0]) => Promise<HttpServing>;
  /** Answers requests about the agreed configuration; absent if the cluster has no such configuration. */
  readonly configure?: (request: ConfigRequest) => Promise<Result<Reply, Failure>>;
  /** Adds and removes members while the cluster runs; absent if a cluster file lists the members. */
  readonly view?: LiveView;
  /** Called once when the data directory is lost. All later requests are refused with this message. */
  readonly onLost?: (text: string) => void;
}

/** The replica cannot listen on its HTTP address; see `cause`. */
export class HttpAddressError extends Error {
  override readonly name = "HttpAddressError";
}
