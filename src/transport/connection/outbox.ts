/**
 * The output queue of one connection. Holds complete lines, and messages that are batched into lines.
 * @module
 */
import { PEER_QUEUE_BYTES_MAX, PEER_QUEUE_BYTES_SMALL, SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import { joinMessages } from "../codec/ndjson.ts";

/** Collects output between writes, so that many messages share one write. */
export class Outbox {
  readonly #lineBytesMax: number;
  #lines: string[] = [];
  #messages: string[] = [];
  #waitingChars = 0;
  #takenChars = 0;

  constructor(lineBytesMax: number) {
    this.#lineBytesMax = lineBytesMax;
  }

  /**
   * Number of characters that are queued or being written. Non-ASCII text takes more bytes than characters.
   */
  get chars(): number {
    return this.#waitingChars + this.#takenChars;
  }

  /** Whether the queue has no room for a message. An empty queue accepts a message of any size. */
  isTooFull(encoded: string): boolean {
    const chars = this.chars;
    if (chars === 0) return false;
    const isSmall = encoded.length <= SMALL_VALUE_BYTES;
    return chars + encoded.length >
      (isSmall ? PEER_QUEUE_BYTES_MAX : PEER_QUEUE_BYTES_MAX - PEER_QUEUE_BYTES_SMALL);
  }

  /** Queues one line, given without its newline. */
  pushLine(line: string): void {
    this.#lines.push(line);
    this.#waitingChars += line.length + 1;
  }

  /** Queues one encoded message. */
  pushMessage(encoded: string): void {
    this.#messages.push(encoded);
    this.#waitingChars += encoded.length + 1;
  }

  /**
   * Empties the queue and returns its content, which may be an empty string. The text still counts towards
   * `chars` until `onWritten` is called.
   */
  take(): string {
    if (this.#waitingChars === 0) return "";
    let text = "";
    if (this.#lines.length > 0) {
      text = this.#lines.length === 1 ? `${this.#lines[0]}\n` : `${this.#lines.join("\n")}\n`;
      this.#lines.length = 0;
    }
    if (this.#messages.length > 0) {
      text += joinMessages(this.#messages, this.#lineBytesMax);
      this.#messages = [];
    }
    this.#takenChars += this.#waitingChars;
    this.#waitingChars = 0;
    return text;
  }

  /** Discards the queue after the connection is lost. */
  drop(): void {
    this.#lines = [];
    this.#messages = [];
    this.#waitingChars = 0;
    this.#takenChars = 0;
  }

  /** Records that `chars` characters of the text that `take` returned are not written yet. */
  onHeld(chars: number): void {
    this.#takenChars = chars;
  }

  /** Records that the text that `take` returned has been written. */
  onWritten(): void {
    this.#takenChars = 0;
  }
}
