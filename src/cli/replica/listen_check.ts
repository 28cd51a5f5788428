/** Checks whether a replica can listen on its addresses, and suggests a fix if listening fails. @module */
import { isAddress, splitAddress } from "../../base/address.ts";
import { type HostAndPort, isLoopback, type Listen, type Member, placeText } from "../../config/cluster.ts";
import { findListening } from "../../host/listening.ts";
import { type Arguments, UsageError } from "../text/arguments.ts";
import { FAIL_EXIT, failing, type Finding, fine, warning } from "./finding.ts";

/** An address of a replica. */
export interface ListenAddress {
  readonly id: string;
  readonly name: "address" | "HTTP address";
  readonly place: HostAndPort;
  /** Source of the address, for messages: the cluster file, or an environment variable. */
  readonly source: string;
  /** The host as the user has written it, before a name is resolved to the address in `place`. */
  readonly named: string;
}

/**
 * How long a starting replica waits for its address to exist on this machine. The start then fails, and a service
 * manager may try again.
 */
const WAIT_MS = 60_000;
const POLL_MS = 250;

/** Reads `--listen` and `--listen-http`, or their variables. Throws `UsageError`. */
export function listenIn(flags: Arguments["flags"]): Listen {
  const parse = (flag: string, variable: string): Listen["wire"] => {
    const text = flags.get(flag) ?? (Deno.env.get(variable)?.trim() || undefined);
    if (text === undefined) return undefined;
    if (isAddress(text)) return splitAddress(text);
    if (isAddress(`${text}:1`) && !/^\d+$/.test(text)) return { host: splitAddress(`${text}:1`).host };
    const given = flags.has(flag) ? `--${flag} ${text}` : `${variable}=${text}`;
    throw new UsageError(
      `${given}: not an address; allowed: HOST or HOST:PORT, such as 0.0.0.0 or [::]:7411`,
    );
  };
  return { wire: parse("listen", "QUARTET_LISTEN"), http: parse("listen-http", "QUARTET_LISTEN_HTTP") };
}

/**
 * The addresses to listen on: first the one for peers and clients, then the one for HTTP, if any. `source` names
 * the origin of the configuration, for messages.
 */
export async function listenAddresses(
  member: Member,
  listen: Listen,
  source: string,
): Promise<ListenAddress[]> {
  const { id } = member;
  const { wire, http } = await findListening(member, listen);
  if (listen.http !== undefined && http === undefined) {
    throw new UsageError(`--listen-http needs an http address for ${id} in ${source}`);
  }
  const named = (listen.wire ?? member).host;
  const addresses: ListenAddress[] = [{
    id,
    name: "address",
    place: wire,
    named,
    source: listen.wire ? "--listen" : source,
  }];
  if (http === undefined) return addresses;
  // If HTTP uses the same host as the first address, set `named` to the resolved address, and not to the name that the
  // user has written. Otherwise `loopbackFinding` would warn twice about that name.
  const namedHttp = http.host === wire.host ? http.host : (listen.http ?? member.http!).host;
  return [...addresses, {
    id,
    name: "HTTP address",
    place: http,
    named: namedHttp,
    source: listen.http ? "--listen-http" : source,
  }];
}

/**
 * Calls `find` until this machine has all the addresses, for at most `WAIT_MS`, and returns the last result. A
 * machine that is still booting may not have its addresses yet, or may be unable to resolve names.
 */
export async function awaitAddresses(
  find: () => Promise<ListenAddress[]>,
  warn: (text: string) => void,
): Promise<ListenAddress[]> {
  const endMs = performance.now() + WAIT_MS;
  for (let isFirst = true;; isFirst = false) {
    const addresses = await find();
    const [missing] = addresses.flatMap((address) => missingFinding(address) ?? []);
    if (missing === undefined || performance.now() >= endMs) {
      for (const { text, mend } of addresses.flatMap((each) => loopbackFinding(each) ?? [])) {
        warn(`${text}; ${mend}`);
      }
      return addresses;
    }
    if (isFirst) warn(`${missing.text}; waiting up to ${WAIT_MS / 1000} s for it; otherwise ${missing.mend}`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * A failure if the host is not an address of this machine, or is a name that does not resolve; otherwise
 * undefined.
 */
export function missingFinding(address: ListenAddress): Finding | undefined {
  try {
    tryListen({ host: address.place.host, port: 0 });
    return undefined;
  } catch (cause) {
    return listenFailure(cause, address);
  }
}

/**
 * A warning if a host name resolves to a loopback address, which other machines cannot reach. This is common,
 * because Debian and Ubuntu map the machine's own name to 127.0.1.1.
 */
function loopbackFinding(address: ListenAddress): Finding | undefined {
  const { named, place: { host } } = address;
  if (isLoopback(named) || !isLoopback(host)) return undefined;
  const text = `on this machine ${named} is the loopback address ${host}, so no other machine can connect`;
  return warning(topicOf(address), text, `add ${flagOf(address)} 0.0.0.0, or correct /etc/hosts`);
}

/**
 * Whether an error means that a host name does not resolve. Matches the message, because Deno has no class for
 * it.
 */
function isUnresolved(cause: unknown): boolean {
  return cause instanceof Error && /failed to lookup address|No such host/.test(cause.message);
}

function flagOf({ name }: ListenAddress): string {
  return name === "address" ? "--listen" : "--listen-http";
}

/** Opens a listener and closes it again. Throws the same errors as `Deno.listen`. */
export function tryListen({ host, port }: HostAndPort): void {
  Deno.listen({ hostname: host, port }).close();
}

/** Explains an error of `Deno.listen` and suggests a fix; undefined for errors without a known fix. */
export function listenFailure(cause: unknown, address: ListenAddress): Finding | undefined {
  const { id, name, place } = address;
  const topic = topicOf(address);
  const subject = `the ${name} ${placeText(place)} of ${id}`;
  if (cause instanceof Deno.errors.AddrInUse) {
    const mend = `stop the program that listens there (ss -ltnp shows it), or ${changeAdvice(address)}`;
    return failing(topic, `${subject} is already in use`, mend, FAIL_EXIT.passes);
  }
  if (cause instanceof Deno.errors.AddrNotAvailable) {
    const mend = `start ${id} on its own machine, or ${
      changeAdvice(address)
    }; behind NAT or in a container, add ${flagOf(address)} 0.0.0.0`;
    return failing(topic, `${subject} is not an address of this machine`, mend, FAIL_EXIT.passes);
  }
  if (isUnresolved(cause)) {
    const mend = `make the name resolve, or add ${flagOf(address)} 0.0.0.0`;
    return failing(topic, `${subject} does not resolve`, mend, FAIL_EXIT.passes);
  }
  return undefined;
}

/** Checks whether the replica could listen on an address. */
export function checkListen(address: ListenAddress): Finding {
  const text = placeText(address.place);
  const topic = topicOf(address);
  try {
    tryListen(address.place);
    return loopbackFinding(address) ?? fine(topic, `${text} is free`);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    return listenFailure(cause, address) ??
      failing(topic, `cannot listen on ${text}: ${reason}`, changeAdvice(address), FAIL_EXIT.change);
  }
}

function topicOf({ name }: ListenAddress): "port" | "http" {
  return name === "address" ? "port" : "http";
}

function changeAdvice({ id, name, source }: ListenAddress): string {
  return `give ${id} another ${name} in ${source}`;
}
