/** The log of one process: one line for each entry, in a file or on stderr. @module */
import { withReadableIds } from "../base/readable_ids.ts";
import type { Log, LogLevel } from "../ports.ts";
import { LineQueue, writeOrDrop } from "./line_queue.ts";

/** Formats one line such as `2026-01-31T12:00:00.000Z warn fault set kind=pause for_ms=60000`. */
export function formatLogLine(
  at: Date,
  level: LogLevel,
  text: string,
  fields: Readonly<Record<string, string | number | undefined>> = {},
): string {
  let line = `${at.toISOString()} ${level} ${text.replaceAll(/[\r\n]+/g, " | ")}`;
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue;
    const shown = String(value);
    line += ` ${name}=${/^[^\s"=\p{Cc}]+$/u.test(shown) ? shown : JSON.stringify(shown)}`;
  }
  return withReadableIds(line);
}

/** Formats a log entry as one line of JSON. */
function formatJsonLine(...[at, level, message, fields]: Parameters<typeof formatLogLine>): string {
  const own = { time: at.toISOString(), level, message };
  // Spread `own` twice, so that `time`, `level` and `message` come first and `fields` cannot overwrite them.
  return JSON.stringify({ ...own, ...fields, ...own });
}

export const LOG_FORMATS = { text: formatLogLine, json: formatJsonLine };

/** Writes entries to a file or to stderr. */
export class HostLog implements Log {
  readonly #path: string | undefined;
  readonly #format: typeof formatLogLine;
  #file: Deno.FsFile | undefined;
  /**
   * Queues the lines for stderr or a pipe, whose reader may stall. Undefined for a regular file, which is
   * written directly.
   */
  readonly #queue: LineQueue | undefined;

  /**
   * Appends to `path`, or writes to stderr. A new file is readable only by its owner, except on Windows.
   * Throws errors of `Deno.openSync`.
   */
  constructor(path?: string, format = formatLogLine) {
    this.#format = format;
    this.#path = path;
    this.#file = path === undefined ? undefined : openToAppend(path);
    this.#queue = this.#file?.statSync().isFile ? undefined : new LineQueue(
      this.#file ?? Deno.stderr,
      (count) => this.write("warn", "log lines were dropped, because nobody read them", { count }),
    );
  }

  get droppedCount(): number {
    return this.#queue?.droppedCount ?? 0;
  }

  /** Whether entries go to a file and not to stderr. */
  get isFile(): boolean {
    return this.#path !== undefined;
  }

  /** Opens the file again after log rotation. If that fails, the old file stays in use. */
  reopen(): void {
    if (this.#path === undefined) {
      return this.write("info", "SIGHUP: the log goes to stderr, so there is no file to reopen");
    }
    if (this.#queue !== undefined) return;
    try {
      const file = openToAppend(this.#path);
      this.#file?.close();
      this.#file = file;
      this.write("info", "SIGHUP: reopened the log file");
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      this.write("warn", "SIGHUP: cannot reopen the log file; the old one stays in use", { reason });
    }
  }

  write(level: LogLevel, text: string, fields?: Readonly<Record<string, string | number | undefined>>): void {
    const line = this.#format(new Date(), level, text, fields);
    if (this.#queue === undefined) writeOrDrop(this.#file!, `${line}\n`);
    else this.#queue.write(line);
  }

  async drain(): Promise<void> {
    await this.#queue?.drain();
  }

  flushSync(): void {
    this.#queue?.flushSync();
  }

  close(): void {
    this.#file?.close();
  }
}

function openToAppend(path: string): Deno.FsFile {
  return Deno.openSync(path, { append: true, create: true, mode: 0o600 });
}
