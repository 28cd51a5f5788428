/**
 * The TCP implementation of `Link` from `client.ts`. The link keeps one connection to each replica, connects
 * on demand, and reconnects if the connection is lost.
 * @module
 */
import { advised, causeOf } from "../base/problem.ts";
import { fail, type Result } from "../base/failure.ts";
import { type Credentials, placeText } from "../config/cluster.ts";
import { ERRORS } from "../protocol/error_codes.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Attempt, AttemptEnd, Link } from "./client.ts";
import { ConnectError, Connection, type RequestOptions } from "./connection.ts";
import { KnownCluster } from "./known_cluster.ts";

/** The address of a replica. */
export interface ReplicaAddress {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  /** For an address that another replica has reported. Seen from the client, it may lead to another cluster. */
  readonly expected?: { readonly cluster: string; readonly id: string };
}

/** Options of a TCP link. */
export interface TcpLinkOptions extends Credentials {
  /** The expected cluster; absent if only an address is known. The first contact then decides. */
  readonly cluster?: string;
  /**
   * Whether every replica must show the identity of the cluster, once one has shown it. Applications need
   * that. An administrator must also reach a replica that has not joined yet, and with `cluster` even one that
   * has begun a second cluster.
   */
  readonly needsIdentity?: boolean;
  /** The advice to show if the secret is missing. */
  readonly secretAdvice?: string;
}

/**
 * A connection waits this much longer than the client, so that the client's deadline passes first. The same
 * value is the time limit for checking whether an address speaks HTTP.
 */
const GRACE_MS = 1000;

/**
 * A replica sends its hello at once. If no hello arrives within this time, and no cluster name is configured,
 * the link checks whether the address speaks HTTP.
 */
const SILENCE_MS = 400;

/** Connections to the replicas of one cluster. */
export class TcpLink implements Link {
  readonly #options: TcpLinkOptions;
  readonly #known: KnownCluster | undefined;
  readonly #addresses = new Map<string, ReplicaAddress>();
  /** The latest connection to each replica. The connection may still be opening, or be closed already. */
  readonly #connections = new Map<string, Promise<Connection>>();
  /** Connections that have passed the handshake. May include closed connections. */
  readonly #open = new Map<string, Connection>();
  /** All connections that have not ended, including those that have gone silent. */
  readonly #all = new Set<Connection>();
  #isClosed = false;

  /** Called with the id of a replica when a connection to that replica has ended. */
  onLost: (replica: string) => void = () => {};

  constructor(options: TcpLinkOptions, known?: KnownCluster) {
    const { cluster, needsIdentity = false } = options;
    this.#options = options;
    this.#known = known ??
      (cluster === undefined || needsIdentity ? new KnownCluster({ needsIdentity }) : undefined);
  }

  /** Returns a link to the same cluster with its own connections. */
  another(): TcpLink {
    return new TcpLink(this.#options, this.#known);
  }

  /** Adds the addresses of replicas. */
  learn(replicas: readonly ReplicaAddress[]): void {
    for (const replica of replicas) this.#addresses.set(replica.id, replica);
  }

  attempt(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void {
    const open = this.#open.get(attempt.replica);
    if (open !== undefined && !open.isClosed) {
      // Uses no promise, and does not read the clock after a success. Why: both cost too much with many
      // requests in flight.
      const onAnswer = (result: Result<Reply, Failure>): void => {
        // The cluster may have got its identity since this connection was opened.
        if (result.ok && result.value.kind === "status") this.#known?.learn(result.value.status);
        // The replica may have raised its line limit since this connection was opened.
        if (!result.ok && result.failure.code === "too_large" && open.isClosed) this.#begin(attempt, done);
        else done(result.ok ? 0 : performance.now(), { kind: "answered", result });
      };
      return open.send(attempt.request, optionsOf(attempt), onAnswer);
    }
    this.#begin(attempt, done);
  }

  /** Sends a request, and opens a connection first if necessary. */
  #begin(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void {
    this.#carry(attempt).then(
      (end) => done(performance.now(), end),
      (cause) => {
        const message = cause instanceof Error ? cause.message : String(cause);
        done(performance.now(), { kind: "answered", result: fail({ code: "internal", message }) });
      },
    );
  }

