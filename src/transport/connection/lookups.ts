/**
 * Resolves host names for a replica, with at most one lookup of each name at a time.
 *
 * A lookup cannot be cancelled, and holds a thread of the pool that also syncs the disk. If each dial had its own
 * lookup, an unresponsive name server would soon block all threads. Answers are not cached, so the next dial finds
 * a peer's new address.
 * @module
 */
import dns from "node:dns/promises";
import { unlessAborted } from "../../base/abort.ts";
import { isIpAddress } from "../../base/address.ts";
import type { HostAndPort } from "../../config/cluster.ts";
import { connectToAny } from "./tcp_connect.ts";

/**
 * The lookups in progress, by host name. The map is global because the thread pool is shared by the whole process.
 */
const LOOKUPS = new Map<string, Promise<readonly string[]>>();

/**
 * The addresses to dial for a host, the preferred one first. The signal ends this caller's wait, but not the
 * lookup.
 */
export async function lookUp(host: string, signal: AbortSignal): Promise<readonly string[]> {
  if (isIpAddress(host)) return [host];
  // Under restricted network permissions, return the name unresolved, because Deno applies a permission for a name
  // only when that name is dialled. `--allow-net=db1:7411` covers neither the lookup nor the addresses, and
  // `--deny-net=db1:7411` would not stop a dial of an address.
  const { state, partial } = Deno.permissions.querySync({ name: "net" });
  if (state !== "granted" || partial) return [host];
  signal.throwIfAborted();
  const lookup = LOOKUPS.get(host) ?? askResolver(host).finally(() => LOOKUPS.delete(host));
  LOOKUPS.set(host, lookup);
  const addresses = await unlessAborted(lookup, signal);
  if (addresses === undefined) throw signal.reason;
  return addresses;
}

/** Like `connectTcp`, but shares lookups through `lookUp`. For the requests that a replica sends as a client. */
export async function connectSharingLookup(
  { host, port }: HostAndPort,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  return await connectToAny(await lookUp(host, signal), port, signal);
}

async function askResolver(host: string): Promise<readonly string[]> {
  try {
    // Keep the system's order of addresses (`verbatim`), because the peer's `Deno.listen` binds the first of them.
    // By default, `lookup` would put IPv4 first.
    return (await dns.lookup(host, { all: true, verbatim: true })).map(({ address }) => address);
  } catch (cause) {
    throw new Error(`failed to lookup address information: ${(cause as Error).message}`, { cause });
  }
}
