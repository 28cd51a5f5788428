/** Asks Linux which account owns the other end of a TCP connection within this machine. @module */
import { isLoopback } from "../config/cluster.ts";
import type { ConnectionEnds } from "../transport/transport_options.ts";
import { SocketDiag } from "./socket_diag.ts";
import {
  findInTable,
  hasSocketTable,
  sharesIdWithStrangers,
  sharesLoopbackWithWindows,
  TCP_CLOSE_WAIT,
  TCP_ESTABLISHED,
  TCP_LISTEN,
} from "./socket_table.ts";

/** Asks by netlink, or by `/proc/net/tcp` where a sandbox forbids that. */
export class SocketOwners implements Disposable {
  readonly seesWindows = sharesLoopbackWithWindows();
  readonly #diag: SocketDiag | undefined;

  private constructor(diag: SocketDiag | undefined) {
    this.#diag = diag;
  }

  /** Returns undefined if this system cannot tell accounts apart, or does not let this process ask. */
  static open(): SocketOwners | undefined {
    if (Deno.build.os !== "linux" || sharesIdWithStrangers()) return undefined;
    const diag = SocketDiag.open();
    return diag !== undefined || hasSocketTable() ? new SocketOwners(diag) : undefined;
  }

  /** The user id of the socket at the remote end; undefined if no process of this machine holds that socket. */
  ownerOf(ends: ConnectionEnds): number | undefined {
    const byDiag = this.#diag?.find(ends);
    // Ask the table under WSL too, because netlink misses a socket that is bound to WSL's own loopback device.
    const asksTable = this.#diag === undefined || (byDiag === undefined && this.seesWindows);
    const socket = asksTable ? findInTable(ends) : byDiag;
    // Ignore a listener: if the connection is gone, the kernel answers with whoever listens on the remote port.
    if (socket === undefined || socket.state === TCP_LISTEN) return undefined;
    // Ignore a socket that its process has closed. It has no inode, and is soon reported as root's.
    return socket.inode === 0 ? undefined : socket.uid;
  }

  /** Whether a connection comes from the Windows that runs this Linux. */
  isFromWindows({ remote, local }: ConnectionEnds): boolean {
    if (!this.seesWindows || !isLoopback(remote.hostname.replace(/^::ffff:/, ""))) return false;
    if (findInTable({ remote, local }) !== undefined) return false;
    // Require that our end is still open. Otherwise an account of Linux could send a request, and then reset the
    // connection, which removes its socket.
    const state = findInTable({ remote: local, local: remote })?.state;
    return state === TCP_ESTABLISHED || state === TCP_CLOSE_WAIT;
  }

  [Symbol.dispose](): void {
    this.#diag?.[Symbol.dispose]();
  }
}

export function tellsAccountsApart(): boolean {
  using owners = SocketOwners.open();
  return owners !== undefined;
}
