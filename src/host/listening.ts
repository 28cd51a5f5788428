/**
 * Determines the local addresses on which a replica listens. Behind address translation (NAT), they differ from
 * the addresses to which peers and clients connect.
 * @module
 */
import { isIpAddress } from "../base/address.ts";
import { type HostAndPort, isLoopback, type Listen, type Member } from "../config/cluster.ts";
import { addressesOf } from "../transport/connection/tcp_connect.ts";

export interface Listening {
  readonly wire: HostAndPort;
  readonly http?: HostAndPort | undefined;
}

/**
 * The IP address last chosen for each host name, which is used again if the name does not resolve. Why: a
 * replica restarts within its process to apply some settings, and must be able to do so while DNS is down.
 */
const CHOSEN = new Map<string, string>();

/**
 * The addresses to listen on: those of `member`, unless `wire` or `http` overrides them. A host name that
 * resolves is replaced by one of its IP addresses.
 */
export async function findListening(member: Member, { wire, http }: Listen = {}): Promise<Listening> {
  // By default, HTTP listens on the host of the `wire` override too, but only if the member has the same host
  // for both protocols. A different HTTP host, such as loopback, was chosen on purpose, and must stay.
  const shared = wire !== undefined && member.http?.host === member.host ? { host: wire.host } : undefined;
  return {
    wire: await resolved({ ...member, ...wire }),
    http: member.http && await resolved({ ...member.http, ...http ?? shared }),
  };
}

/**
 * Resolves a host name to one IP address. Prefers an address that belongs to this machine and is not loopback,
 * so that other machines can reach it.
 */
async function resolved({ host, port }: HostAndPort): Promise<HostAndPort> {
  if (isIpAddress(host) || isLoopback(host)) return { host, port };
  const all = await addressesOf(host);
  const outer = all.filter((each) => !isLoopback(each));
  const address = outer.find(isOwn) ?? outer[0] ?? all[0] ?? CHOSEN.get(host) ?? host;
  CHOSEN.set(host, address);
  return { host: address, port };
}

function isOwn(hostname: string): boolean {
  try {
    Deno.listen({ hostname, port: 0 }).close();
    return true;
  } catch {
    return false;
  }
}
