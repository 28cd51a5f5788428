/**
 * On Node, provides the part of the `Deno` namespace that the npm package uses; on Deno, exports the real
 * namespace. The npm bundle imports `Deno` from this file, so that the sources need no separate network and
 * file code for Node.
 * @module
 */
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { readFile, rm, stat } from "node:fs/promises";
import { type AddressInfo, connect as dial, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

class NotFound extends Error {
  override readonly name: string = "NotFound";
}

class InvalidData extends Error {
  override readonly name: string = "InvalidData";
}

class ConnectionRefused extends Error {
  override readonly name: string = "ConnectionRefused";
}

/** Maps Node error codes to Deno error classes. */
const ERRORS: Readonly<Record<string, typeof NotFound>> = {
  ENOENT: NotFound,
  ECONNREFUSED: ConnectionRefused,
};

function translated(error: unknown): unknown {
  // Under jest, the errors of Node are no instances of the global `Error`.
  const { code, message } = Object(error);
  const type = ERRORS[String(code)];
  return type === undefined ? error : new type(message, { cause: error });
}

async function translating<T>(result: Promise<T>): Promise<T> {
  try {
    return await result;
  } catch (error) {
    throw translated(error);
  }
}

const READ_BYTES = 128 * 1024;

/** A TCP connection with the methods of `Deno.TcpConn` that the client library uses. It bypasses Node's streams. */
class TcpConn {
  readonly socket: Socket;
  /** Received data that no read has taken yet. The socket is paused while there is any. */
  #rest: Uint8Array[] = [];
  #isEnded = false;
  #error: unknown;
  /** The pending read. */
  #read: { readonly buffer: Uint8Array; resolve(count: number | Promise<number | null>): void } | undefined;

  constructor(host: string, port: number) {
    const onread = {
      buffer: new Uint8Array(READ_BYTES),
      callback: (count: number, bytes: Uint8Array): boolean => this.#onBytes(bytes.subarray(0, count)),
    };
    this.socket = dial({ host, port, allowHalfOpen: true, onread });
    const end = (): void => {
      const read = this.#read;
      this.#isEnded = true;
      this.#read = undefined;
      read?.resolve(this.read(read.buffer));
    };
    this.socket.on("end", end).on("close", end).on("error", (error) => this.#error = error);
  }

  /** Returns whether the socket may go on reading. */
  #onBytes(bytes: Uint8Array): boolean {
    const read = this.#read;
    const count = Math.min(bytes.length, read?.buffer.length ?? 0);
    this.#read = undefined;
    read?.buffer.set(count === bytes.length ? bytes : bytes.subarray(0, count));
    read?.resolve(count);
    if (count < bytes.length) this.#rest.push(bytes.slice(count));
    return this.#rest.length === 0;
  }

  read(buffer: Uint8Array): Promise<number | null> {
    const chunk = this.#rest.shift();
    if (chunk === undefined) {
      if (this.#error !== undefined) return Promise.reject(this.#error);
      return this.#isEnded
        ? Promise.resolve(null)
        : new Promise((resolve) => this.#read = { buffer, resolve });
    }
    const count = Math.min(chunk.length, buffer.length);
    buffer.set(chunk.subarray(0, count));
    if (count < chunk.length) this.#rest.unshift(chunk.subarray(count));
    else if (this.#rest.length === 0) this.socket.resume();
    return Promise.resolve(count);
  }

  write(bytes: Uint8Array): Promise<number> {
    const { socket } = this;
    const isOpen = socket.writable;
    if (isOpen) socket.write(bytes);
    // Usually the system has taken all bytes by now.
    if (isOpen && socket.writableLength === 0 && socket.writable) return Promise.resolve(bytes.length);
    return new Promise((resolve, reject) => {
      socket.write(new Uint8Array(), (error) => error ? reject(error) : resolve(bytes.length));
    });
  }

  closeWrite(): Promise<void> {
    return new Promise((resolve) => this.socket.end(resolve));
  }

  close(): void {
    this.socket.destroy();
  }

  setNoDelay(): void {
    this.socket.setNoDelay();
  }
}

function connect(
  { hostname, port, signal }: {
    readonly hostname: string;
    readonly port: number;
    readonly signal?: AbortSignal;
  },
): Promise<TcpConn> {
  return new Promise((resolve, reject) => {
    const connection = new TcpConn(hostname, port);
    const { socket } = connection;
    const abort = (): void => void socket.destroy(new Error("aborted"));
    signal?.addEventListener("abort", abort);
    const fail = (error: unknown): void => reject(translated(error));
    socket.once("error", fail);
    socket.once("connect", () => {
      signal?.removeEventListener("abort", abort);
      socket.off("error", fail);
      resolve(connection);
    });
  });
}

/** Reserves a free port until `close`. Takes no host, because Node would then choose the port only later. */
function listen(): { addr: AddressInfo; close(): void } {
  const server = createServer().listen({ port: 0, exclusive: true });
  return { addr: server.address() as AddressInfo, close: () => void server.close() };
}

/** What `RealCluster` needs in addition to the client library, except for what `processes_on_node.ts` adds. */
const forClusters = {
  listen,
  makeTempDirSync: ({ prefix }: { prefix: string }): string => mkdtempSync(join(tmpdir(), prefix)),
  mkdirSync,
  remove: rm,
  writeTextFileSync(path: string, text: string, { append, create, mode }: Deno.WriteFileOptions = {}): void {
    // Throws if the file is missing.
    if (create === false) statSync(path);
    writeFileSync(path, text, { flag: append ? "a" : "w", mode });
  },
};

const onNode = {
  ...forClusters,
  connect,
  readFile: (path: string): Promise<Uint8Array> => translating(readFile(path)),
  stat: async (path: string): Promise<{ isFile: boolean; size: number; mode: number }> => {
    const found = await translating(stat(path));
    return { isFile: found.isFile(), size: found.size, mode: found.mode };
  },
  readTextFileSync: (path: string): string => readFileSync(path, "utf8"),
  realPathSync: realpathSync.native,
  lstatSync,
  statSync,
  uid: (): number | null => process.getuid?.() ?? null,
  permissions: { querySync: (): { state: string } => ({ state: "granted" }) },
  env: { get: (name: string): string | undefined => process.env[name] },
  errors: { NotFound, InvalidData },
  build: { os: process.platform === "win32" ? "windows" : process.platform },
};

/** `Deno`, or the part of it that the package uses. */
const { Deno = onNode } = globalThis as { Deno?: unknown };
export { Deno };
