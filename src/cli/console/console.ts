/** The interactive console: prompt, line editing, history, completion and Ctrl-C for a session. @module */
import { withReadableIds } from "../../base/readable_ids.ts";
import process from "node:process";
import { clearScreenDown, createInterface, cursorTo, type Interface, moveCursor } from "node:readline";
import { Output, widthOfTerminal } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import { wrapLine } from "../text/table.ts";
import { ALIASES, LINE_VERBS } from "../verb_table.ts";
import { complete, flagValue, type Grammar } from "./completer.ts";
import type { HistoryFile } from "./history_file.ts";
import { LineKeys } from "./line_keys.ts";
import { LINE_FLAGS, type Session } from "./session.ts";
import { SESSION_ALIASES, SESSION_VERBS } from "./session_verbs.ts";
import { CommandReader, quoteWord, readTypedLine } from "./words.ts";
import { Interrupt } from "../text/interrupt.ts";
import { pauseFor } from "../text/stop_signal.ts";

/** Maximum number of history lines that the arrow keys can recall. */
const HISTORY_SIZE = 1000;

/**
 * How long to wait for more lines of a paste. A terminal without bracketed paste sends a long paste in pieces,
 * which are assumed to follow each other within this time.
 */
const PASTE_GAP_MS = 200;

/** Runs the lines that the user types until the user exits. Returns the exit code. */
export async function runConsole(session: Session, history: HistoryFile, output: Output): Promise<number> {
  await new Console(session, history, output).over;
  return 0;
}

class Console {
  /** Resolves when the user exits; rejects after an internal error. */
  readonly over: Promise<void>;
  readonly #session: Session;
  readonly #history: HistoryFile;
  readonly #output: Output;
  readonly #terminal: Interface;
  /** Typed lines that are queued until the running command finishes. */
  #lines: string[] = [];
  /** Joins the lines of a quoted value into one command. */
  readonly #command = new CommandReader();
  /** Stops the running command; undefined while no command is running. */
  #running: Interrupt | undefined;
  #isClosed = false;