  /** Closes all connections. Later requests fail, as if no replica could be reached. */
  close(): void {
    this.#isClosed = true;
    for (const opening of this.#connections.values()) {
      opening.then((connection) => connection.close(), () => {});
    }
    for (const connection of this.#all) connection.close();
    this.#connections.clear();
    this.#open.clear();
  }

  async #carry(attempt: Attempt): Promise<AttemptEnd> {
    const { replica, connectByMs } = attempt;
    let connection: Connection;
    try {
      connection = await this.#connect(replica, connectByMs - performance.now());
    } catch (cause) {
      if (cause instanceof ConnectError) return endOf(cause, this.#addresses.get(replica)!, this.#options);
      throw cause;
    }
    this.#open.set(replica, connection);
    return { kind: "answered", result: await connection.request(attempt.request, optionsOf(attempt)) };
  }

  /** Waits for a connection. Requests that wait for the same connection continue in arrival order. */
  async #connect(replica: string, timeoutMs: number): Promise<Connection> {
    const beginMs = performance.now();
    for (;;) {
      const leftMs = Math.max(1, beginMs + timeoutMs - performance.now());
      const known = this.#connections.get(replica);
      // A new connection gets extra time. Why: `#dial` has its own time limit, with a better message.
      const connection = await (known === undefined
        ? within(this.#dial(replica, leftMs), leftMs + GRACE_MS)
        : within(known, leftMs));
      // If a new connection is closed already, its requests fail with the reason that the replica gave.
      if (!connection.isClosed || connection.openedMs >= beginMs) {
        return connection;
      }
      // Another request may have replaced the closed connection already.
      if (this.#connections.get(replica) === known) {
        this.#connections.delete(replica);
      }
    }
  }

  /** Opens a new connection to a replica. */
  #dial(replica: string, timeoutMs: number): Promise<Connection> {
    const opening = this.#openTo(replica, timeoutMs);
    this.#connections.set(replica, opening);
    opening.catch(() => {
      if (this.#connections.get(replica) === opening) this.#connections.delete(replica);
    });
    return opening;
  }

  async #openTo(replica: string, timeoutMs: number): Promise<Connection> {
    if (this.#isClosed) throw new ConnectError("aborted", { message: "this client is closed" });
    const place = this.#addresses.get(replica)!;
    const { cluster } = this.#options;
    const attempt = new AbortController();
    const opening = Connection.open({
      ...this.#options,
      ...place,
      signal: attempt.signal,
      serverProblem: (hello) => this.#mismatch(place, hello),
      timeoutMs: Math.max(1, Math.round(timeoutMs)),
    });
    const connection = await (cluster ?? place.expected ? opening : unlessHttp(opening, place, attempt));
    // Another connection may have made the first contact during this handshake.
    const mismatch = this.#mismatch(place, connection.hello);
    if (mismatch !== undefined) {
      connection.close();
      throw new ConnectError("rejected", mismatch);
    }
    this.#known?.learn(connection.hello);
    this.#all.add(connection);
    connection.closed.then(() => {
      this.#all.delete(connection);
      this.onLost(replica);
    });
    return connection;
  }

  /** The failure if the wrong cluster or replica answers at this address. */
  #mismatch(address: ReplicaAddress, hello: Connection["hello"]): Failure | undefined {
    const { cluster } = this.#options;
    const at = placeText(address);
    const { expected } = address;
    if (expected !== undefined) {
      if (hello.cluster === expected.cluster && hello.id === expected.id) {
        return this.#known?.problem(at, hello);
      }
      const message =
        `${at} is ${hello.id} of cluster "${hello.cluster}", not ${expected.id} of "${expected.cluster}"`;
      return { code: "unavailable", message, elsewhere: true };
    }
    if (cluster !== undefined && hello.cluster !== cluster) {
      return {
        code: "wrong_cluster",
        message: `${at} belongs to cluster "${hello.cluster}", but the configuration says "${cluster}"`,
      };
    }
    if (cluster !== undefined && hello.id !== address.id) {
      return {
        code: "wrong_cluster",
        message: `${at} is ${hello.id}, but the configuration says ${address.id}`,
      };
    }
    return this.#known?.problem(at, hello);
  }
}

function optionsOf({ timeoutMs, deadlineMs }: Attempt): RequestOptions {
  return { timeoutMs, deadlineMs: deadlineMs + GRACE_MS };
}

/** Waits at most `timeoutMs` for a connection to open. */
function within(opening: Promise<Connection>, timeoutMs: number): Promise<Connection> {
  return new Promise((resolve, reject) => {
    const message = `no connection within ${Math.round(timeoutMs)} ms`;
    const timer = setTimeout(() => reject(new ConnectError("timeout", { message })), timeoutMs);
    opening.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Waits for the connection. Throws `ConnectError` if the address sends no hello and speaks HTTP. */
async function unlessHttp(
  opening: Promise<Connection>,
  place: ReplicaAddress,
  attempt: AbortController,
): Promise<Connection> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  // Avoids `Promise.withResolvers`. Why: Node 20 does not have it.
  const silence = new Promise<undefined>((resolve) =>
    timer = setTimeout(() => resolve(undefined), SILENCE_MS)
  );
  const connection = await Promise.race([opening, silence]).finally(() => clearTimeout(timer));
  if (connection !== undefined) return connection;
  const isHttp = fetch(`http://${placeText(place)}/`, {
    signal: AbortSignal.timeout(GRACE_MS),
    redirect: "manual",
  })
    .then((response) => response.body?.cancel().then(() => true) ?? true, () => false);
  if (!await Promise.race([isHttp, opening.then(() => false)])) return await opening;
  attempt.abort();
  throw new ConnectError("rejected", {
    code: "unsupported_version",
    message: `${
      placeText(place)
    } speaks HTTP; use the replica's address from cluster.toml, not its HTTP address`,
  });
}

function endOf(
  error: ConnectError,
  place: ReplicaAddress,
  { secret, cluster, secretAdvice = "add --config FILE, or set QUARTET_SECRET" }: TcpLinkOptions,
): AttemptEnd {
  if (error.failure !== undefined) {
    const { code } = error.failure;
    const isBare = code === "unauthorized" && secret === undefined && cluster === undefined;
    const way = `this cluster has a secret: ${secretAdvice}`;
    const failure = isBare ? { ...error.failure, ...advised(causeOf(error), way) } : error.failure;
    // A replica at its connection limit has nothing against this client, and sets `elsewhere` itself.
    const isRefusal = ERRORS[code].exit === ERRORS.unauthorized.exit;
    return isRefusal ? { kind: "refused", failure } : { kind: "answered", result: fail(failure) };
  }
  return {
    kind: "unreachable",
    // The client adds its own advice.
    reason: error.message.includes("ConnectionRefused")
      ? `connection refused by ${placeText(place)}`
      : `${causeOf(error)}${error.kind === "timeout" ? " (paused?)" : ""}`,
  };
}
