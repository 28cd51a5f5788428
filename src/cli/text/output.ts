/**
 * Output of the commands: results go to stdout, everything else to stderr, colours to terminals only.
 * @module
 */
import { withReadableIds } from "../../base/readable_ids.ts";
import type pc from "picocolors";
import { escaped, printable, printableLines, UNSAFE } from "../../base/printable.ts";
import { colours } from "./late_packages.cjs";
import { wrapLine } from "./table.ts";
import type { Invocation } from "./remedy_text.ts";

/** Functions that colour text, or return it unchanged if colours are off. */
export type Paint = Omit<ReturnType<typeof pc.createColors>, "isColorSupported">;

export const NO_COLOURS = new Proxy({} as Paint, { get: () => String });

/** A long line of JSON is written in parts of about this length. */
const PART_LENGTH = 64 * 1024;

/** Options of `Output`. */
export interface OutputOptions {
  readonly isJson: boolean;
  readonly invocation?: Invocation;
  /** Line number of the command in a script; each JSON object contains it. */
  readonly line?: number;
  /** Wraps each write, so that an interactive console can hide and redraw its input line. */
  readonly aside?: (write: () => void) => void;
}

/** Writes lines to stdout and stderr. */
export class Output {
  /** Whether `--json` is set: results are JSON objects, and `note` writes nothing. */
  readonly isJson: boolean;
  readonly paintOut: Paint;
  readonly paintErr: Paint;
  /** Columns of the terminal; undefined for a pipe or a file, where only help pages are wrapped. */
  readonly widthOut: number | undefined;
  readonly widthErr: number | undefined;
  /**
   * The flags and other details with which the user has reached the cluster. They are added to the commands that are
   * suggested to the user, so that those commands reach the same cluster. `accessOf` fills them in.
   */
  invocation: Invocation;

  #isTerminal: boolean | undefined;
  #isSilenced = false;
  #isReaderGone = false;
  readonly #options: OutputOptions;

  constructor(options: OutputOptions) {
    const { isJson } = options;
    this.#options = options;
    this.isJson = isJson;
    this.invocation = options.invocation ?? { flags: new Map() };
    this.paintOut = paintFor(Deno.stdout);
    this.paintErr = paintFor(Deno.stderr);
    this.widthOut = widthOfTerminal(Deno.stdout);
    this.widthErr = widthOfTerminal(Deno.stderr);
  }

