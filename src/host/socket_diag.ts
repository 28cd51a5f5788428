/**
 * Looks up TCP sockets by netlink; see sock_diag(7). One lookup takes a few microseconds, whereas reading
 * `/proc/net/tcp` takes milliseconds.
 * @module
 */
import { attempt } from "../base/attempt.ts";
import { encodeText } from "../base/bytes.ts";
import { ifPermitted } from "../base/permission.ts";
import type { ConnectionEnds } from "../transport/transport_options.ts";
import type { KernelSocket } from "./socket_table.ts";

const AF_INET = 2;
const AF_INET6 = 10;
const AF_NETLINK = 16;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0x80000;
const MSG_DONTWAIT = 0x40;
const NETLINK_SOCK_DIAG = 4;
const SOCK_DIAG_BY_FAMILY = 20;
const NLM_F_REQUEST = 1;
const IPPROTO_TCP = 6;
const LOOPBACK_INTERFACE = 1;
const NO_COOKIE = 0xff;
/** The byte order of every machine that runs Deno. Ports are big-endian all the same. */
const LITTLE_ENDIAN = true;

/** Offsets in a request: `nlmsghdr`, followed by `inet_diag_req_v2`. */
const REQUEST = {
  length: 0,
  type: 4,
  flags: 6,
  family: 16,
  protocol: 17,
  sourcePort: 24,
  targetPort: 26,
  source: 28,
  target: 44,
  interface: 60,
  cookie: 64,
  end: 72,
} as const;
/** Offsets in a reply: `nlmsghdr`, followed by `inet_diag_msg`. */
const REPLY = { type: 4, state: 17, uid: 80, inode: 84, end: 88 } as const;

const LIBC = {
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  send: { parameters: ["i32", "buffer", "usize", "i32"], result: "isize" },
  recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "isize" },
  close: { parameters: ["i32"], result: "i32" },
  inet_pton: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
} as const;

/** Keeps one file descriptor, so that a lookup works while none is free. */
export class SocketDiag implements Disposable {
  readonly #libc = Deno.dlopen("libc.so.6", LIBC);
  readonly #netlink = this.#libc.symbols.socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  readonly #request = new DataView(new ArrayBuffer(REQUEST.end));
  readonly #reply = new DataView(new ArrayBuffer(REPLY.end));

  private constructor() {}

  /** Returns undefined if this process cannot ask. Requires: the system is Linux. */
  static open(): SocketDiag | undefined {
    const diag = ifPermitted({ name: "ffi" }, () => new SocketDiag());
    if (diag === undefined || attempt(() => diag.#findsOwnSocket())) return diag;
    diag[Symbol.dispose]();
    return undefined;
  }

  [Symbol.dispose](): void {
    if (this.#netlink >= 0) this.#libc.symbols.close(this.#netlink);
    this.#libc.close();
  }

  /** Tries a lookup, because a sandbox may forbid netlink, and a kernel may lack the module `tcp_diag`. */
  #findsOwnSocket(): boolean {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    return this.find({ remote: listener.addr, local: listener.addr })?.uid === Deno.uid();
  }

  /** The socket that is bound to `remote`, and connected to `local`. */
  find({ remote, local }: ConnectionEnds): KernelSocket | undefined {
    const { send, recv, inet_pton } = this.#libc.symbols;
    const request = this.#request;
    const bytes = new Uint8Array(request.buffer).fill(0).fill(NO_COOKIE, REQUEST.cookie);
    // An IPv4 address that is mapped into IPv6 needs no special case, because the kernel looks it up as IPv4.
    const family = remote.hostname.includes(":") ? AF_INET6 : AF_INET;
    request.setUint32(REQUEST.length, REQUEST.end, LITTLE_ENDIAN);
    request.setUint16(REQUEST.type, SOCK_DIAG_BY_FAMILY, LITTLE_ENDIAN);
    request.setUint16(REQUEST.flags, NLM_F_REQUEST, LITTLE_ENDIAN);
    request.setUint8(REQUEST.family, family);
    request.setUint8(REQUEST.protocol, IPPROTO_TCP);
    request.setUint16(REQUEST.sourcePort, remote.port);
    request.setUint16(REQUEST.targetPort, local.port);
    // Name the interface, so that the kernel also finds a socket that is bound to it, as by `curl --interface lo`.
    request.setUint32(REQUEST.interface, LOOPBACK_INTERFACE, LITTLE_ENDIAN);
    for (const [{ hostname }, offset] of [[remote, REQUEST.source], [local, REQUEST.target]] as const) {
      if (inet_pton(family, encodeText(`${hostname}\0`), bytes.subarray(offset)) !== 1) return undefined;
    }
    // Do not wait for the reply, because the kernel has queued it when `send` returns.
    send(this.#netlink, bytes, BigInt(REQUEST.end), 0);
    const reply = this.#reply;
    const length = recv(this.#netlink, reply.buffer, BigInt(REPLY.end), MSG_DONTWAIT);
    if (length < REPLY.end || reply.getUint16(REPLY.type, LITTLE_ENDIAN) !== SOCK_DIAG_BY_FAMILY) {
      return undefined;
    }
    return {
      state: reply.getUint8(REPLY.state),
      uid: reply.getUint32(REPLY.uid, LITTLE_ENDIAN),
      inode: reply.getUint32(REPLY.inode, LITTLE_ENDIAN),
    };
  }
}
