/**
 * Finds a cluster on this machine for clients without a cluster file. Connects only to loopback addresses.
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import { ConnectError, Connection } from "../../client/connection.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import { type Credentials, type HostAndPort, isLoopback, placeText } from "../../config/cluster.ts";
import { ownAccount } from "../../config/file/local_record.ts";
import type { LocalMark, Sender } from "../../config/local.ts";
import { connectTcp } from "../../transport/connection/tcp_connect.ts";
import { WIRE_PORT } from "./new_file.ts";

const HOST = "127.0.0.1";
/** The default ports of the first replicas. A cluster is found only if a replica listens on one of them. */
const PORTS = Array.from({ length: 4 }, (_, index) => WIRE_PORT + index);
const ANSWER_MS = 500;
/** Linux gives lower user ids to root and to the accounts of services. */
const PERSON_UID_MIN = 1000;
/** systemd gives these user ids to services with `DynamicUser`. */
const DYNAMIC_UIDS = { first: 61_184, last: 65_519 };

/** The range of addresses that is searched, formatted for messages. */
export const SEARCHED = `${placeText({ host: HOST, port: PORTS[0]! })} to ${PORTS.at(-1)}`;

/** A server that was found, and its cluster. */
export interface RunningCluster {
  /** The address that accepted the connection. */
  readonly place: HostAndPort;
  /**
   * Whether the server counts as a service: it runs under this account or a system account, or has accepted our
   * secret. Replicas that were started with `quartet replica --local` are not services.
   */
  readonly isService: boolean;
  /** Set if the server belongs to a local cluster. */
  readonly mark?: LocalMark | undefined;
  /** Set if the server did not answer the handshake. A silent server is reported only if it is a service. */
  readonly isSilent?: true;
  /**
   * The server's cluster and its members. Absent if the server answers no requests, for example because it requires a
   * secret.
   */
  readonly known?: {
    readonly cluster: string;
    readonly members: readonly ReplicaAddress[];
  };
}

export interface PortSearch {
  readonly credentials: Credentials;
  /** See `findServicePorts`. */
  readonly servicePorts: readonly number[];
  /** How long to wait for a service that does not answer at once. */
  readonly timeoutMs: number;
}

/**
 * The default ports on which a process of this account or of a system account listens, according to the operating
 * system. Unlike a handshake, this also finds a service that hangs. The sockets in `localPaths` belong to this
 * account's local clusters, and are skipped.
 */
export async function findServicePorts(localPaths: readonly string[]): Promise<number[]> {
  const { listeningSockets } = await import("../local/port_owner.ts");
  return PORTS.filter((port) =>
    listeningSockets(HOST, port).some(({ name, account }) =>
      isOwnOrSystem(account) && !localPaths.includes(name)
    )
  );
}

/**
 * Finds the service (see `RunningCluster.isService`) on the lowest default port. If there is no service, finds the
 * server on the lowest default port that answers. The local cluster of another account comes last.
 */
export async function findRunningCluster(search: PortSearch): Promise<RunningCluster | undefined> {
  const all = await Promise.all(PORTS.map((port) => look({ host: HOST, port }, search, ANSWER_MS)));
  const found = all.filter((each) => each !== undefined);
  const services = found.filter(({ isService }) => isService);
  const [first] = services;
  if (first === undefined) return found.find(({ mark }) => !isOfOtherAccount(mark)) ?? found[0];
  if (!first.isSilent) return first;
  // The first service has not answered the handshake. Use another service that lists the silent port as a member of its
  // cluster, or else try the silent port again with the full timeout.
  const peer = services.find(({ known }) => known?.members.some(({ port }) => port === first.place.port));
  return peer ?? await look(first.place, search, search.timeoutMs) ?? first;
}

export function isOfOtherAccount(mark: LocalMark | undefined): boolean {
  return mark !== undefined && mark.account !== ownAccount();
}

/**
 * The first replica without a loopback address, which may be on another machine; undefined if there is none.
 */
export function remoteMember(members: readonly ReplicaAddress[]): ReplicaAddress | undefined {
  return members.find(({ host }) => !isLoopback(host));
}

async function look(
  place: HostAndPort,
  { credentials, servicePorts }: PortSearch,
  timeoutMs: number,
): Promise<RunningCluster | undefined> {
  let isService = servicePorts.includes(place.port);
  let mark: LocalMark | undefined;
  const onHello = ({ local }: Sender): void => {
    mark = local;
    if (local !== undefined) isService = false;
  };
  let connection: Connection;
  try {
    connection = await Connection.open({ ...place, ...credentials, timeoutMs, onHello });
  } catch (cause) {
    if (!(cause instanceof ConnectError)) throw cause;
    if (cause.failure !== undefined) return { place, isService, mark };
    const isSilent = isService && (cause.kind === "timeout" || await acceptsConnections(place));
    return isSilent ? { place, isService, isSilent } : undefined;
  }
  const { cluster } = connection.hello;
  isService ||= isOfService(connection.hello, credentials);
  const result = await connection.request({ op: "status" }, { timeoutMs })
    .finally(() => connection.close());
  if (!result.ok || result.value.kind !== "status") return { place, isService, mark };
  const { id, peers } = result.value.status;
  const members = [
    { id, ...place },
    ...peers.map((peer) => ({ id: peer.id, ...splitAddress(peer.address) })),
  ];
  members.sort((a, b) => a.id < b.id ? -1 : 1);
  return { place, isService, mark, known: { cluster, members } };
}

/**
 * Whether a TCP connection to `place` succeeds. Used if the operating system lists a listener on the port, but the
 * handshake has failed. A proxy without a backend accepts the connection and closes it, and so counts as a silent
 * service. A socket that is only for IPv6 does not accept the connection, and is ignored.
 */
async function acceptsConnections(place: HostAndPort): Promise<boolean> {
  const socket = await connectTcp(place, AbortSignal.timeout(ANSWER_MS)).catch(() => undefined);
  socket?.close();
  return socket !== undefined;
}

/**
 * Whether a hello comes from a service (see `RunningCluster.isService`). A replica with a secret does not report its
 * account, and counts as a service because it has accepted our secret.
 *
 * Requires: the handshake has succeeded.
 */
function isOfService({ local, account }: Sender, { secret }: Credentials): boolean {
  if (local !== undefined) return false;
  if (account === undefined) return secret !== undefined;
  return isOwnOrSystem(account);
}

function isOwnOrSystem(account: string): boolean {
  const uid = Number(account);
  const isDynamic = uid >= DYNAMIC_UIDS.first && uid <= DYNAMIC_UIDS.last;
  return account === ownAccount() || uid < PERSON_UID_MIN || isDynamic;
}
