/** What the readers of files for `import` have in common. @module */
import type { BackupEntry } from "../entry.ts";

/** An entry, and the line on which it begins. */
export interface Row extends BackupEntry {
  readonly line: number;
  /** The keyspace that the file names for this entry, if any. */
  readonly keyspace?: string | undefined;
}

/**
 * How to read a file. Options that are undefined are detected from the content. If the content is ambiguous, the
 * import fails with a message that names the flag to add.
 */
export interface RowOptions {
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
  /** Whether the value is the whole row as a JSON object. */
  readonly isRowValue?: true | undefined;
  readonly delimiter?: string | undefined;
  readonly hasHeader?: true | undefined;
  readonly hasNoHeader?: true | undefined;
  readonly spaces?: "keep" | "trim" | undefined;
  readonly quotes?: "csv" | "none" | "backslash" | undefined;
  /** Whether cells that are missing at the end of a row count as empty. */
  readonly padsRows?: true | undefined;
  /** The prefix of the keys to import. Rows with other keys are not validated, and may be yielded without values. */
  readonly prefix?: string | undefined;
  /** Whether keys with a lease of etcd may be imported, although they will never expire. */
  readonly dropsExpiry?: boolean | undefined;
  /** Reports a warning. May be called many times with the same text. */
  readonly warn?: (text: string) => void;
  /** The number of lines at the start of the file that `--skip-lines` has removed before parsing. */
  readonly skipped: number;
}

export function isOutside(key: string, { prefix = "" }: RowOptions): boolean {
  return !key.startsWith(prefix);
}

/** The format and layout of a file are detected from about this many characters at its start. */
export const HEAD_CHARS = 256 * 1024;

/** The names of columns or fields, for a message. */
export function namesText(names: readonly string[]): string {
  const shown = names.slice(0, 12).map((name) => JSON.stringify(name.slice(0, 40)));
  return shown.join(", ") + (names.length > shown.length ? ", …" : "");
}

/** The filter of jq that selects a field, for use between the single quotes of a shell. */
export function jqField(name: string): string {
  return `.${/^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name).replaceAll("'", "\\u0027")}`;
}