  /** Returns an `Output` with the same options in `--json` mode. */
  asJson(): Output {
    return this.isJson ? this : new Output({ ...this.#options, isJson: true, invocation: this.invocation });
  }

  /** Discards all further output. Called when the user stops waiting for a command. */
  silence(): void {
    this.#isSilenced = true;
  }

  get isSilenced(): boolean {
    return this.#isSilenced;
  }

  /** Whether further results are discarded, or the reader of stdout closed the pipe. A verb may then stop. */
  get isUnread(): boolean {
    return this.#isSilenced || this.#isReaderGone;
  }

  /** Writes a line of the result. Replica ids that encode an address are shown as that address (`withReadableIds`). */
  line(text: string): void {
    this.verbatim(withReadableIds(text));
  }

  /**
   * Writes a line of the result unchanged: unlike `line`, it does not replace text that looks like a replica id with an
   * address. Use this for users' keys and values, and for output that programs read.
   */
  verbatim(text: string): void {
    if (!this.#isSilenced) this.#write(text + "\n");
  }

  /** Writes a receipt, warning or error to stderr, wrapped on a terminal. With `--json` it writes nothing. */
  note(text: string, { isWrapped = true } = {}): void {
    if (this.isJson || this.#isSilenced) return;
    const widthMax = isWrapped ? this.widthErr : undefined;
    this.#aside(() =>
      writeNote(withReadableIds(text).split("\n").map((line) => wrapLine(line, widthMax)).join("\n"))
    );
  }

  /**
   * Writes a stored value and a line break. On a terminal, control characters except line breaks and tabs are
   * escaped.
   */
  value(text: string): void {
    this.verbatim(Deno.stdout.isTerminal() ? printableLines(text) : text);
  }

  /** Writes bytes unchanged. */
  bytes(bytes: Uint8Array): void {
    if (!this.#isSilenced) this.#write(bytes);
  }

  /** Escapes the control characters of a stored value, including line breaks, for use within a line. */
  inLine(text: string): string {
    this.#isTerminal ??= Deno.stdout.isTerminal();
    return text.replaceAll(this.#isTerminal ? UNSAFE : /\p{Cc}/gu, escaped);
  }

  /** Writes the JSON object of the result. */
  json(value: Readonly<Record<string, unknown>>): void {
    if (!this.#isSilenced) this.#write(this.#jsonText(value) + "\n");
  }

  /** Like `json`, for an object whose last field is a list that may be too long for one string. */
  jsonWithList(head: Readonly<Record<string, unknown>>, name: string, list: readonly object[]): void {
    if (this.#isSilenced) return;
    const end = "]}";
    this.#aside(() => {
      let part = this.#jsonText({ ...head, [name]: [] }).slice(0, -end.length);
      for (const [at, item] of list.entries()) {
        part += (at === 0 ? "" : ",") + printable(JSON.stringify(item));
        if (part.length < PART_LENGTH) continue;
        this.#writeNow(part);
        part = "";
      }
      this.#writeNow(`${part}${end}\n`);
    });
  }

  #jsonText(value: Readonly<Record<string, unknown>>): string {
    const { line } = this.#options;
    const object = line === undefined ? value : { line, ...value };
    // Escape all control characters. Why: `\u001b` in a JSON string means the same as the character, and is harmless
    // on a terminal.
    return printable(JSON.stringify(object));
  }

  #write(text: string | Uint8Array): void {
    this.#aside(() => this.#writeNow(text));
  }

  #writeNow(text: string | Uint8Array): void {
    if (!writeAll(Deno.stdout, text)) this.#isReaderGone = true;
  }

  #aside(write: () => void): void {
    if (this.#options.aside === undefined) write();
    else this.#options.aside(write);
  }
}

function paintFor(stream: { isTerminal(): boolean }): Paint {
  return hasColour(stream) ? colours() : NO_COLOURS;
}

/**
 * Only terminals get colours. `TERM=dumb` or a non-empty `NO_COLOR` turns colours off (https://no-color.org).
 */
function hasColour(stream: { isTerminal(): boolean }): boolean {
  return !Deno.env.get("NO_COLOR") && Deno.env.get("TERM") !== "dumb" && stream.isTerminal();
}

/** The number of columns to assume if the width of the terminal is unknown. */
export const WIDTH_DEFAULT = 80;

/** Columns of a stream's terminal; undefined for a pipe or a file. */
export function widthOfTerminal(stream: { isTerminal(): boolean }): number | undefined {
  if (!stream.isTerminal()) return undefined;
  try {
    return Deno.consoleSize().columns || WIDTH_DEFAULT;
  } catch {
    // Some terminals do not report their size.
    return WIDTH_DEFAULT;
  }
}

/** Thrown if output cannot be written, for example when redirected to a file on a full disk. */
export class OutputLostError extends Error {
  override readonly name = "OutputLostError";
}

/** Writes text or bytes. Returns false if the reader closed the pipe (`| head`). Throws `OutputLostError`. */
export function writeAll(stream: Writable, text: string | Uint8Array): boolean {
  try {
    writeWhole(stream, text);
    return true;
  } catch (error) {
    if (error instanceof OutputLostError && error.cause instanceof Deno.errors.BrokenPipe) return false;
    throw error;
  }
}

/** Writes all of the text or bytes. Throws `OutputLostError`, even if the reader closed the pipe. */
export function writeWhole(stream: Writable, text: string | Uint8Array): void {
  const bytes = typeof text === "string" ? new TextEncoder().encode(text) : text;
  try {
    for (let at = 0; at < bytes.length;) at += stream.writeSync(bytes.subarray(at));
  } catch (cause) {
    throw new OutputLostError(cause instanceof Error ? cause.message : String(cause), { cause });
  }
}

interface Writable {
  writeSync(bytes: Uint8Array): number;
}

/** Writes a line to stderr. Errors are ignored, because there is nowhere to report them. */
export function writeNote(text: string): void {
  try {
    writeAll(Deno.stderr, withReadableIds(text) + "\n");
  } catch (cause) {
    if (!(cause instanceof OutputLostError)) throw cause;
  }
}
