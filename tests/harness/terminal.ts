/** Runs a command in a pseudo-terminal, types keys, and reads the screen output. @module */
import { ROOT } from "../../scripts/repository.ts";
import { eventually } from "../../src/testing/eventually.ts";

/** Long enough for a busy machine. Only a failed test waits this long. */
const SHOWN_WITHIN_MS = 20_000;

/** The character sequences of special keys. */
export const KEYS = {
  enter: "\r",
  tab: "\t",
  up: "\x1b[A",
  ctrlC: "\x03",
  ctrlD: "\x04",
  ctrlR: "\x12",
  ctrlU: "\x15",
  ctrlZ: "\x1a",
  /** A terminal sends these sequences before and after pasted text if the command has enabled them. */
  pasteBegin: "\x1b[200~",
  pasteEnd: "\x1b[201~",
} as const;

/** The environment variables, the width of the terminal, and how long `shows` waits. */
export interface TerminalOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly columns?: number;
  readonly withinMs?: number;
}

/** One command in a terminal. Requires: the `script` of Linux is installed. */
export class Terminal implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #keys: WritableStreamDefaultWriter<Uint8Array>;
  readonly #isOver: Promise<void>;
  readonly #withinMs: number;
  #raw = "";
  /** The end of the last match in `text`. */
  #seen = 0;

  private constructor(
    command: string,
    args: readonly string[],
    { env = {}, columns = 100, withinMs = SHOWN_WITHIN_MS }: TerminalOptions,
  ) {
    this.#withinMs = withinMs;
    const line = [command, ...args].map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(" ");
    this.#child = new Deno.Command("script", {
      args: ["-qec", `stty cols ${columns} rows 30; exec ${line}`, "/dev/null"],
      cwd: ROOT,
      env: { TERM: "xterm", NO_COLOR: "1", ...env },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    this.#keys = this.#child.stdin.getWriter();
    this.#isOver = this.#read();
  }

  /** Starts the command. */
  static open(command: string, args: readonly string[], options: TerminalOptions = {}): Terminal {
    return new Terminal(command, args, options);
  }

  /** The complete output, with all control sequences. */
  get raw(): string {
    return this.#raw;
  }

  /** The complete output, without the sequences that move the cursor or set colours. */
  get text(): string {
    return this.#raw
      // deno-lint-ignore no-control-regex
      .replaceAll(/\x1b(?:\[[0-9;?]*[A-Za-z]|[=>]|\][^\x07]*\x07)/g, "")
      .replaceAll("\r", "");
  }

  /** The end of the last match of `shows` in `text`. */
  get seen(): number {
    return this.#seen;
  }

  /** Types keys. */
  async type(...keys: readonly string[]): Promise<void> {
    for (const key of keys) await this.#keys.write(new TextEncoder().encode(key));
  }

  /** Types a line and Enter. */
  async enter(line: string): Promise<void> {
    await this.type(line, KEYS.enter);
  }

  /**
   * Waits until the output after the last match contains `pattern`. The next call searches after this match.
   */
  async shows(pattern: RegExp | string): Promise<RegExpExecArray> {
    const wanted = typeof pattern === "string"
      ? new RegExp(pattern.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&"))
      : pattern;
    const match = await eventually(() => wanted.exec(this.text.slice(this.#seen)) ?? undefined, {
      withinMs: this.#withinMs,
      what: `the terminal shows ${wanted}`,
    }).catch((cause) => {
      throw new Error(
        `the output after the last match:\n${JSON.stringify(this.text.slice(this.#seen))}`,
        {
          cause,
        },
      );
    });
    this.#seen += match.index + match[0].length;
    return match;
  }

  /** Resolves to the exit code when the command has ended. Rejects after a timeout. */
  async ended(): Promise<number> {
    let code: number | undefined;
    void this.#child.status.then((status) => this.#isOver.then(() => code = status.code));
    return await eventually(() => code, { withinMs: SHOWN_WITHIN_MS, what: "the command ends" });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#keys.close().catch(() => {});
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // The command has already ended.
    }
    await this.ended();
  }

  async #read(): Promise<void> {
    const decoder = new TextDecoder();
    for await (const chunk of this.#child.stdout) this.#raw += decoder.decode(chunk, { stream: true });
  }
}
