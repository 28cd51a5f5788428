/**
 * The output queue of one connection. Holds complete lines, and messages that are batched into lines.
 * @module
 */
import { PEER_QUEUE_BYTES_MAX, PEER_QUEUE_BYTES_SMALL, SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import { joinMessages } from "../codec/ndjson.ts";

/** A line of this length is cheaper to encode on its own than to copy into a longer text. */
const LONG_LINE_CHARS = 4 * 1024;

type Line = string | readonly string[];

/** Collects output between writes, so that many messages share one write. */
export class Outbox {
  readonly #lineBytesMax: number;
  /** A line that is an array is written in these parts, which are never joined. */
  #lines: Line[] = [];
  /** The callbacks of `pushParts`, for the lines that are queued, and for those that are being written. */
  #waitingEnds: (() => void)[] = [];
  #takenEnds: (() => void)[] = [];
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

  /** Like `pushLine`, without copying the parts of the line. `onEnd` is called once it is written or dropped. */
  pushParts(parts: readonly string[], onEnd: () => void): void {
    this.#lines.push(parts);
    this.#waitingEnds.push(onEnd);
    this.#waitingChars += parts.reduce((sum, part) => sum + part.length, 1);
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
    if (this.#waitingEnds.length > 0) this.#takenEnds = this.#takenEnds.concat(this.#waitingEnds.splice(0));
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
    this.#takenEnds = this.#takenEnds.concat(this.#waitingEnds.splice(0));
    this.onWritten();
  }

  /** Records that `chars` characters of the text that `take` returned are not written yet. */
  onHeld(chars: number): void {
    this.#takenChars = chars;
  }

  /** Records that the text that `take` returned has been written. */
  onWritten(): void {
    this.#takenChars = 0;
    if (this.#takenEnds.length === 0) return;
    for (const onEnd of this.#takenEnds.splice(0)) onEnd();
  }
}

function isShort(line: Line): boolean {
  return typeof line === "string" && line.length < LONG_LINE_CHARS;
}

/** The lines with their newlines. Consecutive short lines are joined. */
function textsOf(lines: readonly Line[]): string[] {
  const texts: string[] = [];
  let end = 0;
  while (end < lines.length) {
    const begin = end;
    while (end < lines.length && isShort(lines[end]!)) end++;
    if (end === begin) texts.push(...[lines[end++]!].flat(), "\n");
    else texts.push(`${end - begin === 1 ? lines[begin] : lines.slice(begin, end).join("\n")}\n`);
  }
  return texts;
}
