/**
 * A raw connection from an attacker to a replica's wire protocol port or HTTP port. A network error closes
 * the connection without throwing.
 * @module
 */
import { connect } from "node:net";
import type { HostAndPort } from "../../src/config/cluster.ts";
import type { Socket } from "../../src/transport/connection/line_channel.ts";
import { parseCertificate } from "../../src/transport/tls/certificate.ts";
import { SecureSocket } from "../../src/transport/tls/sockets.ts";
import { type Budget, sleep } from "./budget.ts";

const CONNECT_TIMEOUT_MS = 5000;
/** The lifetime of a connection is limited. Why: if the replica stops reading, a write never ends. */
const LASTS_MS_MAX = 30_000;
const PIECE_BYTES = 64 * 1024;

/**
 * Opens a connection and ends it with a TCP reset, as some health checks do. The kernel completes the handshake, so
 * in a burst some resets arrive before the replica accepts. This uses `node:net`, because `Deno.TcpConn` has no reset.
 */
export async function openAndReset({ host, port }: HostAndPort, budget: Budget): Promise<void> {
  budget.openCount++;
  const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS });
  socket.on("connect", () => {
    budget.spent.opened++;
    socket.resetAndDestroy();
  });
  socket.on("timeout", () => socket.destroy(new Error("the replica did not answer")));
  socket.on("error", () => budget.spent.unopened++);
  await new Promise((resolve) => socket.on("close", resolve));
  budget.openCount--;
}

/** A connection that sends arbitrary bytes. The caller decides whether to read the responses. */
export class HostileConnection {
  /** Whether either side has closed the connection, or the connection has failed. */
  isLost = false;
  /** The last text passed to `send`. The report of a wrong response quotes the beginning of this text. */
  lastSent = "";
  #socket: Socket;
  readonly #budget: Budget;
  readonly #timer = setTimeout(() => this.#close(), LASTS_MS_MAX);
  #reading: Promise<void> | undefined;

  private constructor(socket: Deno.TcpConn, budget: Budget) {
    this.#socket = socket;
    this.#budget = budget;
    budget.spent.opened++;
    budget.openCount++;
  }

  /**
   * Opens a connection, or resolves to undefined if the replica does not accept the connection. A refused
   * connection is not a violation here, because the well-behaved clients check whether the replica is
   * available.
   */
  static async open({ host, port }: HostAndPort, budget: Budget): Promise<HostileConnection | undefined> {
    try {
      const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
      return new HostileConnection(await Deno.connect({ hostname: host, port, signal }), budget);
    } catch {
      budget.spent.unopened++;
      return undefined;
    }
  }

  /** Makes the TLS handshake. */
  async secure(authority: string): Promise<void> {
    const secure = this.#socket = new SecureSocket(this.#socket, {
      authorities: [parseCertificate(authority)!],
      pinned: [],
      host: "",
    });
    await secure.secured.catch(() => this.isLost = true);
  }

  /** Sends the content, subject to the attackers' shared rate limit. */
  async send(content: string | Uint8Array): Promise<void> {
    const bytes = typeof content === "string" ? new TextEncoder().encode(content) : content;
    if (typeof content === "string") this.lastSent = content;
    for (let at = 0; at < bytes.length && !this.isLost;) {
      const piece = bytes.subarray(at, at + PIECE_BYTES);
      await this.#budget.spend(piece.length);
      await this.#socket.write(piece).then((count) => at += count, () => this.isLost = true);
    }
  }

  /** The first line from the replica; undefined if the connection ends first. */
  async readLine(): Promise<string | undefined> {
    let first: string | undefined;
    await this.readLines((line) => {
      first ??= line;
      return false;
    });
    return first;
  }

  /** Reads until the connection ends, or `onLine` returns false. */
  readLines(onLine: (line: string) => unknown): Promise<void> {
    return this.#reading = this.#readLines(onLine);
  }

  /**
   * Closes the connection. If `isOrderly`, the replica first has up to 2 s to finish its answers. Otherwise,
   * unread answers cause a connection reset.
   */
  async end(isOrderly: boolean): Promise<void> {
    if (isOrderly && !this.isLost) {
      await this.#socket.closeWrite().catch(() => this.isLost = true);
      await Promise.race([this.#reading ?? this.readLines(() => true), sleep(2000)]);
    }
    this.#close();
    this.#budget.openCount--;
    clearTimeout(this.#timer);
  }

  async #readLines(onLine: (line: string) => unknown): Promise<void> {
    const buffer = new Uint8Array(PIECE_BYTES);
    const decoder = new TextDecoder();
    let rest = "";
    for (;;) {
      const count = await this.#socket.read(buffer).catch(() => null);
      if (count === null) break;
      const lines = (rest + decoder.decode(buffer.subarray(0, count), { stream: true })).split("\n");
      rest = lines.pop()!;
      for (const line of lines) if (onLine(line) === false) return this.#reading = undefined;
    }
    this.isLost = true;
  }

  #close(): void {
    this.isLost = true;
    try {
      this.#socket.close();
    } catch {
      // The connection was already closed.
    }
  }
}
