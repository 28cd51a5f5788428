/**
 * One connection that reads lines and writes queued output, over any socket. The channel handles all errors
 * of the socket, and knows neither peers nor clients.
 * @module
 */
import { TextEncoder } from "node:util";
import { attempt } from "../../base/attempt.ts";
import { BYTES_PER_UNIT_MAX } from "../../base/bytes.ts";
import { LineSplitter } from "../codec/ndjson.ts";
import { type Input, type LineFaults, type Obstacle, Obstruction } from "./obstruction.ts";
import { Outbox } from "./outbox.ts";
import type { OutputTurns } from "./output_turns.ts";

/** The part of a socket that connections use. `Deno.TcpConn` has this shape. */
export interface Socket {
  readonly remoteAddr?: { readonly hostname: string };
  /** Reads into the buffer. Returns the number of bytes, or null at the end of input. */
  read(buffer: Uint8Array): Promise<number | null>;
  /** Returns the number of bytes written. */
  write(bytes: Uint8Array): Promise<number>;
  closeWrite(): Promise<void>;
  /** Frees the socket, and ends a pending read or write. */
  close(): void;
}

/** Options of a channel. */
export interface ChannelOptions {
  readonly lineBytesMax: number;
  /** Size limit of the read buffer. The buffer starts small and grows when reads fill it. */
  readonly readBytesMax: number;
  /** Schedules large writes fairly among connections. If absent, writes never wait for other connections. */
  readonly outputTurns?: OutputTurns;
  /** Called when output was written, when an injected fault held or dropped output, or on close. */
  onChange(): void;
  /** Stops the replica after a bug. */
  halt(cause: unknown): void;
}

const encoder = new TextEncoder();
const READ_BYTES_MIN = 2 * 1024;
const WRITE_BYTES_MIN = 2 * 1024;
/**
 * Longer output is encoded and written in chunks, so that no large buffer is needed. A chunk has room for
 * hundreds of small answers, because each write costs as much as several requests.
 */
const WRITE_BYTES_MAX = 128 * 1024;
/** Limit on the input that is discarded after the last answer. More input closes the connection. */
const DISCARD_BYTES_MAX = 16 * 1024 * 1024;
/** Limit on the input that an injected fault can hold back. The rest stays in the socket buffer. */
const OBSTRUCTED_CHARS_MAX = 4 * 1024 * 1024;
const NOTHING = new Uint8Array(0);
const LOST: Input = { lines: [], state: "lost" };

/** A connection that reads lines and writes queued output. */
export class LineChannel {
  /** Queued output; `flush` writes it. */
  readonly outbox: Outbox;
  readonly #socket: Socket;
  readonly #options: ChannelOptions;
  readonly #splitter: LineSplitter;
  #buffer: Uint8Array = new Uint8Array(READ_BYTES_MIN);
  /** Buffer for output. The buffer is reused, because only one write is pending at a time. */
  #output = NOTHING;
  /** The bytes being written, if any. */
  #writing: Uint8Array | undefined;
  /**
   * The rest of the output being written, which is not encoded yet. In reverse order, so `pop` yields the next
   * text.
   */
  #texts: string[] = [];
  #isClosed = false;
  /** Whether a read of the socket is pending. */
  #isReading = false;
  /** Whether output was written since the last call of `stalledMs`. */
  #hasProgress = true;
  #progressMs = 0;
  #lossReason = "";
  /** Why the connection was lost, if an injected fault currently hides the loss. */
  #hiddenLoss = "";
  /** Whether input is discarded, and the number of bytes discarded. */
  #isDiscarding = false;
  #discardedBytes = 0;
  /** Injected faults. Undefined if there are none, so that normal connections have no extra cost. */
  #obstruction: Obstruction | undefined;
  /**
   * Whether a call to `read` is waiting. Used only with injected faults, because the socket is then read even
   * if no call is waiting.
   */
  #isAwaited = false;
  /** Resolves the waiting call of `read`. */
  #received: (input: Input) => void = () => {};
  // These callbacks are fields. Why: the callbacks run for every read and write, and a new closure each time
  // would create garbage.
  readonly #onRead = (count: number | null): void => {
    this.#isReading = false;
    try {
      if (this.#isClosed) return;
      if (this.#obstruction !== undefined) return this.#onObstructed(this.#digest(count));
      this.#received(this.#digest(count));
    } catch (cause) {
      this.#options.halt(cause);
    }
  };
  readonly #onWritten = (count: number): void => this.#afterWrite(count);
  readonly #onReadLost = (error: unknown): void => {
    this.#isReading = false;
    if (this.#obstruction?.hidesLoss) this.#hiddenLoss = String(error);
    else this.close(String(error));
  };
  readonly #onWriteLost = (error: unknown): void => {
    this.#writing = undefined;
    this.close(String(error));
  };
  readonly #beginRead = (resolve: (input: Input) => void): void => {
    this.#received = resolve;
    if (this.#obstruction === undefined) return this.#startRead();
    this.#isAwaited = true;
    this.#advance();
  };

