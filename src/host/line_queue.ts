/** Writes lines to a pipe or a terminal without waiting for it, because its reader may stall. @module */
import { encodeText } from "../base/bytes.ts";

/** Lines are dropped while this much waits. */
const CHARS_MAX = 1024 * 1024;
/** A process that ends waits at most this long for the reader. */
const STALL_MS = 1000;

type Sink = Pick<Deno.FsFile, "write" | "writeSync">;

export class LineQueue {
  droppedCount = 0;
  readonly #sink: Sink;
  readonly #onResumed: ((droppedCount: number) => void) | undefined;
  #reportedCount = 0;
  #text = "";
  #writing: Promise<void> | undefined;
  /** When the pending write began. */
  #sinceMs = Infinity;

  /** `onResumed` is called when there is room again after lines were dropped. */
  constructor(sink: Sink, onResumed?: (droppedCount: number) => void) {
    this.#sink = sink;
    this.#onResumed = onResumed;
  }

  write(line: string): void {
    if (this.#text.length >= CHARS_MAX) this.droppedCount++;
    else this.#text += `${line}\n`;
    // The write begins after this turn, so that `flushSync` still finds the last words of a process that halts.
    this.#writing ??= Promise.resolve().then(() => this.#writeAll());
  }

  /** Waits until all lines are written, unless the reader stalls. */
  async drain(): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(late.resolve, STALL_MS);
    await Promise.race([this.#writing, late.promise]);
    clearTimeout(timer);
  }

  /** The same for a process that must end in this turn. */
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
      // A closed pipe must not stop the replica, and cannot be reported.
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
    // A full disk must not stop the replica, and cannot be reported.
  }
}
