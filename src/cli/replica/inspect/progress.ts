/** A progress line on stderr for long-running checks. The line is printed only on a terminal. @module */
import { widthOfTerminal, writeAll } from "../../text/output.ts";
import { cut } from "../../text/table.ts";
import { bytesText } from "../../../view/machines.ts";

/** Minimum number of bytes to process before the clock is checked again. */
const STEP_BYTES = 256 * 1024;

const INTERVAL_MS = 200;

/** Shows the percentage of bytes that have been read. Disposing removes the line. */
export class Progress implements Disposable {
  readonly #totalBytes: number;
  readonly #width = widthOfTerminal(Deno.stderr);
  #doneBytes = 0;
  #lookedBytes = 0;
  /** When the line was last drawn. Initially in the future, so that a quick check shows no progress line. */
  #drawnMs = performance.now() + INTERVAL_MS;
  #isShown = false;

  constructor(totalBytes: number) {
    this.#totalBytes = totalBytes;
  }

  /** Counts bytes that were read. */
  add(bytes: number): void {
    this.#doneBytes += bytes;
    if (this.#width === undefined || this.#doneBytes - this.#lookedBytes < STEP_BYTES) return;
    this.#lookedBytes = this.#doneBytes;
    const nowMs = performance.now();
    if (nowMs - this.#drawnMs < INTERVAL_MS) return;
    this.#drawnMs = nowMs;
    this.#isShown = true;
    const percent = Math.min(99, Math.floor(100 * this.#doneBytes / this.#totalBytes));
    const text = `${percent} % of ${bytesText(this.#totalBytes)} checked`;
    writeAll(Deno.stderr, `\r${cut(text, this.#width - 1)}\x1b[K`);
  }

  /** Removes the line, so that other output can follow. */
  clear(): void {
    if (this.#isShown) writeAll(Deno.stderr, "\r\x1b[K");
    this.#isShown = false;
  }

  [Symbol.dispose](): void {
    this.clear();
  }
}
