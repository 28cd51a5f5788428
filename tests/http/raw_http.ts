/** A client that sends raw bytes, and a test server that echoes requests. @module */
import { assert } from "@std/assert";
import type { Timeouts } from "../../src/http/server/connection.ts";
import { type HttpRequest, type HttpResponse, jsonResponse } from "../../src/http/server/exchange.ts";
import { HttpServer, type HttpServerOptions } from "../../src/http/server/http_server.ts";
import { eventually } from "../../src/testing/eventually.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const WITHIN_MS = 10_000;

/** One response. */
export interface RawAnswer {
  readonly status: number;
  readonly head: string;
  readonly body: string;
}

/** One connection. */
export class RawHttp implements Disposable {
  readonly #conn: Deno.Conn;
  #text = "";
  #isEnded = false;
  #reading: Promise<void> | undefined;

  private constructor(conn: Deno.Conn) {
    this.#conn = conn;
  }

  static async open(port: number, hostname = "127.0.0.1"): Promise<RawHttp> {
    return new RawHttp(await Deno.connect({ hostname, port }));
  }

  /** Connects with TLS, and completes the handshake. `authority` is a certificate in PEM. */
  static async openSecure(port: number, authority: string): Promise<RawHttp> {
    const conn = await Deno.connectTls({ hostname: "127.0.0.1", port, caCerts: [authority] });
    await conn.handshake();
    return new RawHttp(conn);
  }

  async send(data: string | Uint8Array): Promise<void> {
    const bytes = typeof data === "string" ? encoder.encode(data) : data;
    for (let at = 0; at < bytes.length;) at += await this.#conn.write(bytes.subarray(at));
  }

  /**
   * Sends the pieces slowly, with a pause after each, until all are sent or the connection breaks.
   */
  async sendSlowly(pieces: Iterable<string>, pauseMs: number): Promise<void> {
    for (const piece of pieces) {
      const isSent = await this.send(piece).then(() => true, () => false);
      if (!isSent) return;
      await pause(pauseMs);
    }
  }

  /** Closes the sending side; responses can still be read. */
  async end(): Promise<void> {
    await this.#conn.closeWrite();
  }

  /**
   * Reads the next response. `isHead`: it has no body; `pauseMs`: pause before each piece, to read slowly.
   */
  async answer({ isHead = false, pauseMs = 0 } = {}): Promise<RawAnswer> {
    // The text is not searched after each piece. Why: V8 would copy the growing text every time.
    let needed = 0;
    while (true) {
      while (this.#text.length < needed && !this.#isEnded) await this.#read({ pauseMs });
      const end = this.#text.indexOf("\r\n\r\n");
      const head = this.#text.slice(0, Math.max(0, end));
      const length = isHead ? 0 : Number(/\r\nContent-Length: (\d+)/i.exec(head)?.[1] ?? 0);
      const body = this.#text.slice(end + 4, end + 4 + length);
      if (end >= 0 && body.length === length) {
        this.#text = this.#text.slice(end + 4 + length);
        return { status: Number(head.split(" ")[1]), head, body };
      }
      if (this.#isEnded) {
        throw new Error(`the connection ended without an answer after ${JSON.stringify(this.#text)}`);
      }
      if (end >= 0) needed = end + 4 + length;
      else await this.#read({ pauseMs });
    }
  }

  /** Waits until the server closes; returns the rest of its output. */
  async ended(): Promise<string> {
    while (!this.#isEnded) await this.#read();
    return this.#text;
  }

  async #read({ pauseMs = 0 } = {}): Promise<void> {
    if (pauseMs > 0) await pause(pauseMs);
    // The responses of these tests are ASCII.
    const buffer = new Uint8Array(64 * 1024);
    this.#reading = this.#conn.read(buffer).then((count) => {
      if (count === null) this.#isEnded = true;
      else this.#text += decoder.decode(buffer.subarray(0, count));
    }, () => {
      // A reset also ends the connection.
      this.#isEnded = true;
    });
    await this.#reading;
  }

  [Symbol.dispose](): void {
    try {
      this.#conn.close();
    } catch {
      // Already closed.
    }
  }
}

/** Encodes a request such as `GET /healthz`, with `body` as JSON in ASCII. */
export function encodeRequest(request: string, body?: unknown): string {
  const text = JSON.stringify(body) ?? "";
  return `${request} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n` +
    `Content-Length: ${text.length}\r\n\r\n${text}`;
}

/** Sends a request on a new connection. Unlike `fetch`, never repeats it. */
export async function askOnce(
  { host, port }: { readonly host: string; readonly port: number },
  request: string,
  body?: unknown,
): Promise<RawAnswer> {
  using client = await RawHttp.open(port, host);
  await client.send(encodeRequest(request, body));
  return await client.answer();
}

/** Releases requests that wait for their response. */
type Held = { readonly answer: (answer: HttpResponse) => void }[];

/** A test server: its responses have the method, path, query and body length of the request. */
export class EchoServer implements AsyncDisposable {
  readonly server: HttpServer;
  readonly asked: HttpRequest[];
  readonly #held: Held;

  private constructor(server: HttpServer, asked: HttpRequest[], held: Held) {
    this.server = server;
    this.asked = asked;
    this.#held = held;
  }

  static async start(
    options: Partial<Omit<HttpServerOptions, "timeouts">> & {
      readonly timeouts?: Partial<Timeouts>;
      /** Responses wait for `release`. */
      readonly isHolding?: boolean;
    } = {},
  ): Promise<EchoServer> {
    const asked: HttpRequest[] = [];
    const held: Held = [];
    const server = await HttpServer.start({
      place: { host: "127.0.0.1", port: 0 },
      valueBytesMax: 1024,
      answer: (one) => {
        asked.push(one);
        const { method, path, query, body } = one;
        const echo = jsonResponse(200, { method, path, query, bytes: body.length });
        if (options.isHolding !== true) return Promise.resolve(echo);
        return new Promise<HttpResponse>((answer) => held.push({ answer }));
      },
      onError: (cause) => {
        throw cause;
      },
      halt: (cause) => {
        throw cause;
      },
      ...options,
    });
    return new EchoServer(server, asked, held);
  }

  open(hostname?: string): Promise<RawHttp> {
    return RawHttp.open(this.server.port, hostname);
  }

  /** Sends all responses that wait. */
  release(): void {
    for (const { answer } of this.#held.splice(0)) answer(jsonResponse(200, "released"));
  }

  async until(condition: () => boolean, what: string): Promise<void> {
    await eventually(condition, { withinMs: WITHIN_MS, what });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.release();
    await this.server.stop({ drainMs: 0 });
    assert(this.server.connectionCount === 0);
    assert(this.server.heldBytes === 0, `${this.server.heldBytes} bytes are still counted`);
  }
}

/** Sleeps in real time. Why: these tests are about slow clients. */
function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