  constructor(session: Session, history: HistoryFile, output: Output) {
    this.#session = session;
    this.#history = history;
    this.#output = output;
    const terminal = createInterface({
      input: process.stdin,
      output: process.stdout,
      terminal: true,
      history: [...history.lines].reverse(),
      historySize: HISTORY_SIZE,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, completion: [string[], string]) => void) => {
        this.#complete(line).then((completion) => done(null, completion));
      },
    });
    this.#terminal = terminal;
    new LineKeys(terminal, {
      history: () => history.lines,
      isIdle: () => this.#running === undefined,
      onSearched: () => this.#prompt(),
      takesPaste: (text) => this.#takesPaste(text),
    });
    // Keep the lines of a multi-line value out of readline's history. Why: such a line is not a command, and
    // must not be recalled as one.
    terminal.on("history", (lines: string[]) => {
      const typed = new CommandReader();
      if (this.#command.openQuote !== undefined || typed.add(lines[0] ?? "") === undefined) lines.shift();
    });
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.over = promise;
    terminal.on("line", (line) => {
      this.#lines.push(line);
      if (this.#running === undefined) this.#work().then(() => this.#isClosed && resolve(), reject);
    });
    terminal.on("SIGINT", () => this.#interrupt());
    // Ctrl-Z does not suspend the console. Why: a parent process such as `npx` would keep running and hold
    // the terminal.
    terminal.on(
      "SIGTSTP",
      () => this.#running ?? this.#say("(Ctrl-Z does not suspend the console; type exit or Ctrl-D to leave)"),
    );
    terminal.on("close", () => {
      this.#isClosed = true;
      // Start a new line, because after Ctrl-D the cursor is still on the line of the prompt.
      if (!session.isOver) process.stdout.write("\n");
      if (this.#running === undefined) resolve();
    });
    session.caller.link.onLost = (replica) => this.#onLost(replica).catch(reject);
    this.#prompt();
  }

  #prompt(): void {
    if (this.#isClosed) return;
    this.#terminal.setPrompt(this.#promptText);
    // Keep the text that was typed while a command ran, and the cursor position.
    const keepsCursor = true;
    this.#terminal.prompt(keepsCursor);
  }

  /** The prompt. Inside a multi-line quoted value, the prompt shows the open quote. */
  get #promptText(): string {
    const { openQuote } = this.#command;
    return openQuote === undefined ? withReadableIds(this.#session.state.prompt) : `${openQuote}> `;
  }

  async #work(): Promise<void> {
    let isTypedAhead = false;
    for (let line = this.#lines.shift(); line !== undefined; line = this.#lines.shift()) {
      // Print the line again. Why: lines typed ahead were shown before the output of the first command.
      if (isTypedAhead) this.#aside(() => process.stdout.write(`${this.#promptText}${printable(line)}\n`));
      isTypedAhead = true;
      const command = this.#command.add(line);
      if (command === undefined) continue;
      this.#history.add(command);
      // Create the interrupt before the first await. Why: a Ctrl-C right after the line must interrupt this
      // command.
      this.#running = new Interrupt();
      // Show no prompt before text that is typed while a command runs.
      this.#terminal.setPrompt("");
      const { isJson, invocation } = this.#output;
      const output = new Output({ isJson, invocation, aside: (write) => this.#aside(write) });
      const { endangersLaterLines } = await this.#session.run(command, output, this.#running);
      if (endangersLaterLines) await this.#dropPasted(this.#running.stop);
      this.#running = undefined;
      if (this.#session.isOver) return this.#terminal.close();
    }
    this.#prompt();
  }

  /** Writes output above the line being typed. */
  #aside(write: () => void): void {
    if (this.#isClosed) return write();
    eraseLine(this.#terminal);
    write();
    if (this.#terminal.line === "") return;
    const keepsCursor = true;
    this.#terminal.prompt(keepsCursor);
  }

  /**
   * Whether pasted text may be inserted. A multi-line paste after unquoted text is rejected. Why: pasting
   * three lines after `put 7 ` would store the first line and run the other two as commands.
   */
  #takesPaste(text: string): boolean {
    const { line } = this.#terminal;
    const lines = text.replace(/\n$/, "").split("\n").length;
    const reader = new CommandReader();
    const isQuoted = this.#command.openQuote !== undefined || reader.add(line) === undefined;
    if (lines === 1 || isQuoted || line.trim() === "") return true;
    this.#say(
      `(${lines} pasted lines were ignored: to insert them into a command, type a ' before and after them)`,
    );
    return false;
  }

  async #complete(line: string): Promise<[string[], string]> {
    if (this.#command.openQuote !== undefined) return [[], line];
    const { state } = this.#session;
    let isKey = false;
    const keyspace = flagValue(readTypedLine(line).words, "--keyspace");
    const recent = (): readonly string[] => {
      isKey = true;
      return state.recentKeysIn(keyspace ?? state.keyspaceName);
    };
    const completion = completeLine(line, { state }, recent);
    if (!isKey) return completion;
    const others = await this.#session.keysLike(readTypedLine(line).partial, keyspace);
    return completeLine(line, { state }, () => [...new Set([...recent(), ...others])]);
  }

  /**
   * Discards the rest of a paste, including a last line that still waits for Enter. Called after a command that
   * was not understood, or a session verb that failed. The remaining lines may then be part of a value or of a
   * transaction, or meant for another keyspace, so running them could delete a key.
   */
  async #dropPasted(stop: AbortSignal): Promise<void> {
    let count = 0;
    while (this.#lines.length > 0) {
      count += this.#lines.splice(0).length;
      await pauseFor(PASTE_GAP_MS, stop);
    }
    if (!this.#isClosed && this.#terminal.line !== "") {
      count++;
      this.#clearLine();
    }
    if (count === 0) return;
    this.#aside(() => this.#say(`(the next ${count === 1 ? "line was" : `${count} lines were`} not run)`));
  }

  #interrupt(): void {
    if (this.#running !== undefined) {
      this.#lines = [];
      this.#running.press();
    } else if (this.#command.openQuote !== undefined) {
      this.#command.clear();
      this.#clearLine();
      process.stdout.write("\n");
      this.#prompt();
    } else if (this.#terminal.line === "") {
      process.stdout.write("\n(type exit or Ctrl-D to leave)\n");
      this.#prompt();
    } else this.#clearLine();
  }

  #clearLine(): void {
    this.#terminal.write(null, { ctrl: true, name: "e" });
    this.#terminal.write(null, { ctrl: true, name: "u" });
  }

  /**
   * Handles the end of the connection to a replica. If that replica is the coordinator and is down, tells the
   * user.
   */
  async #onLost(replica: string): Promise<void> {
    const { state } = this.#session;
    // Report only the loss of the coordinator, and only between commands: a running command reports the failure
    // itself.
    if (replica !== state.coordinator || this.#running !== undefined || this.#output.isJson) return;
    const message = await this.#session.checkCoordinator(new Output({ isJson: false }).paintOut);
    if (message === undefined || this.#isClosed) return;
    this.#say(message);
  }

  /**
   * Prints a message. If no command is running, the message gets a line of its own, and the line being typed
   * is restored.
   */
  #say(message: string): void {
    if (this.#running === undefined) eraseLine(this.#terminal);
    process.stdout.write(`${wrapLine(message, widthOfTerminal(Deno.stdout))}\n`);
    if (this.#running === undefined) this.#prompt();
  }
}

/**
 * Returns the candidates for the last word of a line, and the text to replace, in readline's completer
 * format.
 */
export function completeLine(
  line: string,
  { state }: Pick<Session, "state">,
  keys: () => readonly string[] = () => state.recentKeys,
): [string[], string] {
  const { words, partial, begin } = readTypedLine(line);
  const grammar: Grammar = {
    commands: [...LINE_VERBS, ...SESSION_VERBS],
    aliases: new Map([...ALIASES, ...SESSION_ALIASES]),
    flags: LINE_FLAGS,
    knowledge: {
      keyspaces: [...state.cluster.keyspaces.keys()],
      replicas: state.cluster.replicas,
      get keys() {
        return keys();
      },
      levelsOf: (name = state.keyspaceName) => state.levelsIn(name),
    },
  };
  const completion = complete(words, partial, grammar);
  const texts = completion === "files" ? [] : completion.map(({ text }) => quoteWord(text));
  // A single candidate completes the word, so add a space.
  return [texts.length === 1 ? [`${texts[0]} `] : texts, line.slice(begin)];
}

/** Erases the prompt and the line being typed from the screen. */
function eraseLine(terminal: Interface): void {
  moveCursor(process.stdout, 0, -terminal.getCursorPos().rows);
  cursorTo(process.stdout, 0);
  clearScreenDown(process.stdout);
}
