/**
 * Resolves host names for a replica, with at most one lookup of each name at a time.
 *
 * A lookup cannot be cancelled, and holds a thread of the pool that also syncs the disk. If each dial had its own, a
 * silent name server would soon take all threads. No answer is kept, so the next dial finds a peer's new address.
 * @module
 */
import dns from "node:dns/promises";
import { unlessAborted } from "../../base/abort.ts";
import { isIpAddress } from "../../base/address.ts";
import type { HostAndPort } from "../../config/cluster.ts";
import { connectToAny } from "./tcp_connect.ts";

/** The lookups under way, by name. Like the threads, they belong to the whole process. */
const LOOKUPS = new Map<string, Promise<readonly string[]>>();

/** What to dial for a host, the preferred address first. The signal ends only this caller's wait. */
export async function lookUp(host: string, signal: AbortSignal): Promise<readonly string[]> {
  if (isIpAddress(host)) return [host];
  // Deno checks a name only if it is dialled as one. `--allow-net=db1:7411` covers neither the lookup nor the
  // addresses, and `--deny-net=db1:7411` would not stop a dial of an address.
  const { state, partial } = Deno.permissions.querySync({ name: "net" });
  if (state !== "granted" || partial) return [host];
  signal.throwIfAborted();
  const lookup = LOOKUPS.get(host) ?? askResolver(host).finally(() => LOOKUPS.delete(host));
  LOOKUPS.set(host, lookup);
  const addresses = await unlessAborted(lookup, signal);
  if (addresses === undefined) throw signal.reason;
  return addresses;
}

/** Like `connectTcp`, for the requests that a replica sends as a client. */
export async function connectSharingLookup(
  { host, port }: HostAndPort,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  return await connectToAny(await lookUp(host, signal), port, signal);
}

async function askResolver(host: string): Promise<readonly string[]> {
  try {
    // `Deno.listen` takes the system's first address too. By default, `lookup` would put IPv4 first.
    return (await dns.lookup(host, { all: true, verbatim: true })).map(({ address }) => address);
  } catch (cause) {
    throw new Error(`failed to lookup address information: ${(cause as Error).message}`, { cause });
  }
}