  constructor(socket: Socket, options: ChannelOptions) {
    this.#socket = socket;
    this.#options = options;
    this.#splitter = new LineSplitter(options.lineBytesMax);
    this.outbox = new Outbox(options.lineBytesMax);
  }

  /** Changes the maximum length of an input line. */
  limitInput(lineBytesMax: number): void {
    this.#splitter.limit(lineBytesMax);
  }

  /** Whether the connection is closed or lost. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Bytes of the incomplete input line. */
  get begunBytes(): number {
    return this.#splitter.begunBytes;
  }

  /** Memory held: the buffer for the incomplete line, and the characters of unwritten output. */
  get heldBytes(): number {
    return this.#splitter.heldBytes + this.outbox.chars;
  }

  /** The reason for the loss of the connection; empty while the connection is open. */
  get lossReason(): string {
    return this.#lossReason;
  }

  /**
   * Reads once and returns the completed lines, if any. Never rejects. Requires: no other call is waiting.
   */
  read(): Promise<Input> {
    return this.#isClosed ? Promise.resolve(LOST) : new Promise(this.#beginRead);
  }

  /**
   * Sets the injected fault, or clears it with undefined. The fault also applies to waiting lines,
   * except for random losses.
   */
  obstruct(
    obstacle: Obstacle | undefined,
    { faults, hidesEnd }: { readonly faults: LineFaults; readonly hidesEnd: boolean },
  ): void {
    if (this.#isClosed || (obstacle === undefined && this.#obstruction === undefined)) return;
    if (this.#obstruction === undefined) {
      this.#obstruction = new Obstruction(faults, { hidesEnd, onDue: () => this.#advance() });
      this.#isAwaited = this.#isReading;
    }
    this.#obstruction.change(obstacle);
    if (this.#hiddenLoss !== "" && !this.#obstruction.hidesLoss) this.close(this.#hiddenLoss);
    else this.#advance();
  }

  /** Writes the queue. A pending write continues until the queue is empty, so no second write is started. */
  flush(): void {
    if (this.#writing !== undefined || this.#isClosed) return;
    const texts = this.#obstruction === undefined
      ? this.outbox.take()
      : this.#takeObstructed(this.#obstruction);
    if (texts.length === 0) return;
    this.#texts = texts.reverse();
    this.#write(this.#encodeMore());
  }

  /** Whether all output is written, or lost with the connection. */
  get isDrained(): boolean {
    return this.#isClosed || this.outbox.chars === 0;
  }

  /**
   * How long the other side has read no output, accurate only to the interval between calls. Why: reading the
   * clock for every write would cost too much.
   */
  stalledMs(nowMs: number): number {
    if (this.#hasProgress || this.#writing === undefined) this.#progressMs = nowMs;
    // Release the output buffer of an idle connection.
    if (!this.#hasProgress && this.#writing === undefined) this.#output = NOTHING;
    this.#hasProgress = false;
    return this.#isClosed ? 0 : nowMs - this.#progressMs;
  }

  /**
   * Half-closes the connection, so that the other side reads EOF after all output. Requires: all output is
   * written.
   *
   * Call this method before `close`, and continue to read until the other side closes too. Why: closing a
   * socket with unread input resets the connection, and the last answers can be lost.
   */
  async endOutput(): Promise<void> {
    try {
      if (!this.#isClosed) await this.#socket.closeWrite();
    } catch (error) {
      this.close(String(error));
    }
  }

  /**
   * Half-closes the connection, and discards input until the other side closes or `DISCARD_BYTES_MAX` is
   * reached. Requires: all output is written, and no `read` is waiting.
   */
  async finish(): Promise<void> {
    await this.endOutput();
    this.#isDiscarding = true;
    while (this.#discardedBytes < DISCARD_BYTES_MAX) {
      const { state } = await this.read();
      if (state !== "open") break;
    }
    this.close("finished");
  }

  /** Closes the connection immediately. A waiting `read` returns `lost`. */
  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#lossReason = reason;
    attempt(() => this.#socket.close());
    this.#obstruction?.close();
    this.#obstruction = undefined;
    this.#splitter.drop();
    this.#texts = [];
    this.outbox.drop();
    this.#received(LOST);
    this.#options.onChange();
  }

  /** Splits the bytes in the read buffer into lines. `count` is null at the end of input. */
  #digest(count: number | null): Input {
    if (this.#isDiscarding) {
      this.#discardedBytes += count ?? 0;
      return { lines: [], state: count === null ? "ended" : "open" };
    }
    if (count === null) return { lines: this.#splitter.end(), state: "ended" };
    const { lines, isTooLong } = this.#splitter.feed(this.#buffer.subarray(0, count));
    if (count === this.#buffer.length && count < this.#options.readBytesMax) {
      this.#buffer = new Uint8Array(Math.min(4 * count, this.#options.readBytesMax));
    }
    return { lines, state: isTooLong ? "too_long" : "open" };
  }

  #startRead(): void {
    this.#isReading = true;
    this.#socket.read(this.#buffer).then(this.#onRead, this.#onReadLost);
  }

  /** Passes input through the injected fault. */
  #onObstructed(input: Input): void {
    this.#obstruction!.pushInput(input);
    this.#advance();
  }

  /** Passes queued output through the injected fault, and returns the output that is due. */
  #takeObstructed(obstruction: Obstruction): string[] {
    obstruction.pushOutput(this.outbox.take().join(""));
    const text = obstruction.takeOutput();
    this.outbox.onHeld(obstruction.outputChars + text.length);
    obstruction.arm();
    if (text === "") this.#options.onChange();
    return text === "" ? [] : [text];
  }

  /**
   * Delivers lines that are due, and continues to read. With injected faults, input is read even if no `read`
   * is waiting.
   */
  #advance(): void {
    const obstruction = this.#obstruction;
    if (obstruction === undefined || this.#isClosed) return;
    this.flush();
    const input = this.#isAwaited ? obstruction.takeInput() : undefined;
    if (input !== undefined) {
      this.#isAwaited = false;
      this.#received(input);
    }
    const hasRoom = obstruction.takesInput && obstruction.inputChars < OBSTRUCTED_CHARS_MAX;
    if (!this.#isReading && this.#hiddenLoss === "" && hasRoom) this.#startRead();
    obstruction.arm();
    // Drop `#obstruction` once the fault has ended and its lines are delivered. But keep it while a socket read is
    // pending and no `read` call is waiting, because nothing else could hold the input of that socket read.
    if (obstruction.isOver && (this.#isAwaited || !this.#isReading)) this.#obstruction = undefined;
  }

  #write(bytes: Uint8Array): void {
    this.#writing = bytes;
    this.#socket.write(bytes).then(this.#onWritten, this.#onWriteLost);
  }

  /** Writes the rest of the text, and then any output that was queued in the meantime. */
  #afterWrite(count: number): void {
    try {
      this.#hasProgress = true;
      const bytes = this.#writing!;
      this.#writing = undefined;
      if (this.#isClosed) return;
      if (count < bytes.length) return this.#write(bytes.subarray(count));
      if (this.#texts.length > 0) return this.#continue();
      this.outbox.onWritten();
      this.#options.onChange();
      this.flush();
    } catch (cause) {
      this.#options.halt(cause);
    }
  }

  /** Writes the next chunk of the text when `outputTurns` schedules this connection. */
  #continue(): void {
    const { outputTurns } = this.#options;
    if (outputTurns === undefined) return this.#write(this.#encodeMore());
    // Marks a write as pending, so that `flush` does not start another.
    this.#writing = NOTHING;
    outputTurns.next(WRITE_BYTES_MAX, () => this.#isClosed || this.#write(this.#encodeMore()));
  }

  /** Encodes as much of the output as fits in the buffer. The encoder never splits a surrogate pair. */
  #encodeMore(): Uint8Array {
    const texts = this.#texts;
    let chars = 0;
    for (let at = texts.length - 1; at >= 0 && chars < WRITE_BYTES_MAX; at--) chars += texts[at]!.length;
    const bytesMax = Math.min(WRITE_BYTES_MAX, BYTES_PER_UNIT_MAX * chars);
    if (bytesMax > this.#output.length) this.#output = new Uint8Array(Math.max(WRITE_BYTES_MIN, bytesMax));
    const output = this.#output;
    let end = 0;
    for (let text = texts.pop(); text !== undefined; text = texts.pop()) {
      const room = end === 0 ? output : output.subarray(end);
      const { read, written } = encoder.encodeInto(text.slice(0, room.length), room);
      end += written;
      if (read === text.length) continue;
      texts.push(text.slice(read));
      break;
    }
    return output.subarray(0, end);
  }
}
