/**
 * The output of one connection, written in pieces, so that the server can tell a slow client from a
 * client that does not read at all.
 * @module
 */
import type { OutputTurns } from "../../transport/connection/output_turns.ts";
import type { ClientSocket } from "./client_socket.ts";

/**
 * Maximum size of one socket write. Why: the server sees the progress of a slow client only when a write
 * completes, so writes must be small.
 */
const PIECE_BYTES = 64 * 1024;

/** Queues bytes and writes them in order. */
export class Output {
  readonly #socket: Pick<ClientSocket, "write">;
  readonly #nowMs: () => number;
  readonly #onSent: () => void;
  readonly #turns: OutputTurns;
  /**
   * Invariant: holds all bytes not yet passed to the socket, in order. In the first array, these bytes start
   * at `#begin`.
   */
  #queue: Uint8Array[] = [];
  #begin = 0;
  #isWriting = false;
  #bytes = 0;
  #sentMs: number;

  /** `onSent` is called after each successful socket write. */
  constructor(
    socket: Pick<ClientSocket, "write">,
    options: { readonly turns: OutputTurns; nowMs(): number; onSent(): void },
  ) {
    this.#turns = options.turns;
    this.#socket = socket;
    this.#nowMs = options.nowMs;
    this.#onSent = options.onSent;
    this.#sentMs = options.nowMs();
  }

  /** Number of bytes that are not sent yet. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Time at which a piece was last sent, or the output was last empty. */
  get sentMs(): number {
    return this.#sentMs;
  }

  /** Queues bytes for sending. Requires: the caller never changes the bytes. */
  write(bytes: Uint8Array): void {
    this.#enqueue(bytes);
    if (!this.#isWriting) this.#pump();
  }

  /** Like `write` for each array, but small ones share a socket write. */
  writeAll(arrays: readonly Uint8Array[]): void {
    for (const bytes of arrays.slice(0, -1)) this.#enqueue(bytes);
    this.write(arrays.at(-1)!);
  }

  #enqueue(bytes: Uint8Array): void {
    if (this.#bytes === 0) this.#sentMs = this.#nowMs();
    this.#bytes += bytes.length;
    this.#queue.push(bytes);
  }

  /** Drops all bytes not yet passed to the socket. */
  clear(): void {
    this.#queue = [];
    this.#begin = this.#bytes = 0;
  }

  #pump(): void {
    const piece = this.#takePiece();
    this.#isWriting = true;
    this.#socket.write(piece, (error) => {
      this.#isWriting = false;
      // The socket reports an error to the connection, which closes.
      if (error) return this.clear();
      // The output was cleared in the meantime.
      if (this.#bytes === 0) return;
      this.#bytes -= piece.length;
      this.#sentMs = this.#nowMs();
      if (this.#bytes > 0) this.#writeNext();
      this.#onSent();
    });
  }

  /** Writes the next piece when the output scheduler selects this connection. */
  #writeNext(): void {
    this.#isWriting = true;
    this.#turns.next(PIECE_BYTES, () => {
      this.#isWriting = false;
      // The output may have been cleared in the meantime.
      if (this.#bytes > 0) this.#pump();
    });
  }

  /** Removes the next piece from the queue. Requires: the queue is not empty. */
  #takePiece(): Uint8Array {
    const first = this.#queue[0]!;
    if (first.length - this.#begin > PIECE_BYTES) {
      const piece = first.slice(this.#begin, this.#begin + PIECE_BYTES);
      this.#begin += PIECE_BYTES;
      return piece;
    }
    if (this.#queue.length === 1) {
      const rest = this.#begin === 0 ? first : first.slice(this.#begin);
      this.#queue = [];
      this.#begin = 0;
      return rest;
    }
    const pieces: Uint8Array[] = [];
    let length = 0;
    let count = 0;
    for (const bytes of this.#queue) {
      const rest = count === 0 ? bytes.subarray(this.#begin) : bytes;
      if (length + rest.length > PIECE_BYTES) break;
      pieces.push(rest);
      length += rest.length;
      count++;
    }
    this.#queue.splice(0, count);
    this.#begin = 0;
    const joined = new Uint8Array(length);
    let at = 0;
    for (const piece of pieces) {
      joined.set(piece, at);
      at += piece.length;
    }
    return joined;
  }
}
