/** One route of the API: a method and a path, the function that answers it, and its description. @module */
import type { Result } from "../../base/failure.ts";
import type { Histogram } from "../../base/histogram.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { LoadHelp } from "../../manual/command_help.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Status } from "../../protocol/status.ts";
import type { Request } from "../../protocol/request.ts";
import type { Bearer } from "../../protocol/rights.ts";
import type { ReplicaMetrics } from "../../replica/core/request_meter.ts";
import type { JsonObject } from "../pages/openapi_fields.ts";
import type { HttpRequest, HttpResponse } from "../server/exchange.ts";

/** The result of adding or removing a member. */
export interface ChangedView {
  /** The id of the member that was added or removed. */
  readonly changed: string;
  /** The number of members that are alive. */
  readonly aliveCount: number;
  /** What may be lost, if a member was removed that did not answer. */
  readonly warning?: string;
}

/** Adds and removes members of a cluster that was started without a cluster file. */
export interface LiveView {
  /** Sets the replica that serves requests. Called again when the configuration changes. */
  serve(backend: Backend): void;
  /** Describes this member to other members: the members that it knows, its address, and whether it stores no data. */
  describe(): Promise<unknown>;
  /** Makes this server and the server at `address` members of the same cluster. */
  add(address: string): Promise<Result<ChangedView, Failure>>;
  /**
   * Removes the member at `address`. If that member is alive, the other members first receive their missing
   * data from that member.
   */
  remove(address: string): Promise<Result<ChangedView, Failure>>;
}

/** The replica that serves the API. */
export interface Backend {
  readonly config: ClusterConfig;
  readonly selfId: string;
  /** Absent if a cluster file lists the members. */
  readonly view?: LiveView | undefined;
  /** Loads the help of the commands. If absent, the served manual omits that help. */
  readonly loadHelp?: LoadHelp | undefined;
  /** Sends a request to the local replica. */
  ask(request: Request): Promise<Result<Reply, Failure>>;
  /**
   * Sends a request to any member. Returns a failure if a remote member does not answer in time. Requests to
   * the local member have no timeout.
   */
  askMember(member: string, request: Request, timeoutMs: number): Promise<Result<Reply, Failure>>;
  /** Returns the current status of the replica without waiting. */
  status(): Status;
  /** Whether a peer has connected to this replica since its start. */
  wasDialledBy(peer: string): boolean;
  /** Whether the replica has yet to finish its first dial of some peer. */
  readonly isDialling?: () => boolean;
  /** Whether the replica has begun to stop, or to restart. */
  readonly isStopping?: () => boolean;
  /** Aborted when the replica has stopped. This ends the calls of the client library that the lock routes still run. */
  readonly ended?: AbortController;
  metrics(): ReplicaMetrics & HostMetrics;
  /** Set if the requests have only the rights of this token. */
  readonly bearer?: Bearer;
  /** The same replica with only the rights of a token. Without this function, tokens are refused. */
  readonly limitedTo?: (bearer: Bearer) => Backend;
  /** A further secret that clients may send; see `config/file/port_secret.ts`. */
  readonly portSecret?: string | undefined;
  /** Called with the host of a client that has sent the old secret. */
  readonly onOldSecret?: (host: string) => void;
}

/** Metrics that only the process hosting the replica can measure. */
export interface HostMetrics {
  readonly httpConnections: number;
  readonly httpRefused: number;
  readonly httpEvicted: number;
  readonly httpDisplaced: number;
  readonly httpInternalErrors: number;
  readonly httpHeldBytes: number;
  /** Number of incoming connections over the wire protocol, from clients and peers. */
  readonly wireConnections: number;
  /** Number of characters queued on the link to each peer. */
  readonly peerQueueBytes: Readonly<Record<string, number>>;
  /** The durations of all syncs of files. */
  readonly syncTimesMs: Histogram;
}

/** The handler and the OpenAPI description for one method and path. */
export interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Template of the path, with parameters in braces as in OpenAPI: `/items/{key}`. */
  readonly path: string;
  /** Whether the route can be used without the secret. Allowed only if responses contain no stored data. */
  readonly isOpen?: true;
  /** Media type that a request must have in `Accept`. Other requests do not match the route. */
  readonly onlyFor?: "text/html";
  /** The operation in the OpenAPI document, without the parameters of the path. */
  readonly described: {
    readonly summary: string;
    readonly description?: string;
    readonly parameters?: readonly JsonObject[];
    readonly requestBody?: JsonObject;
    readonly responses: JsonObject;
  };
  /** Answers a request. `parameters` holds the decoded path parameters. */
  answer(
    request: HttpRequest,
    parameters: Readonly<Record<string, string>>,
  ): HttpResponse | Promise<HttpResponse>;
}
