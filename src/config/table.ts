/** Reads the fields of a TOML table and collects all problems, instead of stopping at the first. @module */
import { advised, type Problem } from "../base/problem.ts";
import { fail } from "../base/failure.ts";
import { plainWord, ungrouped } from "../base/typed_text.ts";
import { parseSecret, problemWithoutSecrets } from "../protocol/secret_text.ts";

/** A problem in a configuration. */
export interface ConfigProblem extends Problem {
  /** The path of the key, such as `keyspace.main.replication`. */
  readonly path: string;
  /** For an unknown key: the keys that its table may have. */
  readonly known?: readonly string[];
  /**
   * `missing` is set by `Table.missing`, for example if the file has no `[[replica]]`. `no table` is set if a value
   * should be a table. In these cases, callers give other advice than to correct the line.
   */
  readonly kind?: "missing" | "no table";
  /** The offending value, which identifies the entry if several entries have the same path, such as `replica.id`. */
  readonly value?: string;
}

/** The allowed range of a number, and its default. */
export interface Range {
  readonly fallback: number;
  readonly min: number;
  readonly max: number;
}

/** The allowed values of a word or a flag, and its default. */
export interface Choice<T = string | boolean> {
  readonly fallback: T;
  readonly allowed: readonly T[];
}

/** The values that a key may have. */
export type Domain = Range | Choice;

/** One TOML table. */
export class Table {
  readonly #fields: Readonly<Record<string, unknown>>;
  readonly #path: string;
  readonly #problems: ConfigProblem[];

  constructor(value: unknown, path: string, problems: ConfigProblem[]) {
    this.#path = path;
    this.#problems = problems;
    const isTable = typeof value === "object" && value !== null && !Array.isArray(value);
    if (!isTable && value !== undefined) {
      this.problem("", { message: `${show(value)} is not a table`, kind: "no table" });
    }
    this.#fields = isTable ? value as Record<string, unknown> : {};
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#fields, name);
  }

  problem(name: string, given: string | Omit<ConfigProblem, "path">): void {
    const path = [this.#path, name].filter((part) => part !== "").join(".");
    this.#problems.push({
      path,
      ...problemWithoutSecrets(typeof given === "string" ? { message: given } : given),
    });
  }

  /** Reports that something required is absent. */
  missing(name: string, rule: string): void {
    this.problem(name, { message: `missing: ${rule}`, kind: "missing" });
  }

  text(name: string, form: RegExp, allowed: string): string {
    const value = this.#get(name);
    if (value === undefined) this.problem(name, advised("missing", `allowed: ${allowed}`));
    else if (typeof value !== "string" || !form.test(value)) {
      this.problem(name, advised(`${show(value)} is not allowed`, `allowed: ${allowed}`));
    } else return value;
    return "";
  }

  /**
   * Reads a word, such as a level name. Ignores case and surrounding whitespace. A number is read as text.
   */
  word(name: string, form: RegExp, allowed: string): string {
    const value = this.#get(name);
    const word = typeof value === "string" || typeof value === "number" ? plainWord(String(value)) : "";
    return form.test(word) ? word : this.text(name, form, allowed);
  }

  /** Reads a non-empty list of words. Ignores case and surrounding whitespace. */
  words(name: string, form: Pick<RegExp, "test">, allowed: string): string[] {
    const value = this.#get(name);
    const items: readonly unknown[] = Array.isArray(value) ? value : [];
    const words = items.map((item) => typeof item === "string" ? plainWord(item) : "");
    const wrong = words.findIndex((word) => !form.test(word));
    if (words.length > 0 && wrong < 0) return words;
    this.problem(name, advised(`${show(items[wrong] ?? value)} is not allowed`, `allowed: ${allowed}`));
    return [];
  }

  /** Reads the secret. Error messages never reveal any of its printable characters. */
  secret(name: string): string {
    const value = this.#get(name);
    const secret = typeof value === "string"
      ? parseSecret(value)
      : fail(advised("is not a string", "write it in quotes"));
    if (secret.ok) return secret.value;
    this.problem(name, secret.failure);
    return "";
  }

  /**
   * Reads a file path. `what` describes the file's content for the error message. The message omits the value,
   * because the user may have pasted the content, such as a private key, instead of the path.
   */
  filePath(name: string, what: string): string {
    const value = this.#get(name);
    if (typeof value === "string" && /^[^\0]{1,4096}$/s.test(value) && !value.includes("-----BEGIN")) {
      return value;
    }
    this.problem(name, advised("is not a path", `allowed: the path of a file with ${what}`));
    return "";
  }

  choice<T extends string>(name: string, { allowed, fallback }: Choice<T>): T {
    const value = this.#get(name);
    if (value === undefined) return fallback;
    const choice = allowed.find((candidate) =>
      candidate === (typeof value === "string" ? plainWord(value) : value)
    );
    if (choice === undefined) {
      this.problem(name, advised(`${show(value)} is not allowed`, `allowed: ${allowed.join(", ")}`));
    }
    return choice ?? fallback;
  }

  boolean(name: string, { fallback }: { fallback: boolean }): boolean {
    const value = this.#get(name);
    if (value === undefined) return fallback;
    const word = typeof value === "string" ? plainWord(value) : String(value);
    if (word === "true" || word === "false") return word === "true";
    this.problem(name, advised(`${show(value)} is not allowed`, "allowed: true, false"));
    return fallback;
  }

  integer(name: string, { fallback, min, max }: Range): number {
    const value = this.#get(name);
    if (value === undefined) return fallback;
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= min && value <= max) {
      return value;
    }
    const meant = ungrouped(show(value));
    this.problem(
      name,
      meant === undefined
        ? advised(`${show(value)} is not allowed`, `allowed: an integer from ${min} to ${max}`)
        : advised(`${show(value)} is a fraction`, `write ${meant}`),
    );
    return fallback;
  }

  table(name: string): Table {
    return new Table(this.#get(name), this.#join(name), this.#problems);
  }

  tables(name: string): Table[] {
    const value = this.#get(name);
    if (value === undefined) return [];
    if (!Array.isArray(value)) {
      this.problem(name, `must be written [[${name}]], with double brackets`);
      return [];
    }
    return value.map((item: unknown, index) =>
      new Table(item, `${this.#join(name)}[${index + 1}]`, this.#problems)
    );
  }

  namedTables(name: string): [string, Table][] {
    const value = this.#get(name);
    if (value === undefined) return [];
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      this.problem(name, `must be written [${name}.NAME]`);
      return [];
    }
    return Object.entries(value).map((
      [key, item],
    ) => [key, new Table(item, `${this.#join(name)}.${key}`, this.#problems)]);
  }

  refuseUnknown(known: readonly string[]): void {
    for (const name of Object.keys(this.#fields)) {
      if (!known.includes(name)) {
        this.problem(name, { ...advised("unknown key", `known here: ${known.join(", ")}`), known });
      }
    }
  }

  #get(name: string): unknown {
    return this.has(name) ? this.#fields[name] : undefined;
  }

  #join(name: string): string {
    return this.#path === "" ? name : `${this.#path}.${name}`;
  }
}

function show(value: unknown): string {
  return typeof value === "bigint" ? String(value) : JSON.stringify(value) ?? String(value);
}

/** The problems in one line. */
export function problemsText(problems: readonly ConfigProblem[]): string {
  return problems.map(({ path, message }) => `${path}: ${message}`).join("; ");
}
