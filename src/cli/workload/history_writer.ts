/**
 * Writes a history to a file line by line, so that the file is readable even if the client is killed.
 * @module
 */
import { UsageError } from "../text/arguments.ts";
import { OutputLostError, writeWhole } from "../text/output.ts";

/** A history file, and the clock for its timestamps. */
export class HistoryWriter implements Disposable {
  readonly #file: Deno.FsFile;
  readonly #startMs = performance.now();
  #lost: string | undefined;
  readonly #onLost: () => void;

  /** Creates or empties the file. Calls `onLost` once if a later write fails. Throws `UsageError`. */
  constructor(path: string, onLost: () => void) {
    this.#onLost = onLost;
    try {
      this.#file = Deno.openSync(path, { write: true, create: true, truncate: true });
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : cause;
      throw new UsageError(`--history ${path} cannot be written: ${reason}`);
    }
  }

  /** Milliseconds since the start of the history; monotonic. */
  nowMs(): number {
    return Math.round((performance.now() - this.#startMs) * 1000) / 1000;
  }

  /** The error of a failed write; undefined if there was none. */
  get lost(): string | undefined {
    return this.#lost;
  }

  /** Appends whole lines. */
  write(lines: string): void {
    if (this.#lost !== undefined) return;
    try {
      writeWhole(this.#file, lines);
    } catch (cause) {
      if (!(cause instanceof OutputLostError)) throw cause;
      this.#lost = cause.message;
      this.#onLost();
    }
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}
