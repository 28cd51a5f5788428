/** Key handling that readline lacks: bracketed paste, and Ctrl-R to search the history. @module */
import process from "node:process";
import type { Interface } from "node:readline";

/** A key as readline reports it. */
interface Key {
  readonly name?: string;
  readonly ctrl?: boolean;
  readonly meta?: boolean;
  readonly code?: string;
}

type OnKey = (text: string | undefined, key: Key) => void;

/** Callbacks to the console. */
export interface LineKeysOptions {
  /** The lines of the history, oldest first. */
  history(): readonly string[];
  /** Whether no command is running, so that a search may start. */
  isIdle(): boolean;
  /** Redraws the prompt and the input line after a search. */
  onSearched(): void;
  /** Whether pasted text may be inserted into the line. If not, the console tells the user. */
  takesPaste(text: string): boolean;
}

/** Turns on bracketed paste. Some terminals do not support it. */
const MARK_PASTES = "\x1b[?2004h";
const NO_MARKS = "\x1b[?2004l";

/** Intercepts keystrokes before readline handles them. */
export class LineKeys {
  readonly #terminal: Interface;
  readonly #options: LineKeysOptions;
  /** The key handler of readline. */
  readonly #type: OnKey;
  #pasted: string | undefined;
  /**
   * Whether readline has reported the escape sequence that begins or ends a paste without its final ~. A ~ that comes
   * next is then dropped.
   */
  #isMarkOpen = false;
  #search: { query: string; index: number; readonly before: string } | undefined;

  constructor(terminal: Interface, options: LineKeysOptions) {
    this.#terminal = terminal;
    this.#options = options;
    const inner = terminal as unknown as { _ttyWrite: OnKey };
    this.#type = inner._ttyWrite.bind(terminal);
    inner._ttyWrite = (text, key): void => this.#onKey(text, key ?? {});
    if (Deno.env.get("TERM") === "dumb") return;
    process.stdout.write(MARK_PASTES);
    terminal.on("close", () => process.stdout.write(NO_MARKS));
  }

  #onKey(text: string | undefined, key: Key): void {
    if (this.#isMarkOpen) {
      this.#isMarkOpen = false;
      if (text === "~") return;
    }
    if (key.code?.startsWith("[200") || key.code?.startsWith("[201")) {
      this.#isMarkOpen = !key.code.endsWith("~");
      this.#onMark({ isBegin: key.code.startsWith("[200") });
    } else if (this.#pasted !== undefined) this.#pasted += text ?? "";
    else if (this.#search !== undefined) this.#onSearchKey(text, key);
    else if (key.ctrl === true && key.name === "r" && this.#options.isIdle()) {
      this.#search = { query: "", index: this.#options.history().length, before: this.#terminal.line };
      this.#show(this.#terminal.line);
    } else this.#type(text, key);
  }

  #onMark({ isBegin }: { readonly isBegin: boolean }): void {
    const text = this.#pasted?.replaceAll(/\r\n?/g, "\n");
    this.#pasted = isBegin ? "" : undefined;
    if (isBegin || text === undefined || text === "") return;
    this.#endSearch();
    // Insert the whole text at once. Why: tabs are then kept, and all lines are queued before the first one
    // finishes.
    if (this.#options.takesPaste(text)) this.#type(text, {});
  }

  #onSearchKey(text: string | undefined, key: Key): void {
    const search = this.#search!;
    const isCancelChord = key.ctrl === true && (key.name === "c" || key.name === "g");
    if (key.name === "escape" || isCancelChord) {
      this.#setLine(search.before);
      this.#endSearch();
    } else if (key.ctrl === true && key.name === "r") this.#find(search.query, search.index - 1);
    else if (key.name === "backspace") this.#find(search.query.slice(0, -1));
    else if (text !== undefined && !key.ctrl && !key.meta && !/\p{Cc}/u.test(text)) {
      this.#find(search.query + text, search.index);
    } else {
      this.#endSearch();
      this.#type(text, key);
    }
  }

  /**
   * Shows the most recent history line at or before index `last` that contains the query. If no line matches,
   * the displayed line does not change.
   */
  #find(query: string, last = Infinity): void {
    const lines = this.#options.history();
    const wanted = query.toLowerCase();
    let index = Math.min(last, lines.length - 1);
    while (index >= 0 && !lines[index]!.toLowerCase().includes(wanted)) index--;
    const search = this.#search!;
    search.query = query;
    if (index >= 0) search.index = index;
    this.#show(index < 0 ? this.#terminal.line : lines[index]!);
  }

  #show(line: string): void {
    this.#terminal.setPrompt(`search "${this.#search!.query}"> `);
    this.#setLine(line);
  }

  #setLine(line: string): void {
    this.#type(undefined, { ctrl: true, name: "e" });
    this.#type(undefined, { ctrl: true, name: "u" });
    if (line !== "") this.#type(line, {});
    const keepsCursor = true;
    this.#terminal.prompt(keepsCursor);
  }

  #endSearch(): void {
    if (this.#search === undefined) return;
    this.#search = undefined;
    this.#options.onSearched();
  }
}
