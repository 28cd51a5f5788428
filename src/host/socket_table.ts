/** Reads the TCP sockets of this machine from `/proc/net`; see proc_net(5). `RealCluster` runs this on Node too. @module */
import { attempt } from "../base/attempt.ts";
import { ifReadable, ownUid } from "../config/file/state_directory.ts";
import type { ConnectionEnds } from "../transport/transport_options.ts";

export const TCP_ESTABLISHED = 1;
export const TCP_CLOSE_WAIT = 8;
export const TCP_LISTEN = 10;

/** How the tables begin an IPv4 address that is mapped into IPv6. */
const MAPPED = "0000000000000000FFFF0000";

export interface KernelSocket {
  readonly state: number;
  readonly uid: number;
  /** 0 once its process has closed the socket. */
  readonly inode: number;
}

/** The socket that is bound to `remote`, and connected to `local`. */
export function findInTable({ remote, local }: ConnectionEnds): KernelSocket | undefined {
  const ends = `${patternOf(remote)} ${patternOf(local)}`;
  // Read again after a miss, because the kernel may skip a row if other sockets close during the read.
  return findRow(ends) ?? findRow(ends);
}

/** Whether the tables name the account of a socket. They may be hidden, or empty as under WSL 1. */
export function hasSocketTable(): boolean {
  if (Deno.build.os !== "linux" || sharesIdWithStrangers()) return false;
  const listener = attempt(() => Deno.listen({ hostname: "127.0.0.1", port: 0 }));
  if (listener === undefined) return false;
  const socket = findRow(`\\w+:${hexOf(listener.addr.port, 4)} 0+:0000`);
  listener.close();
  return socket !== undefined && socket.inode !== 0 && socket.uid === ownUid();
}

/** Whether this process has the user id that its user namespace also reports for all accounts that it does not map. */
export function sharesIdWithStrangers(): boolean {
  if (ownUid() !== Number(textOf("/proc/sys/kernel/overflowuid") ?? "65534")) return false;
  const map = textOf("/proc/self/uid_map");
  return map !== undefined && !/^\s*0\s+0\s+4294967295\s*$/.test(map);
}

/** Whether this is WSL with mirrored networking, where a program of Windows connects without a socket in Linux. */
export function sharesLoopbackWithWindows(): boolean {
  return /^\s*loopback0:/m.test(textOf("/proc/net/dev") ?? "");
}

/** `ends` is a pattern for the two addresses of a row. */
function findRow(ends: string): KernelSocket | undefined {
  const row = new RegExp(`: ${ends} (\\w\\w)(?: +\\S+){3} +(\\d+) +\\S+ +(\\d+)`);
  for (const path of ["/proc/net/tcp", "/proc/net/tcp6"]) {
    const [, state, uid, inode] = row.exec(textOf(path) ?? "") ?? [];
    if (state !== undefined) return { state: parseInt(state, 16), uid: Number(uid), inode: Number(inode) };
  }
  return undefined;
}

/** An address as the tables show it: in hex, with each group of four bytes reversed. */
function patternOf({ hostname, port }: ConnectionEnds["local"]): string {
  const [, ipv4] = /^(?:::ffff:)?([\d.]+)$/i.exec(hostname) ?? [];
  const digits = ipv4?.split(".").map((byte) => hexOf(Number(byte), 2)).join("") ?? digitsOfIpv6(hostname);
  const reversed = digits.replaceAll(/(..)(..)(..)(..)/g, "$4$3$2$1");
  return `${ipv4 === undefined ? "" : `(?:${MAPPED})?`}${reversed}:${hexOf(port, 4)}`;
}

function digitsOfIpv6(hostname: string): string {
  const [head = "", tail = ""] = hostname.split("::").map((part) =>
    part.split(":").map((group) => hexOf(parseInt(group || "0", 16), 4)).join("")
  );
  return head.padEnd(32 - tail.length, "0") + tail;
}

function hexOf(number: number, length: number): string {
  return number.toString(16).toUpperCase().padStart(length, "0");
}

function textOf(path: string): string | undefined {
  return ifReadable(path, () => Deno.readTextFileSync(path));
}
