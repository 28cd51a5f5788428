/**
 * Finds a cluster on this machine for clients without a cluster file. Connects only to loopback addresses.
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import { ConnectError, Connection } from "../../client/connection.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import { type Credentials, isLoopback, type Place, placeText } from "../../config/cluster.ts";
import { ownAccount } from "../../config/file/local_record.ts";
import type { LocalMark, Sender } from "../../config/local.ts";
import { WIRE_PORT } from "./new_file.ts";

const HOST = "127.0.0.1";
/** The default ports of the first replicas. A cluster is found only if a replica listens on one of them. */
const PORTS = Array.from({ length: 4 }, (_, index) => WIRE_PORT + index);
const ANSWER_MS = 500;
/** Linux gives lower user ids to root and to the accounts of services. */
const PERSON_UID_MIN = 1000;

/** The range of addresses that is searched, formatted for messages. */
export const SEARCHED = `${placeText({ host: HOST, port: PORTS[0]! })} to ${PORTS.at(-1)}`;

/** A server that was found, and its cluster. */
export interface RunningCluster {
  /** The address that answered. */
  readonly place: Place;
  /** Whether it is no local cluster, and runs under this account or a system account, or has accepted our secret. */
  readonly isService?: boolean;
  /** Absent if the server does not answer requests, for example because a secret is required. */
  readonly known?: {
    readonly cluster: string;
    readonly mark?: LocalMark | undefined;
    readonly members: readonly ReplicaAddress[];
  };
}

/** Finds the cluster of the server on the lowest default port that answers; undefined if no port answers. */
export async function findRunningCluster(credentials: Credentials): Promise<RunningCluster | undefined> {
  const found = await Promise.all(PORTS.map((port) => look({ host: HOST, port }, credentials)));
  return found.find((each) => each !== undefined);
}

/**
 * The first replica without a loopback address, which may be on another machine; undefined if there is none.
 */
export function remoteMember(members: readonly ReplicaAddress[]): ReplicaAddress | undefined {
  return members.find(({ host }) => !isLoopback(host));
}

async function look(place: Place, credentials: Credentials): Promise<RunningCluster | undefined> {
  let connection: Connection;
  try {
    connection = await Connection.open({ ...place, ...credentials, timeoutMs: ANSWER_MS });
  } catch (cause) {
    if (!(cause instanceof ConnectError)) throw cause;
    return cause.failure === undefined ? undefined : { place };
  }
  const { cluster, local: mark } = connection.hello;
  const isService = isOfService(connection.hello, credentials);
  const result = await connection.request({ op: "status" }, { timeoutMs: ANSWER_MS })
    .finally(() => connection.close());
  if (!result.ok || result.value.kind !== "status") return { place, isService };
  const { id, peers } = result.value.status;
  const members = [
    { id, ...place },
    ...peers.map((peer) => ({ id: peer.id, ...splitAddress(peer.address) })),
  ];
  members.sort((a, b) => a.id < b.id ? -1 : 1);
  return { place, isService, known: { cluster, mark, members } };
}

/** Requires: the handshake has succeeded. A replica with a secret does not tell its account. */
function isOfService({ local, account }: Sender, { secret }: Credentials): boolean {
  if (local !== undefined) return false;
  if (account === undefined) return secret !== undefined;
  return account === ownAccount() || Number(account) < PERSON_UID_MIN;
}
