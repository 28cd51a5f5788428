/** Decodes a chunked body (RFC 9112, 7.1) as its bytes arrive. The decoder does no I/O. @module */

/** The state of a body after the bytes decoded so far. */
export type ChunkedState = "open" | "ended" | "invalid" | "too_large";

/** Limits for the length of a line, and for the number of trailer lines after the last chunk. */
const LINE_BYTES_MAX = 1024;
const TRAILER_LINES_MAX = 16;
/**
 * Limit on the total bytes of chunk extensions and leading zeros in chunk sizes. These bytes are ignored, but
 * without a limit a client could send megabytes of them with a small body.
 */
const EXTENSION_BYTES_MAX = 16 * 1024;
const TAB = 9;
const CR = 13;
const LF = 10;

/** Decodes one chunked body. */
export class ChunkedBody {
  readonly #bytesMax: number;
  /**
   * The decoded bytes, in one array that usually grows by doubling. Why: in a list of pieces, a piece of one
   * byte would take about 100 bytes of memory.
   */
  #kept = new Uint8Array(0);
  #keptBytes = 0;
  #size = 0;
  #line = "";
  #isCr = false;
  /** Number of bytes of the current chunk that are not decoded yet. */
  #left = 0;
  #expects: "size" | "data" | "data_end" | "trailer" = "size";
  #trailerCount = 0;
  #extensionBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Size of the buffer that holds the decoded bytes. */
  get heldBytes(): number {
    return this.#kept.length;
  }

  /** Decodes more input. `used` is the number of bytes consumed. Requires: the state is `open`. */
  feed(bytes: Uint8Array): { readonly state: ChunkedState; readonly used: number } {
    let at = 0;
    while (at < bytes.length) {
      if (this.#expects === "data") {
        const end = Math.min(bytes.length, at + this.#left);
        this.#keep(bytes.subarray(at, end));
        this.#left -= end - at;
        at = end;
        if (this.#left === 0) this.#expects = "data_end";
        continue;
      }
      const line = this.#lineWith(bytes[at++]!);
      if (line === null) return { state: "invalid", used: at };
      if (line === undefined) continue;
      const state = this.#onLine(line);
      if (state !== "open") return { state, used: at };
    }
    return { state: "open", used: at };
  }

  /** The decoded body. Requires: the body has ended. */
  get body(): Uint8Array {
    return this.#kept.subarray(0, this.#keptBytes);
  }

  #keep(piece: Uint8Array): void {
    const needed = this.#keptBytes + piece.length;
    if (needed > this.#kept.length) {
      const grown = new Uint8Array(Math.max(needed, Math.min(2 * this.#kept.length, this.#bytesMax)));
      grown.set(this.#kept.subarray(0, this.#keptBytes));
      this.#kept = grown;
    }
    this.#kept.set(piece, this.#keptBytes);
    this.#keptBytes = needed;
  }

  /**
   * Adds a byte to the current line. Returns the line if complete, undefined if incomplete, null if invalid.
   */
  #lineWith(byte: number): string | undefined | null {
    if (this.#isCr) {
      if (byte !== LF) return null;
      const line = this.#line;
      this.#line = "";
      this.#isCr = false;
      return line;
    }
    if (byte === CR) this.#isCr = true;
    else if ((byte < 0x20 && byte !== TAB) || byte === 0x7f || this.#line.length >= LINE_BYTES_MAX) {
      return null;
    } else this.#line += String.fromCharCode(byte);
    return undefined;
  }

  #onLine(line: string): ChunkedState {
    switch (this.#expects) {
      case "size": {
        const size = /^0*([0-9A-Fa-f]{1,8})(?:[ \t]*;.*)?$/.exec(line)?.[1];
        if (size === undefined) return "invalid";
        this.#extensionBytes += line.length - size.length;
        if (this.#extensionBytes > EXTENSION_BYTES_MAX) return "invalid";
        this.#left = parseInt(size, 16);
        this.#size += this.#left;
        if (this.#size > this.#bytesMax) return "too_large";
        this.#expects = this.#left === 0 ? "trailer" : "data";
        return "open";
      }
      case "data_end":
        if (line !== "") return "invalid";
        this.#expects = "size";
        return "open";
      default:
        if (line === "") return "ended";
        return ++this.#trailerCount > TRAILER_LINES_MAX ? "invalid" : "open";
    }
  }
}
