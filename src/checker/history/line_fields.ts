/**
 * Validates the fields of one object, such as a line of a history or a table in a scenario file, and records
 * the first problem.
 * @module
 */
import { plainWord } from "../../base/typed_text.ts";
import type { HeldVersion, HistoryVersion } from "./history.ts";

/** The valid values of a field. */
export interface FieldKind<T> {
  is(value: unknown): value is T;
  /** Describes the valid values in error messages. */
  readonly allowed: string;
  /** The placeholder that is returned for a missing or invalid required field. */
  readonly blank: T;
  /** Maps an alternative spelling, such as a word in a different letter case, to the valid value. */
  readonly meant?: (value: unknown) => unknown;
}

const NAME_CHARS_MAX = 200;
const NAMES_MAX = 1000;
const VERSIONS_MAX = 1000;
const SHOWN_CHARS_MAX = 40;
const COUNT_MAX = 1_000_000;

/** A time or a duration. */
export const MILLISECONDS: FieldKind<number> = {
  is: (value): value is number => typeof value === "number" && value >= 0 && value <= Number.MAX_SAFE_INTEGER,
  allowed: "a number of milliseconds, at least 0",
  blank: 0,
};

export const COUNT: FieldKind<number> = {
  is: (value): value is number => isInteger(value) && value >= 0 && value <= COUNT_MAX,
  allowed: `an integer from 0 to ${COUNT_MAX}`,
  blank: 0,
};

/** A client ID. */
export const CLIENT: FieldKind<number> = { is: isInteger, allowed: "an integer", blank: 0 };

/** Any valid Unicode text, including empty text. */
export const TEXT: FieldKind<string> = {
  is: (value): value is string => typeof value === "string" && value.isWellFormed(),
  allowed: "valid Unicode text",
  blank: "",
};

/** A name, such as the name of a replica, session or level. */
export const NAME: FieldKind<string> = {
  is: isName,
  allowed: `text of 1 to ${NAME_CHARS_MAX} characters`,
  blank: "",
};

/** Names, such as the names of replicas. */
export const NAMES: FieldKind<readonly string[]> = {
  is: (value): value is readonly string[] =>
    Array.isArray(value) && value.length <= NAMES_MAX && value.every(isName),
  allowed: `an array of at most ${NAMES_MAX} names`,
  blank: [],
};

/** A key as text or as an integer. */
export const KEY: FieldKind<string | number> = {
  is: (value): value is string | number => isInteger(value) || TEXT.is(value),
  allowed: "text or an integer",
  blank: "",
};

/** A value, or null for no value. */
export const VALUE: FieldKind<string | null> = {
  is: (value): value is string | null => value === null || TEXT.is(value),
  allowed: "valid Unicode text, or null for no value",
  blank: null,
};

/** A flag that is true if present. */
export const TRUE: FieldKind<true> = {
  is: (value): value is true => value === true,
  allowed: "true",
  blank: true,
};

export const VERSION: FieldKind<HistoryVersion> = {
  is: (value): value is HistoryVersion =>
    isObject(value) && Object.keys(value).length === 2 && isInteger(value["stamp"]) &&
    isName(value["origin"]),
  allowed: 'an object with "stamp", an integer, and "origin", a name',
  blank: { stamp: 0, origin: "" },
};

export const FLAG: FieldKind<boolean> = {
  is: (value): value is boolean => typeof value === "boolean",
  allowed: "true or false",
  blank: false,
};

export const VERSIONS: FieldKind<readonly HistoryVersion[]> = {
  is: (value): value is readonly HistoryVersion[] =>
    Array.isArray(value) && value.length <= VERSIONS_MAX && value.every(VERSION.is),
  allowed: `an array of at most ${VERSIONS_MAX} versions, each ${VERSION.allowed}`,
  blank: [],
};

/** Several versions with their values. */
export const SIBLINGS: FieldKind<readonly HeldVersion[]> = {
  is: (value): value is readonly HeldVersion[] =>
    Array.isArray(value) && value.length <= VERSIONS_MAX && value.every(isSibling),
  allowed:
    `an array of at most ${VERSIONS_MAX} versions, each ${VERSION.allowed}, and "value", text or null for a deletion`,
  blank: [],
};

