/**
 * Sends requests to other members of the cluster, for example on behalf of HTTP clients. Connections are
 * opened on demand, and are all closed after an idle period.
 * @module
 */
import { fail, type Result } from "../base/failure.ts";
import { Caller } from "../client/caller.ts";
import { TcpLink } from "../client/tcp_link.ts";
import { type ClusterConfig, credentialsOf } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { agreedIn, type ConfigStatus } from "../protocol/agreed.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import { isGenerated } from "../protocol/secret_text.ts";
import type { Known } from "../messages/configuration.ts";
import { connectSharingLookup } from "../transport/connection/lookups.ts";
import { authorityCertificate } from "../transport/tls/issue.ts";

/** All connections are closed if no new request is sent within the time limit of the last request plus this time. */
const IDLE_MS = 10_000;

/** The failure of requests after `close`. */
const STOPPED: Failure = {
  code: "unavailable",
  message: "this replica has stopped; use another replica",
  elsewhere: true,
};

/** A client that can send a request to any member of the cluster. */
export class MemberClient {
  readonly #config: ClusterConfig;
  #caller: Caller | undefined;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #isClosed = false;

  constructor(config: ClusterConfig) {
    this.#config = config;
  }

  /** Sends a request to the given member, without failover. Never rejects. */
  async ask(member: ReplicaId, request: Request, timeoutMs: number): Promise<Result<Reply, Failure>> {
    if (this.#isClosed) return fail(STOPPED);
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => this.#disconnect(), timeoutMs + IDLE_MS);
    this.#caller ??= memberCaller(this.#config);
    return (await this.#caller.ask(member, request, timeoutMs)).result;
  }

  /** Passes the current members to the client. Called after the configuration has changed. */
  configure(): void {
    this.#caller?.link.learn(this.#config.members);
  }

  /** Closes all connections permanently. */
  close(): void {
    this.#isClosed = true;
    this.#disconnect();
  }

  #disconnect(): void {
    clearTimeout(this.#idleTimer);
    this.#caller?.close();
    this.#caller = undefined;
  }
}

/** Creates the client through which a replica sends requests to the members in `config`. */
export function memberCaller(config: ClusterConfig): Caller {
  const { cluster, members, settings } = config;
  return new Caller({
    link: new TcpLink({ cluster, ...credentialsOf(config), openSocket: connectSharingLookup }),
    replicas: members,
    areAllMembers: true,
    timeoutMs: settings.requestTimeoutMs,
  });
}

/** An HTTP client that trusts the authorities of the cluster's secrets. */
export async function httpsClient({ secret = "", oldSecret = "" }: ClusterConfig): Promise<Deno.HttpClient> {
  const authorities = [secret, oldSecret].filter(isGenerated).map((each) => authorityCertificate(each));
  return Deno.createHttpClient({ caCerts: await Promise.all(authorities) });
}

/** The configuration in the reply to a `config` request; undefined for a failure or any other reply. */
export function configIn(reply: Result<Reply, Failure>): ConfigStatus | undefined {
  return reply.ok && reply.value.kind === "config" ? reply.value.config : undefined;
}

export function knownIn(status: ConfigStatus): Known {
  return { number: status.number, value: agreedIn(status) };
}
