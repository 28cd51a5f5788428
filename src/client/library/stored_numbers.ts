/**
 * Keeps the digits of stored numbers through `updateJson`. Another language may have stored a number that JavaScript
 * would write differently: 1.0 as 1, or, *rounded*, 1234567890123456789 as 1234567890123456800.
 *
 * The program's function gets plain numbers. So a number of its result is matched with a stored one by its value and
 * its path. A stored object keeps its path if the function moves it.
 * @module
 */

const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

/** Matches each number of a JSON text, and some parts of its strings. */
const NUMBER = /(?<=^|[\s:,[])-?\d[\d.eE+-]*(?=$|[\s,\]}])/g;

/** Decimal numbers with at most this many significant digits are those that a program may well write by itself. */
const SHORT_DIGITS_MAX = 15;

/** A field of an object, or an element of an array. */
interface Field {
  readonly holder: object;
  readonly name: string;
}

interface StoredNumber extends Field {
  /** The number as it is written in the stored text. */
  readonly source: string;
}

/** What is known about the stored numbers that have one value in JavaScript. */
interface Spellings {
  readonly byPath: Map<string, string>;
  readonly byLabel: Map<string, string>;
  /** The digits that any number with this value needs; undefined unless the stored ones are rounded. */
  readonly rounded: string | undefined;
  /** Whether the stored numbers differ from each other, so that neither value nor path tells them apart. */
  readonly isAmbiguous: boolean;
  /** How many numbers with this value the result has had so far. */
  writtenCount: number;
}

/** The numbers of one stored JSON text, for writing one result. */
export class StoredNumbers {
  /** Where each object is in the stored value or, if the object is new, in the result. */
  readonly #fields = new Map<object, Field>();
  readonly #stored = new Set<object>();
  readonly #numbers = new Map<number, StoredNumber[]>();
  readonly #spellings = new Map<number, Spellings>();
  /** The source of each ambiguous number, by the getter of its field. */
  readonly #watched = new Map<unknown, string>();

  /** Like `JSON.parse`. */
  parse(text: string): unknown {
    if (text.matchAll(NUMBER).every(([source]) => String(Number(source)) === source)) return JSON.parse(text);
    const record = this.#record.bind(this);
    const root = JSON.parse(text, function (name, value, context?: { source: string }): unknown {
      record({ holder: this, name, source: context!.source }, value);
      return value;
    });
    for (const [value, numbers] of this.#numbers) this.#index(value, numbers);
    return root;
  }

  /**
   * For a replacer of `JSON.stringify`: returns the stored digits of a number as raw JSON, and any other value as it
   * is. Throws `TypeError` if it cannot tell which digits are right.
   */
  restore(field: Field, value: unknown): unknown {
    if (this.#spellings.size === 0) return value;
    if (isObject(value) && !this.#stored.has(value)) this.#fields.set(value, field);
    const source = typeof value === "number" ? this.#sourceOf(field, value) : undefined;
    return source === undefined ? value : rawJSON(source);
  }

  #record(number: StoredNumber, value: unknown): void {
    if (typeof value === "number") {
      if (!this.#numbers.has(value)) this.#numbers.set(value, []);
      this.#numbers.get(value)!.push(number);
    } else if (isObject(value)) {
      this.#fields.set(value, number);
      this.#stored.add(value);
    }
  }

  #index(value: number, numbers: readonly StoredNumber[]): void {
    if (numbers.every(({ source }) => source === String(value))) return;
    const { source } = numbers[0]!;
    const isAmbiguous = new Set(numbers.map((each) => surplusDigits(each.source, value))).size > 1;
    if (isAmbiguous) numbers.forEach((number) => this.#watch(number, value));
    this.#spellings.set(value, {
      byPath: new Map(numbers.map((each) => [this.#pathOf(each), each.source])),
      byLabel: new Map(numbers.map((each) => [this.#labelOf(each), each.source])),
      rounded: surplusDigits(source, value) === undefined ? undefined : source,
      isAmbiguous,
      writtenCount: 0,
    });
  }

  /**
   * Gives a field a getter that any assignment removes. Otherwise `ids.shift()` could put another stored number with
   * the same value into the field, unnoticed.
   */
  #watch({ holder, name, source }: StoredNumber, value: number): void {
    const get = (): number => value;
    const set = (value: unknown): object => Object.defineProperty(holder, name, { value, writable: true });
    Object.defineProperty(holder, name, { get, set });
    this.#watched.set(get, source);
  }

  #sourceOf(field: Field, value: number): string | undefined {
    const spellings = this.#spellings.get(value);
    if (spellings === undefined) return undefined;
    const { byPath, byLabel, rounded, isAmbiguous } = spellings;
    if (isAmbiguous) {
      const getter = Object.getOwnPropertyDescriptor(field.holder, field.name)?.get;
      return this.#watched.get(getter) ?? cannotTell(
        `several stored numbers round to ${value}`,
        "leave them in their fields, change the argument itself and return it",
      );
    }
    // Match an exact number such as 1.0 only under the same name, so that a counter which reaches 1 stays an integer.
    const matched = byPath.get(this.#pathOf(field)) ?? byLabel.get(this.#labelOf(field));
    spellings.writtenCount++;
    const isNew = matched === undefined || spellings.writtenCount > byPath.size;
    // Take a long number for a copy, but refuse a short one: 1 may be a copy of 1.000000000000000001, or just 1.
    if (isNew && rounded !== undefined && isShort(value)) {
      cannotTell(`a new ${value} may be a copy of the stored ${rounded}`, "write it with JSON.rawJSON");
    }
    const source = matched ?? rounded;
    // A map takes 0 and -0 for the same key.
    return Object.is(Number(source), value) ? source : undefined;
  }

  #pathOf({ holder, name }: Field): string {
    const parent = this.#fields.get(holder);
    return parent === undefined ? "" : this.#pathOf(parent) + JSON.stringify(name);
  }

  /** The name of a field or, for an element of an array, that of the array. */
  #labelOf({ holder, name }: Field): string {
    return Array.isArray(holder) ? this.#labelOf(this.#fields.get(holder)!) : name;
  }
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** The significant digits of a number. Two numbers with one value in JavaScript are equal if these digits are. */
function digitsOf(source: string): string {
  const digits = source.replace(/[eE].*|[-.]/g, "");
  return /[1-9](\d*[1-9])?/.exec(digits)?.[0] ?? "";
}

/** The digits of a stored number, unless it is just a spelling of `value`, such as C writes with the format %.17g. */
function surplusDigits(source: string, value: number): string | undefined {
  const digits = digitsOf(source);
  if (digits === digitsOf(String(value))) return undefined;
  const isFraction = Number.isFinite(value) && !Number.isInteger(value);
  return isFraction && digits === digitsOf(value.toPrecision(17)) ? undefined : digits;
}

function isShort(value: number): boolean {
  if (!Number.isFinite(value)) return true;
  return Math.abs(value) <= Number.MAX_SAFE_INTEGER && digitsOf(String(value)).length <= SHORT_DIGITS_MAX;
}

function cannotTell(reason: string, advice: string): never {
  throw new TypeError(
    `updateJson cannot tell which digits to write, because ${reason}, so nothing was written; ` +
      `${advice}, or change the text with update`,
  );
}
