/**
 * Checks whether an address is free to listen on. If not, tries to name the process or account that uses it.
 * @module
 */
import { printable } from "../../base/printable.ts";
import { attempt } from "../../base/attempt.ts";
import { openPaths } from "./open_files.ts";
import { listProcesses, type OsProcess } from "./os_process.ts";

const COMMAND_LENGTH_MAX = 80;

/**
 * Explains why this process cannot listen on `host`:`port`, in a phrase such as `is taken by …`. Returns
 * undefined if the address is free.
 */
export function whyTaken(host: string, port: number): string | undefined {
  try {
    Deno.listen({ hostname: host, port }).close();
    return undefined;
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) return `is taken by ${describeOwner(host, port)}`;
    if (error instanceof Deno.errors.AddrNotAvailable) return "is not an address of this machine";
    return `cannot be used (${error instanceof Error ? error.message : String(error)})`;
  }
}

/**
 * Describes the process that uses the address, or returns `another process` if the process is unknown. The
 * process can be identified only on Linux.
 */
function describeOwner(host: string, port: number): string {
  const sockets = new Set(listeningSockets(host, port).map(({ name }) => name));
  const isOwner = ({ pid }: OsProcess): boolean => openPaths(pid).some((path) => sockets.has(path));
  const owner = sockets.size === 0 ? undefined : listProcesses().find(isOwner);
  if (!owner) return "another process";
  const command = printable(owner.command.replaceAll(/\s+/g, " "));
  const isLong = command.length > COMMAND_LENGTH_MAX;
  return `process ${owner.pid} (${isLong ? `${command.slice(0, COMMAND_LENGTH_MAX - 1)}…` : command})`;
}

export interface ListeningSocket {
  /** The name of the socket as `openPaths` returns it, such as `socket:[4711]`. */
  readonly name: string;
  /** The user id of the account that has opened the socket. */
  readonly account: string;
}

/** The sockets that listen on this address or on all addresses. Empty without /proc. */
export function listeningSockets(host: string, port: number): ListeningSocket[] {
  // The tables in /proc/net contain hexadecimal addresses, with the bytes of IPv4 addresses reversed. If
  // `host` is a host name or an IPv6 address, any address matches.
  const hex = (number: string, length: number): string => Number(number).toString(16).padStart(length, "0");
  const bytes = /^\d+(\.\d+){3}$/.test(host) ? host.split(".").reverse() : [];
  const address = bytes.map((byte) => hex(byte, 2)).join("");
  const listening = `^ *\\d+: (?:0+|\\w*${address}):${
    hex(String(port), 4)
  } \\S+ 0A(?: +\\S+){3} +(\\d+) +\\S+ +(\\d+)`;
  const tables = ["/proc/net/tcp", "/proc/net/tcp6"].map((path) =>
    attempt(() => Deno.readTextFileSync(path))
  );
  const rows = tables.join("\n").matchAll(new RegExp(listening, "gim"));
  return [...rows].map(([, account, inode]) => ({ name: `socket:[${inode}]`, account: account! }));
}
