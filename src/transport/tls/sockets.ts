/** TLS on the sockets of the wire protocol. @module */
import type { SecureContext } from "node:tls";
import type { Socket } from "../connection/line_channel.ts";
import type { Verified } from "./chain.ts";
import { HANDSHAKE_BYTE, type Side, TlsStream } from "./stream.ts";

const READ_BYTES = 32 * 1024;

/** An encrypted socket. It reads from the underlying socket only while a `read` or the handshake waits for data. */
export class SecureSocket implements Socket {
  /** Rejects if the handshake fails. */
  readonly secured: Promise<void>;
  readonly #socket: Socket;
  readonly #stream: TlsStream;
  readonly #buffer = new Uint8Array(READ_BYTES);
  readonly #received: Uint8Array[] = [];
  #end: { readonly error: unknown } | undefined;
  #isSecure = false;
  #isReading = false;
  #wake: (() => void) | undefined;

  /** `first` holds the bytes of the handshake that the caller has already read from `socket`. */
  constructor(socket: Socket, side: Side, first?: Uint8Array) {
    this.#socket = socket;
    this.#stream = new TlsStream(side, {
      async send(bytes): Promise<void> {
        for (let at = 0; at < bytes.length;) at += await socket.write(bytes.subarray(at));
      },
      onData: (bytes) => this.#change(() => this.#received.push(bytes)),
      onEnd: (error) => this.#change(() => this.#end = { error }),
      onSecure: () => this.#change(() => this.#isSecure = true),
    });
    if (first !== undefined) this.#stream.feed(first);
    this.secured = this.#shakeHands();
  }

  /** For a client, set once `secured` has resolved. */
  get verified(): Verified | undefined {
    return this.#stream.verified;
  }

  /** Requires: `secured` has resolved. */
  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#received.length === 0 && this.#end === undefined) await this.#more();
    let count = 0;
    while (this.#received.length > 0 && count < buffer.length) {
      const piece = this.#received.shift()!;
      const room = buffer.length - count;
      if (piece.length > room) this.#received.unshift(piece.subarray(room));
      buffer.set(piece.length > room ? piece.subarray(0, room) : piece, count);
      count += Math.min(room, piece.length);
    }
    if (count === 0 && this.#end!.error !== undefined) throw this.#end!.error;
    return count === 0 ? null : count;
  }

  async write(bytes: Uint8Array): Promise<number> {
    await this.#stream.write(bytes);
    return bytes.length;
  }

  closeWrite(): Promise<void> {
    return this.#socket.closeWrite();
  }

  close(): void {
    this.#stream.destroy();
    this.#socket.close();
  }

  async #shakeHands(): Promise<void> {
    while (!this.#isSecure) {
      if (this.#end !== undefined) {
        throw this.#end.error ?? new Error("the connection ended during the TLS handshake");
      }
      await this.#more();
    }
  }

  #change(apply: () => void): void {
    const wake = this.#wake;
    apply();
    this.#wake = undefined;
    wake?.();
  }

  /**
   * Reads from the socket, and resolves when data has been decrypted, the handshake is done, or the input has
   * ended.
   */
  #more(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#read();
    });
  }

  #read(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    this.#socket.read(this.#buffer).then((count) => {
      this.#isReading = count === null;
      this.#stream.feed(count === null ? null : this.#buffer.slice(0, count));
      if (this.#wake !== undefined) this.#read();
    }).catch((error) => this.#change(() => this.#end ??= { error }));
  }
}

/** An accepted socket that becomes encrypted if the first bytes of the other side begin a handshake. */
export class AcceptedSocket implements Socket {
  readonly remoteAddr: Socket["remoteAddr"];
  #socket: Socket;
  #context: SecureContext | undefined;
  #isSecure = false;
  readonly #onSecure: () => void;

  constructor(socket: Socket, context: SecureContext, onSecure: () => void) {
    this.remoteAddr = socket.remoteAddr;
    this.#socket = socket;
    this.#context = context;
    this.#onSecure = onSecure;
  }

  get isSecure(): boolean {
    return this.#isSecure;
  }

  read(buffer: Uint8Array): Promise<number | null> {
    return this.#context === undefined ? this.#socket.read(buffer) : this.#readFirst(buffer, this.#context);
  }

  write(bytes: Uint8Array): Promise<number> {
    return this.#socket.write(bytes);
  }

  closeWrite(): Promise<void> {
    return this.#socket.closeWrite();
  }

  close(): void {
    this.#context = undefined;
    this.#socket.close();
  }

  async #readFirst(buffer: Uint8Array, context: SecureContext): Promise<number | null> {
    const count = await this.#socket.read(buffer);
    const isClosed = this.#context === undefined;
    this.#context = undefined;
    if (count === null || isClosed || buffer[0] !== HANDSHAKE_BYTE) return count;
    const secure = new SecureSocket(this.#socket, { context }, buffer.slice(0, count));
    this.#socket = secure;
    await secure.secured;
    this.#isSecure = true;
    this.#onSecure();
    return await secure.read(buffer);
  }
}
