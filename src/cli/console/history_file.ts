/**
 * Stores the console's command history in a file that is normally readable only by its owner. A file error
 * never stops the console.
 * @module
 */
import { dirname, join } from "@std/path";
import { writeAll } from "../text/output.ts";

/**
 * Maximum number of lines in memory. A file with more than twice as many lines is truncated to this number
 * when the console next starts.
 */
const LINE_COUNT_MAX = 1000;

/** Maximum length of a line in the file. A longer line, such as a put with a large value, is not saved. */
const LINE_LENGTH_MAX = 4096;

/** Path of the history file; undefined if the history is turned off, or no directory for it is known. */
export function historyPath(env: { get(name: string): string | undefined }): string | undefined {
  const path = env.get("QUARTET_HISTORY");
  if (path !== undefined) return path === "" ? undefined : path;
  const state = env.get("XDG_STATE_HOME");
  if (state) return join(state, "quartet", "history");
  const home = env.get("HOME") ?? env.get("USERPROFILE");
  return home ? join(home, ".quartet_history") : undefined;
}

/** The lines typed in the current and earlier console sessions. */
export class HistoryFile {
  readonly #path: string | undefined;
  readonly #onError: (message: string) => void;
  #lines: string[] = [];
  #isBroken = false;

  /** Reads the file. Calls `onError` once if the file cannot be read or written. */
  constructor(path: string | undefined, onError: (message: string) => void) {
    this.#path = path;
    this.#onError = onError;
    this.#attempt((file) => this.#read(file));
  }

  /** The lines, oldest first. */
  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Adds a line. Blank lines, repeats of the previous line and multi-line commands are not kept. */
  add(line: string): void {
    if (line.trim() === "" || line.includes("\n") || line === this.#lines.at(-1)) return;
    this.#lines.push(line);
    if (this.#lines.length > LINE_COUNT_MAX) this.#lines.shift();
    if (line.length > LINE_LENGTH_MAX) return;
    // Append to the file. Why: two consoles that run at the same time must keep each other's lines.
    this.#attempt((file) => {
      Deno.mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
      // Avoid `writeTextFileSync`. Why: that call would also change the mode of an existing file, such as a
      // device.
      using handle = Deno.openSync(file, { append: true, create: true, mode: 0o600 });
      writeAll(handle, `${line}\n`);
    });
  }

  #read(file: string): void {
    let text: string;
    try {
      text = Deno.readTextFileSync(file);
    } catch (cause) {
      if (cause instanceof Deno.errors.NotFound) return;
      throw cause;
    }
    const lines = text.split("\n").filter((line) => line !== "");
    this.#lines = lines.slice(-LINE_COUNT_MAX);
    // Change only a regular file. Why: the path may be /dev/null, whose mode must not be changed.
    if (!Deno.statSync(file).isFile) return;
    // Restrict the mode, because an existing file may be readable by other users.
    if (Deno.build.os !== "windows") Deno.chmodSync(file, 0o600);
    if (lines.length <= 2 * LINE_COUNT_MAX) return;
    const shorter = `${file}.${Deno.pid}`;
    Deno.writeTextFileSync(shorter, `${this.#lines.join("\n")}\n`, { mode: 0o600 });
    Deno.renameSync(shorter, file);
  }

  #attempt(work: (file: string) => void): void {
    if (this.#path === undefined || this.#isBroken) return;
    try {
      work(this.#path);
    } catch (cause) {
      this.#isBroken = true;
      const reason = cause instanceof Error ? cause.message : String(cause);
      this.#onError(
        `the history is not saved: ${reason}; set QUARTET_HISTORY to another file, or to an empty string to turn the history off`,
      );
    }
  }
}