/** Consistency levels with the number of replicas that each level needs. */
export const LEVELS: FieldKind<Readonly<Record<string, number>>> = {
  is: (value): value is Readonly<Record<string, number>> =>
    isObject(value) && Object.keys(value).length <= NAMES_MAX && Object.values(value).every(COUNT.is),
  allowed: "an object of level names, each with the number of replicas that it needs",
  blank: {},
};

/** A field whose value must be one of `words`. */
export function oneOf<const T extends string>(words: readonly [T, ...T[]]): FieldKind<T> {
  return {
    is: (value): value is T => words.some((word) => word === value),
    meant: (value) => words.find((word) => typeof value === "string" && plainWord(word) === plainWord(value)),
    allowed: words.join(", "),
    blank: words[0],
  };
}

/** The fields of one object. */
export class LineFields {
  readonly #fields: Readonly<Record<string, unknown>>;
  readonly #asked = new Set<string>();
  #problem: string | undefined;

  /** If `json` is not an object, records that as a problem and treats the line as having no fields. */
  constructor(json: unknown) {
    this.#fields = isObject(json) ? json : {};
    if (!isObject(json)) this.refuse(`${show(json)} is not an object; each line must be one JSON object`);
  }

  /** The first problem of this line. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Reads a required field. Returns `kind.blank` if the field is missing or invalid. */
  required<T>(name: string, kind: FieldKind<T>): T {
    return this.#take(name, kind) ?? kind.blank;
  }

  /** Reads an optional field. Returns undefined if the field is absent or invalid. */
  optional<T>(name: string, kind: FieldKind<T>): T | undefined {
    return Object.hasOwn(this.#fields, name) ? this.#take(name, kind) : this.#skip(name);
  }

  /**
   * Reads an optional field into an object for use with spread syntax. The object has a single property,
   * named by `as`, or is empty if the field is absent or invalid.
   */
  spread<T, const N extends string>(name: string, kind: FieldKind<T>, as: N): { [name in N]?: T } {
    const value = this.optional(name, kind);
    return (value === undefined ? {} : { [as]: value }) as { [name in N]?: T };
  }

  /** Records a problem in this line. Only the first problem is kept. */
  refuse(problem: string): void {
    this.#problem ??= problem;
  }

  /** Reports the first field that no caller requested. Its name is probably misspelt. */
  finish(): void {
    const unknown = Object.keys(this.#fields).find((name) => !this.#asked.has(name));
    if (unknown === undefined) return;
    this.refuse(
      `"${short(unknown)}" is unknown; allowed fields: ${[...this.#asked].join(", ")}`,
    );
  }

  #skip(name: string): undefined {
    this.#asked.add(name);
  }

  #take<T>(name: string, kind: FieldKind<T>): T | undefined {
    this.#asked.add(name);
    const value = Object.hasOwn(this.#fields, name) ? this.#fields[name] : undefined;
    if (kind.is(value)) return value;
    const meant = kind.meant?.(value);
    if (kind.is(meant)) return meant;
    const found = value === undefined ? "is missing" : `is ${show(value)}`;
    this.refuse(`"${name}" ${found}; allowed: ${kind.allowed}`);
    return undefined;
  }
}

function isSibling(value: unknown): value is HeldVersion {
  if (!isObject(value)) return false;
  const { value: content, ...version } = value;
  return VERSION.is(version) && VALUE.is(content);
}

function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isName(value: unknown): value is string {
  return TEXT.is(value) && value.length > 0 && value.length <= NAME_CHARS_MAX;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** A short text for a value in an error message. Nested values are not traversed. */
function show(value: unknown): string {
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  if (typeof value === "object" && value !== null) return "an object";
  return typeof value === "string" ? JSON.stringify(short(value)) : String(value);
}

function short(text: string): string {
  return text.length <= SHOWN_CHARS_MAX ? text : `${text.slice(0, SHOWN_CHARS_MAX)}…`;
}
