/**
 * Queues lines for a pipe or a terminal and writes them asynchronously, so that a stalled reader cannot block
 * the process.
 * @module
 */
import { encodeText } from "../base/bytes.ts";

/** New lines are dropped while at least this many characters are queued. */
const CHARS_MAX = 1024 * 1024;
/** On exit, the process waits at most this long for the reader to take the queued lines. */
const STALL_MS = 1000;

type Sink = Pick<Deno.FsFile, "write" | "writeSync">;

export class LineQueue {
  droppedCount = 0;
  readonly #sink: Sink;
  readonly #onResumed: ((droppedCount: number) => void) | undefined;
  #reportedCount = 0;
  #text = "";
  #writing: Promise<void> | undefined;
  /** When the pending write began; `Infinity` if no write is pending. */
  #sinceMs = Infinity;

  /** `onResumed` is called when there is room again after lines were dropped. */
  constructor(sink: Sink, onResumed?: (droppedCount: number) => void) {
    this.#sink = sink;
    this.#onResumed = onResumed;
  }

  write(line: string): void {
    if (this.#text.length >= CHARS_MAX) this.droppedCount++;
    else this.#text += `${line}\n`;
    // Start the write in a microtask, not at once. If the process halts right after logging, its last lines are
    // then still in `#text`, where `flushSync` finds them.
    this.#writing ??= Promise.resolve().then(() => this.#writeAll());
  }

  /** Waits until all lines are written, unless the reader stalls. */
  async drain(): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(late.resolve, STALL_MS);
    await Promise.race([this.#writing, late.promise]);
    clearTimeout(timer);
  }

  /**
   * Writes the queued lines synchronously, for a process that must exit at once. Drops them instead if the
   * pending write has been stalled for `STALL_MS`.
   */
  flushSync(): void {
    if (performance.now() - this.#sinceMs < STALL_MS) writeOrDrop(this.#sink, this.#text);
    this.#text = "";
  }

  async #writeAll(): Promise<void> {
    while (this.#text !== "") {
      const bytes = encodeText(this.#text);
      this.#text = "";
      if (this.droppedCount > this.#reportedCount) this.#onResumed?.(this.droppedCount - this.#reportedCount);
      this.#reportedCount = this.droppedCount;
      this.#sinceMs = performance.now();
      // After a write error, drop the rest of the bytes. A closed pipe must not stop the replica, and there is
      // nowhere to report the error.
      for (let at = 0; at < bytes.length;) {
        at += await this.#sink.write(bytes.subarray(at)).catch(() => Infinity);
      }
    }
    this.#sinceMs = Infinity;
    this.#writing = undefined;
  }
}

export function writeOrDrop(sink: Sink, text: string): void {
  const bytes = encodeText(text);
  try {
    for (let at = 0; at < bytes.length;) at += sink.writeSync(bytes.subarray(at));
  } catch {
    // Drop the text. A full disk must not stop the replica, and there is nowhere to report the error.
  }
}
