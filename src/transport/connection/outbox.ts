/**
 * The output queue of one connection. Holds complete lines, and messages that are batched into lines.
 * @module
 */
import { PEER_QUEUE_BYTES_MAX, PEER_QUEUE_BYTES_SMALL, SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import { joinMessages } from "../codec/ndjson.ts";

/** A line of this length is cheaper to encode on its own than to copy into a longer text. */
const LONG_LINE_CHARS = 4 * 1024;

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
   * Empties the queue and returns its content as consecutive texts, none of them empty. They still count towards
   * `chars` until `onWritten` is called.
   */
  take(): string[] {
    if (this.#waitingChars === 0) return [];
    const texts = textsOf(this.#lines);
    this.#lines.length = 0;
    if (this.#messages.length > 0) {
      texts.push(joinMessages(this.#messages, this.#lineBytesMax));
      this.#messages = [];
    }
    this.#takenChars += this.#waitingChars;
    this.#waitingChars = 0;
    return texts;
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

/** The lines with their newlines. Consecutive short lines are joined. */
function textsOf(lines: readonly string[]): string[] {
  const texts: string[] = [];
  let end = 0;
  while (end < lines.length) {
    const begin = end;
    while (end < lines.length && lines[end]!.length < LONG_LINE_CHARS) end++;
    if (end === begin) texts.push(lines[end++]!, "\n");
    else texts.push(`${end - begin === 1 ? lines[begin] : lines.slice(begin, end).join("\n")}\n`);
  }
  return texts;
}
