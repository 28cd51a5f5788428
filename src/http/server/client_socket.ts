/** The socket of an HTTP client, which is encrypted if its first bytes begin a TLS handshake. @module */
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import { HANDSHAKE_BYTE, TlsStream } from "../../transport/tls/stream.ts";

export interface SocketListener {
  onData(piece: Uint8Array): void;
  onEnd(): void;
  onClose(): void;
}

export class ClientSocket {
  readonly host: string;
  readonly #socket: Socket;
  readonly #listener: SocketListener;
  #context: SecureContext | undefined;
  #tls: TlsStream | undefined;

  /** Without `context` the socket stays plain. */
  constructor(socket: Socket, context: SecureContext | undefined, listener: SocketListener) {
    this.host = socket.remoteAddress ?? "";
    this.#socket = socket;
    this.#context = context;
    this.#listener = listener;
    socket.on("data", (piece: Uint8Array) => this.#onData(piece));
    socket.on("end", () => this.#tls === undefined ? listener.onEnd() : this.#tls.feed(null));
    // A socket error ends only this connection.
    socket.on("error", listener.onClose).on("close", listener.onClose);
  }

  get isSecure(): boolean {
    return this.#tls !== undefined;
  }

  write(bytes: Uint8Array, done: (error?: unknown) => void): void {
    if (this.#tls === undefined) this.#socket.write(bytes, done);
    else this.#tls.write(bytes).then(() => done(), done);
  }

  /** Ends the output. Requires: all writes have ended. */
  end(): void {
    if (this.#tls === undefined) this.#socket.end();
    else this.#tls.end(() => this.#socket.end());
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  destroy(): void {
    this.#socket.destroy();
    this.#tls?.destroy();
  }

  #onData(piece: Uint8Array): void {
    const context = this.#context;
    this.#context = undefined;
    if (context !== undefined && piece[0] === HANDSHAKE_BYTE) {
      this.#tls = new TlsStream(
        { context },
        {
          send: (bytes) =>
            new Promise((resolve, reject) =>
              this.#socket.write(bytes, (error) => error ? reject(error) : resolve())
            ),
          onData: this.#listener.onData,
          onEnd: (error) => error === undefined ? this.#listener.onEnd() : this.#listener.onClose(),
          onSecure(): void {},
        },
      );
    }
    if (this.#tls === undefined) this.#listener.onData(piece);
    else this.#tls.feed(piece);
  }
}
