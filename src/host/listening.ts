/** Where a replica listens. Behind address translation, that differs from the addresses that others dial. @module */
import { isIpAddress } from "../base/address.ts";
import { type HostAndPort, isLoopback, type Listen, type Member } from "../config/cluster.ts";
import { addressesOf } from "../transport/connection/tcp_connect.ts";

export interface Listening {
  readonly wire: HostAndPort;
  readonly http?: HostAndPort | undefined;
}

/** The address last chosen for each name. A replica restarts itself for some settings, also while DNS is down. */
const CHOSEN = new Map<string, string>();

/** The places to listen on. A name that resolves is replaced by one of its addresses. */
export async function findListening(member: Member, { wire, http }: Listen = {}): Promise<Listening> {
  // An HTTP address on another host, such as loopback, was chosen to be reached differently.
  const shared = wire !== undefined && member.http?.host === member.host ? { host: wire.host } : undefined;
  return {
    wire: await resolved({ ...member, ...wire }),
    http: member.http && await resolved({ ...member.http, ...http ?? shared }),
  };
}

/** Prefers an address that this machine has, and that other machines can reach. */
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
