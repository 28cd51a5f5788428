/**
 * Splits lines into words with shell-style quoting: 'single', "double", $'with escapes', and \ before
 * whitespace, a quote, # or \. There is no expansion.
 *
 * Text whose quotes or backslashes a shell would remove unexpectedly, such as {"a":1} or C:\temp, is
 * rejected, and the error shows how to quote the text.
 * @module
 */
import { withReadableIds } from "../../base/readable_ids.ts";
import { parseLevel } from "../../protocol/level.ts";
import { UsageError } from "../text/arguments.ts";
import { cut } from "../text/table.ts";

/** A command that may be incomplete. */
export interface TypedLine {
  /** The complete words, without their quotes. */
  readonly words: readonly string[];
  /** The last word, without its quotes; empty after a space. */
  readonly partial: string;
  /** Position in the line at which the last word begins. */
  readonly begin: number;
  /** The quote that is still open, or a backslash at the end. */
  readonly open?: Quote | "\\";
}

type Quote = "'" | '"';

const BLANK = /\s/;

/** Characters that may have a special meaning inside each kind of quotes. */
const SPECIAL: Readonly<Record<Quote, RegExp>> = { "'": /['\\]/g, '"': /["\\]/g };

/** Characters that a backslash outside quotes escapes. */
const ESCAPABLE = /[\s'"\\#]/;

/** Characters that need a backslash only in a shell. */
const SHELL_ONLY = /[$&;|<>!~`]/;

/** A network path such as "\\server\share": a shell would turn the first two backslashes into one. */
const NETWORK_PATH = /^"\\\\\w[^"\\]*\\\w/;

/** Maximum length of typed text in a message. Longer text is truncated or omitted. */
const SHOWN_MAX = 60;

/** Splits a command into words. Throws `UsageError`. */
export function splitWords(line: string): string[] {
  const reader = new WordReader();
  reader.add(line);
  return [...reader.end()];
}

/** Reads a line that is being typed. */
export function readTypedLine(line: string): TypedLine {
  const reader = new WordReader();
  reader.add(line);
  return reader.typed;
}

/** Whether a quote inside a multi-line value may have ended the value too early. */
export function endsTooEarly(text: string): boolean {
  if (!text.includes("\n")) return false;
  try {
    splitWords(text);
    return false;
  } catch (cause) {
    if (cause instanceof UsageError) return true;
    throw cause;
  }
}

/** Whether a line is empty or a comment. */
export function isBlankLine(line: string): boolean {
  return /^\s*(#|$)/.test(line);
}

/** A word without characters that are special to a shell or to `splitWords`. */
const PLAIN_WORD = /^[\p{L}\p{M}\p{N}_:.@%+,/-][\p{L}\p{M}\p{N}_:.@%+,/=-]*$/u;

/**
 * Quotes a key for a message. A key that looks like the id of a replica is always quoted, because the output
 * would otherwise show the key as an address (see `withReadableIds`).
 */
export function quoteKey(key: string): string {
  return PLAIN_WORD.test(key) && withReadableIds(key) !== key ? `'${key}'` : quoteWord(key);
}

/** Quotes a word so that `splitWords`, bash and zsh read it unchanged. */
export function quoteWord(word: string): string {
  if (PLAIN_WORD.test(word)) return word;
  if (/\p{Cc}/u.test(word)) {
    const text = word.replaceAll(/[\\']/g, "\\$&").replaceAll(/\p{Cc}/gu, (character) => {
      return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
    });
    return `$'${text}'`;
  }
  // Use double quotes only for a word without special characters. Why: a shell interprets \ $ ` and ! within
  // double quotes.
  if (word.includes("'") && !/["\\$`!]/.test(word)) return `"${word}"`;
  return `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Escapes within $'…'. */
const ESCAPES: Readonly<Record<string, string>> = {
  n: "\n",
  r: "\r",
  t: "\t",
  "\\": "\\",
  "'": "'",
  '"': '"',
};

/** Reads the words of one command, line by line. */
export class WordReader {
  readonly #words: string[] = [];
  #text = "";
  #open: Quote | "\\" | undefined;
  /** The first rejected word: the cause, where the word begins, and its index among the words. */
  #error: { readonly cause: string; readonly begin: number; readonly index: number } | undefined;
  /** The whitespace since the last word. */
  #gap = "";
  /** The whitespace character before the current word, if the character may be meant as part of the word. */
  #blankBefore: string | undefined;
  /** Position of the current word, and its text so far. */
  #begin: number | undefined;
  #partial = "";
  /**
   * Whether the current word has characters that are neither quoted nor escaped. The `--flag=` before a quote
   * and the $ of $'…' do not count.
   */
  #isBare = false;
  #quoteCount = 0;
  /** Whether the open quote allows escapes, as in $'a\u000ab'. */
  #isEscaped = false;
  /** The quote that was closed just before the current character. */
  #closed: Quote | undefined;
  /**
   * Whether the word joins differently quoted parts, as in 'it'"'"'s'. Such a word was written for a shell.
   */
  #isJoined = false;
  #hasQuotedBlank = false;
  /**
   * Whether the text before the first quote of the word is a name and a separator, as in user:'two words'.
   */
  #isNamed = false;

  /** A warning that quotes or backslashes were removed, as a shell would remove them. */
  warning: string | undefined;
  /** Whether a word after the first begins with #, which may be meant as a comment. */
  hasComment = false;
  /**
   * Maps a word to the unusual whitespace next to it, such as a no-break space, which the user may have meant as part
   * of the word.
   */
  readonly blanksBeside = new Map<string, string>();

  /** The command so far. */
  get typed(): TypedLine {
    return {
      words: this.#words,
      partial: this.#partial,
      begin: this.#begin ?? this.#text.length,
      ...(this.#open === undefined ? {} : { open: this.#open }),
    };
  }

  /**
   * The open quote, if the quoted text continues on the next line. A quote inside a word, as in `don't`,
   * never continues on the next line.
   */
  get openQuote(): Quote | undefined {
    return this.#error !== undefined || this.#open === "\\" || this.#isBare ? undefined : this.#open;
  }

  /** Reads more text. */
  add(text: string): void {
    const first = this.#text.length;
    this.#text += text;
    for (let at = 0; at < text.length; at++) {
      const character = text[at]!;
      if (this.#open === undefined && BLANK.test(character)) {
        if (this.#isBare && isForeign(character)) this.blanksBeside.set(this.#partial, character);
        this.#endWord();
        this.#gap += character;
        continue;
      }
      if (this.#begin === undefined) this.#beginWord(first + at, character);
      if (this.#open === undefined) {
        this.#onOutside(character);
        const isPath = character === '"' && NETWORK_PATH.test(text.slice(at, at + SHOWN_MAX));
        if (isPath) this.#reject("within double quotes \\\\ is one \\");
      } else if (this.#open === "\\") this.#onEscaped(character);
      else if (this.#isEscaped && character === "\\") at += this.#onEscape(text.slice(at + 1, at + 6));
      else if (character === this.#open) {
        this.#isEscaped = false;
        this.#closed = character;
        this.#open = undefined;
      } else if (this.#open === '"' && character === "\\" && /["\\]/.test(text[at + 1] ?? "")) {
        // Within double quotes a backslash escapes only " and \; in a shell also $ and `.
        this.#partial += text[++at];
      } else {
        // Read up to the next special character in one step. Why: a value may have millions of characters.
        const special = SPECIAL[this.#open];
        special.lastIndex = at + 1;
        const piece = text.slice(at, special.exec(text)?.index);
        this.#hasQuotedBlank ||= BLANK.test(piece);
        this.#partial += piece;
        at += piece.length - 1;
      }
    }
  }

  /** Ends the command and returns its words. Throws `UsageError`. */
  end(): readonly string[] {
    if (this.#error === undefined && this.#open === "\\") {
      throw new UsageError(
        "the line ends with a \\, which escapes the next character; write \\\\ for a \\",
      );
    }
    if (this.#error === undefined && this.#open !== undefined) {
      throw new UsageError(
        `the quote ${this.#open} is not closed; close it, or write \\${this.#open} for the character`,
      );
    }
    this.#endWord();
    if (this.#error !== undefined) {
      throw new UsageError(`${this.#error.cause}; ${this.#quotingAdvice(this.#error)}`);
    }
    return this.#words;
  }

  #beginWord(begin: number, character: string): void {
    this.#begin = begin;
    this.hasComment ||= character === "#" && this.#words.length > 0;
    const blank = this.#gap.at(-1) ?? "";
    // Decide whether the user may have meant unusual whitespace before this word, such as a no-break space, as part of
    // the word. Assume so only if the gap before the word begins with ordinary whitespace, and the word does not begin
    // with a quote. A lone no-break space between two words is just a separator.
    const mayBelong = isForeign(blank) && !isForeign(this.#gap[0]!) && !/['"]/.test(character);
    this.#blankBefore = mayBelong ? blank : undefined;
    this.#gap = "";
  }

  #onOutside(character: string): void {
    const closed = this.#closed;
    this.#closed = undefined;
    if (character === "\\") this.#open = character;
    else if (character === "'" || character === '"') {
      this.#open = character;
      if (++this.#quoteCount === 1) this.#isNamed = /^[^[{(<]*[:=/]$/.test(this.#partial);
      this.#isJoined ||= closed !== undefined && closed !== character;
      // Reject a doubled quote, as in 'it''s': CSV and SQL read it as one quote, but a shell removes both quotes.
      if (closed === character) this.#reject(`${closed}${closed} does not stand for a quote`);
      // A quote counts as the start of the word even after `--flag=` or the $ of $'…', so that the value of a
      // flag may be quoted like a word.
      const [, flag] = /^(--[a-z-]+=|)(\$?)$/.exec(this.#partial) ?? [];
      if (flag === undefined) return;
      this.#isEscaped = character === "'" && this.#isBare && this.#partial.endsWith("$");
      if (this.#isEscaped) this.#partial = flag;
      if (this.#partial === flag) this.#isBare = false;
    } else {
      this.#isBare = true;
      this.#partial += character;
    }
  }

  /** Reads the escape after a backslash within $'…', and returns its length. */
  #onEscape(text: string): number {
    const [, digits] = /^u([0-9a-fA-F]{4})/.exec(text) ?? [];
    const character = digits === undefined
      ? ESCAPES[text[0] ?? ""]
      : String.fromCharCode(parseInt(digits, 16));
    if (character === undefined) this.#reject(`within $'…' a \\ may only precede u n r t \\ ' "`);
    this.#partial += character ?? "";
    return digits === undefined ? 1 : 5;
  }

  #onEscaped(character: string): void {
    this.#open = undefined;
    this.#partial += character;
    if (SHELL_ONLY.test(character)) this.warning ??= `the \\ before ${character} is not stored`;
    else if (!ESCAPABLE.test(character)) this.#reject("outside quotes a \\ escapes the next character");
  }

  #endWord(): void {
    if (this.#begin === undefined) return;
    if (this.#isBare && this.#quoteCount > 0 && !this.#isJoined) this.#checkInnerQuotes();
    if (this.#blankBefore !== undefined) this.blanksBeside.set(this.#partial, this.#blankBefore);
    this.#words.push(this.#partial);
    this.#partial = "";
    this.#begin = this.#closed = undefined;
    this.#isBare = this.#isJoined = this.#hasQuotedBlank = false;
    this.#quoteCount = 0;
  }

  /**
   * Rejects a word that mixes quoted and unquoted text: a shell would remove the quotes, but in {"a":1} and
   * rock'n'roll they are meant as part of the text. The form user:'two words' only gets a warning.
   */
  #checkInnerQuotes(): void {
    if (this.#quoteCount === 1 && this.#isNamed && this.#hasQuotedBlank && this.#closed !== undefined) {
      this.warning ??= `the quotes are not stored: ${cut(this.#partial, SHOWN_MAX)}`;
    } else this.#reject("a quote within a word is ambiguous");
  }

  #reject(cause: string): void {
    this.#error ??= { cause, begin: this.#begin!, index: this.#words.length };
  }

  /**
   * Shows how to quote the rejected text. A value extends to the end of the line, excluding a trailing
   * consistency level.
   */
  #quotingAdvice({ begin, index }: { readonly begin: number; readonly index: number }): string {
    const rest = this.#text.slice(begin).trimEnd();
    if (rest.includes("\n")) {
      return `within '…' write '\\'' for a ', and within "…" write \\" for a "`;
    }
    const last = /\s+(\S+)$/.exec(rest);
    const value = last !== null && parseLevel(last[1]!) !== undefined ? rest.slice(0, last.index) : rest;
    const whole = index < 2 ? /^\S+/.exec(rest)![0] : value;
    // Remove double quotes that surround the whole text, because they are not meant as part of it.
    const text = /^"[^"]*"$/.test(whole) ? whole.slice(1, -1) : whole;
    return text.length > SHOWN_MAX ? "put the whole text in quotes" : `write ${quoteWord(text)}`;
  }
}

/** Joins lines into commands: quoted text may continue on the next line. */
export class CommandReader {
  #reader = new WordReader();
  #lines: string[] = [];

  /** The lines of an incomplete command. */
  get lines(): readonly string[] {
    return this.#lines;
  }

  /** The quote that is open after these lines. */
  get openQuote(): Quote | undefined {
    return this.#lines.length === 0 ? undefined : this.#reader.openQuote;
  }

  /**
   * Adds a line. `line` comes without its LF, but keeps its line end if that is a lone CR (see `splitLines`). Returns
   * the completed command, or undefined if quoted text continues on the next line.
   */
  add(line: string): string | undefined {
    if (this.#lines.length === 0 && isBlankLine(line)) return line;
    this.#reader.add(lineEndAfter(this.#lines.at(-1)) + line);
    this.#lines.push(line);
    if (this.#reader.openQuote !== undefined) return undefined;
    const command = this.#lines.map((each, at) => lineEndAfter(this.#lines[at - 1]) + each).join("");
    this.clear();
    return command;
  }

  /** Discards an incomplete command. */
  clear(): void {
    this.#reader = new WordReader();
    this.#lines = [];
  }
}

function lineEndAfter(line: string | undefined): string {
  return line === undefined || line.endsWith("\r") ? "" : "\n";
}

/**
 * Whether a whitespace character is unusual, such as a no-break space. Some editors and input methods insert
 * such characters.
 */
function isForeign(blank: string): boolean {
  return blank !== "" && !/[ \t\n]/.test(blank);
}
