/** Draws a page repeatedly: in place on a terminal, one page after another in a pipe or a file. @module */
import { withReadableIds } from "../../base/readable_ids.ts";
import { writeAll, writeWhole } from "./output.ts";
import type { StopSignal } from "./stop_signal.ts";

const ENTER = "\x1b[?1049h\x1b[?25l";
/** In raw mode, keys are read one by one, without Enter. With `cbreak`, Ctrl-C still sends its signal. */
const IS_RAW = true;
const LEAVE = "\x1b[?25h\x1b[?1049l";

/** Draws pages on stdout. When disposed, restores the earlier content of the terminal. */
export class Screen implements Disposable {
  readonly #isTerminal = Deno.stdout.isTerminal();
  #hasBegun = false;
  #isReaderGone = false;

  /** Whether the reader of stdout closed the pipe, as in `| head`. */
  get isUnread(): boolean {
    return this.#isReaderGone;
  }

  /** The size of the terminal; undefined for a pipe or a file. */
  get size(): { readonly rows: number; readonly columns: number } | undefined {
    return this.#isTerminal ? Deno.consoleSize() : undefined;
  }

  /** Shows these lines, as many as fit. Throws `OutputLostError`. */
  draw(texts: readonly string[]): void {
    const lines = texts.map(withReadableIds);
    const { size } = this;
    if (size === undefined) {
      const page = `${this.#hasBegun ? "\n" : ""}${lines.join("\n")}\n`;
      this.#isReaderGone ||= !writeAll(Deno.stdout, page);
    } else {
      const shown = fittingLines(lines, size.rows);
      const begin = this.#hasBegun ? "\x1b[H" : `${ENTER}\x1b[H`;
      writeWhole(Deno.stdout, `${begin}${shown.map((line) => `${line}\x1b[K`).join("\r\n")}\x1b[J`);
    }
    this.#hasBegun = true;
  }

  [Symbol.dispose](): void {
    if (this.#isTerminal && this.#hasBegun) writeWhole(Deno.stdout, LEAVE);
  }
}

/** Truncates the lines to fit in `rows` rows. The last row then shows how many lines were omitted. */
export function fittingLines(lines: readonly string[], rows: number): readonly string[] {
  if (lines.length <= rows) return lines;
  const missing = lines.length - rows + 1;
  return [...lines.slice(0, rows - 1), `… ${missing} more lines: enlarge the terminal`];
}

/** Aborts `signal.stop` when `q` is pressed or stdin ends. Does nothing if stdin is not a terminal. */
export function stopAtQ(signal: StopSignal): Disposable {
  if (!Deno.stdin.isTerminal()) return { [Symbol.dispose]: () => {} };
  Deno.stdin.setRaw(IS_RAW, { cbreak: true });
  const read = async (): Promise<void> => {
    const bytes = new Uint8Array(16);
    while (!signal.stop.signal.aborted) {
      const count = await Deno.stdin.read(bytes);
      if (count === null || bytes.subarray(0, count).includes("q".charCodeAt(0))) signal.stop.abort();
    }
  };
  // Ignore a read error: the terminal was closed, so no key can be pressed.
  read().catch(() => {});
  return { [Symbol.dispose]: () => Deno.stdin.setRaw(!IS_RAW) };
}
