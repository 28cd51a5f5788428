/**
 * TCP connections that carry ASCII text and use epoll directly instead of Deno's sockets.
 *
 * Why: the load generator must use little CPU time, and Deno's sockets use several times as much as epoll. If
 * more than 128 Deno sockets are busy in one process, some starve, which would look like server latency.
 * @module
 */

const AF_INET = 2;
const SOCK_STREAM = 1;
const IPPROTO_TCP = 6;
const TCP_NODELAY = 1;
const MSG_DONTWAIT = 0x40;
const MSG_NOSIGNAL = 0x4000;
const EPOLL_CTL_ADD = 1;
/** The epoll event that reports that the server has closed the connection. */
const EPOLLRDHUP = 0x2000;
/**
 * EPOLLIN, EPOLLOUT and EPOLLET: one event when new data arrives, and one when the socket becomes writable
 * again.
 */
const EVENTS = 0x80000005 + EPOLLRDHUP;

/**
 * The number of integers in `struct epoll_event`: flags, padding except on x64, the file descriptor, and an
 * unused integer.
 */
const EVENT_LENGTH = Deno.build.arch === "x86_64" ? 3 : 4;
const EVENT_COUNT_MAX = 512;

const libc = Deno.dlopen(
  "libc.so.6",
  {
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    connect: { parameters: ["i32", "buffer", "u32"], result: "i32" },
    setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
    epoll_create1: { parameters: ["i32"], result: "i32" },
    epoll_ctl: { parameters: ["i32", "i32", "i32", "buffer"], result: "i32" },
    epoll_wait: { parameters: ["i32", "buffer", "i32", "i32"], result: "i32" },
    send: { parameters: ["i32", "buffer", "usize", "i32"], result: "i32" },
    recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "i32" },
    close: { parameters: ["i32"], result: "i32" },
  } as const,
).symbols;

const epoll = libc.epoll_create1(0);
const events = new Int32Array(EVENT_LENGTH * EVENT_COUNT_MAX);
const buffer = new Uint8Array(64 * 1024);
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Connects to an IPv4 address, and returns the file descriptor. Throws if the connection fails. */
export function connect(host: string, port: number): number {
  const socket = libc.socket(AF_INET, SOCK_STREAM, 0);
  if (socket < 0) throw new Error(`cannot create a socket; is ulimit -n large enough?`);
  const address = new Uint8Array(16);
  address.set([AF_INET, 0, port >> 8, port & 0xff, ...host.split(".").map(Number)]);
  if (libc.connect(socket, address, address.length) !== 0) {
    throw new Error(`cannot connect to ${host}:${port}`);
  }
  libc.setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, new Int32Array([1]), 4);
  const event = new Int32Array(EVENT_LENGTH);
  event[0] = EVENTS;
  event[EVENT_LENGTH - 2] = socket;
  libc.epoll_ctl(epoll, EPOLL_CTL_ADD, socket, event);
  return socket;
}

/** Sends as much of the text as possible without waiting, and returns the rest. */
export function send(socket: number, text: string): string {
  while (text !== "") {
    const { written } = encoder.encodeInto(text, buffer);
    const sentBytes = libc.send(socket, buffer, BigInt(written), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sentBytes <= 0) break;
    text = text.slice(sentBytes);
  }
  return text;
}

/** Returns all text that has arrived. */
export function receive(socket: number): string {
  const count = libc.recv(socket, buffer, BigInt(buffer.length), MSG_DONTWAIT);
  const text = decoder.decode(buffer.subarray(0, Math.max(0, count)));
  return count === buffer.length ? text + receive(socket) : text;
}

/**
 * Waits at most `timeoutMs` for connections that have new data or have become writable. Throws if a server
 * has closed a connection.
 * Requires: the caller reads all data of these connections, because each event is reported only once.
 */
export function ready(timeoutMs: number): number[] {
  const ready: number[] = [];
  const end = EVENT_LENGTH * libc.epoll_wait(epoll, events, EVENT_COUNT_MAX, timeoutMs);
  for (let event = 0; event < end; event += EVENT_LENGTH) {
    if ((events[event]! & EPOLLRDHUP) !== 0) throw new Error("a server has closed a connection");
    ready.push(events[event + EVENT_LENGTH - 2]!);
  }
  return ready;
}

/** Closes a connection. */
export const close = libc.close;
