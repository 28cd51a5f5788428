/** Opens a TCP connection, for replicas and clients. @module */
import { clearTimeout, setTimeout } from "../../base/real_time.ts";
import { isIpAddress } from "../../base/address.ts";
import type { HostAndPort } from "../../config/cluster.ts";

/** After this time without an answer, the other addresses of a name are tried too (RFC 8305). */
const HEAD_START_MS = 250;

/** Connects to whichever address of the host answers first. `Deno.connect` alone tries only one. */
export function connectTcp(place: HostAndPort, signal: AbortSignal): Promise<Deno.TcpConn> {
  if (isIpAddress(place.host)) return connectOnce(place, signal);
  const findOthers = (): Promise<string[]> =>
    addressesOf(place.host).then((all) => all.length > 1 ? all : []);
  return connectWithHeadStart(place, findOthers, signal);
}

/** Connects to whichever of these addresses answers first. Requires: there is at least one address. */
export function connectToAny(
  [first, ...others]: readonly string[],
  port: number,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  const place = { host: first!, port };
  if (others.length === 0) return connectTcp(place, signal);
  return connectWithHeadStart(place, () => Promise.resolve(others), signal);
}

async function connectWithHeadStart(
  place: HostAndPort,
  findOthers: () => Promise<readonly string[]>,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  const race = new AbortController();
  const end = (): void => race.abort(signal.reason);
  signal.throwIfAborted();
  signal.addEventListener("abort", end);
  const attempt = (host: string): Promise<Deno.TcpConn> =>
    connectOnce({ host, port: place.port }, race.signal, end);
  const first = attempt(place.host);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const others = new Promise((resolve) => {
    timer = setTimeout(resolve, HEAD_START_MS);
    first.catch(resolve);
  }).then(async () => {
    const hosts = race.signal.aborted ? [] : await findOthers();
    return await Promise.any(hosts.map(attempt));
  });
  try {
    return await Promise.any([first, others]).catch(() => first);
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", end);
  }
}

/** The IP addresses of a name; none if it does not resolve. */
export async function addressesOf(host: string): Promise<string[]> {
  const { lookup } = await import("node:dns/promises");
  return (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => address);
}

async function connectOnce(
  { host, port }: HostAndPort,
  signal: AbortSignal,
  onOpen?: () => void,
): Promise<Deno.TcpConn> {
  signal.throwIfAborted();
  // Give `Deno.connect` a signal that cancels the attempt but never throws. If an ordinary signal aborts just as
  // the connection opens, `Deno.connect` calls `throwIfAborted` and leaks the socket.
  const own = new AbortController();
  own.signal.throwIfAborted = () => {};
  const cancel = (): void => own.abort();
  signal.addEventListener("abort", cancel);
  let socket: Deno.TcpConn | undefined;
  try {
    socket = await Deno.connect({ hostname: host, port, signal: own.signal });
    signal.throwIfAborted();
    socket.setNoDelay();
  } catch (cause) {
    socket?.close();
    throw signal.aborted ? signal.reason : cause;
  } finally {
    signal.removeEventListener("abort", cancel);
  }
  onOpen?.();
  return socket;
}
