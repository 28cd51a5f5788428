/**
 * On Node, provides the part of the `Deno` namespace that the npm package uses; on Deno, exports the real
 * namespace. The npm bundle imports `Deno` from this file, so that the sources need no separate network and
 * file code for Node.
 * @module
 */
import { mkdirSync, mkdtempSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { readFile, rm, stat } from "node:fs/promises";
import { type AddressInfo, connect as dial, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { Command, execPath } from "./processes_on_node.ts";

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
  if (!(error instanceof Error) || !("code" in error)) return error;
  const type = ERRORS[String(error.code)];
  return type === undefined ? error : new type(error.message, { cause: error });
}

async function translating<T>(result: Promise<T>): Promise<T> {
  try {
    return await result;
  } catch (error) {
    throw translated(error);
  }
}

/** A TCP connection with the methods of `Deno.TcpConn` that the client library uses. */
class TcpConn {
  readonly #socket: Socket;
  /** Received data that has not been read yet. */
  #chunks: Uint8Array[] = [];
  #isEnded = false;
  #error: unknown;
  /** Wakes the pending read. */
  #wake: () => void = () => {};

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on("data", (chunk) => {
      this.#chunks.push(chunk);
      // `read` resumes the socket once all buffered data has been consumed.
      socket.pause();
      this.#wake();
    });
    const end = (): void => {
      this.#isEnded = true;
      this.#wake();
    };
    socket.on("end", end);
    socket.on("close", end);
    socket.on("error", (error) => this.#error = error);
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#chunks.length === 0) {
      if (this.#error !== undefined) throw this.#error;
      if (this.#isEnded) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const chunk = this.#chunks[0]!;
    const count = Math.min(chunk.length, buffer.length);
    buffer.set(chunk.subarray(0, count));
    if (count < chunk.length) this.#chunks[0] = chunk.subarray(count);
    else {
      this.#chunks.shift();
      if (this.#chunks.length === 0) this.#socket.resume();
    }
    return count;
  }

  write(bytes: Uint8Array): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => error ? reject(error) : resolve(bytes.length));
    });
  }

  closeWrite(): Promise<void> {
    return new Promise((resolve) => this.#socket.end(resolve));
  }

  close(): void {
    this.#socket.destroy();
  }

  setNoDelay(): void {
    this.#socket.setNoDelay();
  }

  unref(): void {
    this.#socket.unref();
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
    const socket = dial({ host: hostname, port, allowHalfOpen: true });
    const abort = (): void => void socket.destroy(new Error("aborted"));
    signal?.addEventListener("abort", abort);
    const fail = (error: unknown): void => reject(translated(error));
    socket.once("error", fail);
    socket.once("connect", () => {
      signal?.removeEventListener("abort", abort);
      socket.off("error", fail);
      resolve(new TcpConn(socket));
    });
  });
}

/** Reserves a free port until `close`. Takes no host, because Node would then choose the port only later. */
function listen(): { addr: AddressInfo; close(): void } {
  const server = createServer().listen({ port: 0, exclusive: true });
  return { addr: server.address() as AddressInfo, close: () => void server.close() };
}

/** What `RealCluster` needs in addition to the client library. */
const forClusters = {
  Command,
  execPath,
  listen,
  makeTempDirSync: ({ prefix }: { prefix: string }): string => mkdtempSync(join(tmpdir(), prefix)),
  mkdirSync,
  readTextFileSync: (path: string): string => readFileSync(path, "utf8"),
  remove: rm,
  statSync,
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
  env: { get: (name: string): string | undefined => process.env[name] },
  errors: { NotFound, InvalidData },
  build: { os: process.platform === "win32" ? "windows" : process.platform },
};

/** `Deno`, or the part of it that the package uses. */
const { Deno = onNode } = globalThis as { Deno?: unknown };
export { Deno };
