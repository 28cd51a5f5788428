/**
 * Builds a verb from a declaration of its operands and flags.
 *
 * ```ts
 * export const TAIL: Verb = defineVerb({
 *   name: "tail",
 *   words: "KEY [LEVEL]",
 *   summary: "…",
 *   details: "…",
 *   operands: { key: WORD, level: LEVEL },
 *   flags: { for: durationFlag("stop after this time") },
 *   prepare: ({ key, level }, flags) => (call) => tail(call, { key, level, forMs: flags.for }),
 * });
 * ```
 *
 * Only the first mistake is reported. The order is: the subcommand, the number of operands, their values, the
 * combination of flags, their values, and what `prepare` checks.
 * @module
 */
import {
  type Arguments,
  type Flag,
  parseCommand,
  parseDurationMs,
  UsageError,
  wordCountError,
} from "./arguments.ts";
import type { Action, Verb } from "./verb.ts";

/** An operand takes from `min` to `max` words. Optional operands come last. */
export interface Operand<T> {
  readonly min: number;
  readonly max: number;
  /** Converts the words of the operand to its value. Throws `UsageError`. */
  parse(words: readonly string[]): T;
}

export const WORD: Operand<string> = { min: 1, max: 1, parse: ([word]) => word! };
export const OPTIONAL_WORD: Operand<string | undefined> = optional((word) => word);
export const OTHER_WORDS: Operand<readonly string[]> = { min: 0, max: Infinity, parse: (words) => words };

export function optional<T>(parse: (word: string) => T): Operand<T | undefined> {
  return { min: 0, max: 1, parse: ([word]) => word === undefined ? undefined : parse(word) };
}

export interface FlagRule extends Flag {
  /** Converts the value. `name` has no dashes. Throws `UsageError`. */
  readonly parse?: (text: string, name: string) => unknown;
  /** A flag that must be given with this one. */
  readonly needs?: string;
  /** A flag that must not be given with this one. */
  readonly excludes?: string;
}

export type FlagRules = Readonly<Record<string, FlagRule>>;

/** A flag whose value has the type `T`. */
export interface TypedFlag<T> extends FlagRule {
  readonly parse: (text: string, name: string) => T;
}

/** A duration, in milliseconds. */
export function durationFlag(help: string, minMs?: number): TypedFlag<number> {
  return { value: "TIME", help, parse: (text, name) => parseDurationMs(text, name, minMs) };
}

/**
 * The parsed values of flags. A switch is true or false. Any other flag has the result of its `parse`, or its text if
 * it has no `parse`, and is undefined if it was not given.
 */
export type FlagValues<Rules> = {
  readonly [Name in keyof Rules]: Rules[Name] extends TypedFlag<infer T> ? T | undefined
    : Rules[Name] extends { readonly value: string } ? string | undefined
    : boolean;
};

/** Checks the `needs` and `excludes` rules of the given flags, and parses their values. Throws `UsageError`. */
export function parseFlags<Rules extends FlagRules>(
  rules: Rules,
  given: Arguments["flags"],
): FlagValues<Rules> {
  for (const [name, { needs, excludes }] of Object.entries(rules)) {
    if (!given.has(name)) continue;
    if (needs !== undefined && !given.has(needs)) throw new UsageError(`--${name} needs --${needs}`);
    if (excludes !== undefined && given.has(excludes)) {
      throw new UsageError(`--${name} and --${excludes} cannot be used together`);
    }
  }
  const values: Record<string, unknown> = {};
  for (const [name, { value, parse }] of Object.entries(rules)) {
    const text = given.get(name);
    if (value === undefined) values[name] = text !== undefined;
    else if (text !== undefined) values[name] = parse === undefined ? text : parse(text, name);
  }
  return values as FlagValues<Rules>;
}

interface Declaration<Operands, Rules, Command> extends Omit<Verb, "flags" | "parse"> {
  /** The subcommands. One of them comes before the operands, and `prepare` gets it as `command`. */
  readonly commands?: readonly Command[];
  /**
   * The operands, in the order of the command line. A verb with several forms takes `OTHER_WORDS`, and counts the
   * words itself.
   */
  readonly operands: { readonly [Name in keyof Operands]: Operand<Operands[Name]> };
  readonly flags: Rules;
  /** Replaces the usual error for a wrong number of operands. */
  readonly countError?: typeof wordCountError;
  /**
   * Makes the checks that the declaration cannot express, and returns the verb's action. `given` also has the flags
   * that all verbs share. Throws `UsageError`.
   */
  prepare(
    operands: NoInfer<Operands & { readonly command: Command }>,
    flags: FlagValues<Rules>,
    given: Arguments,
  ): Action;
}

export function defineVerb<Operands, Rules extends FlagRules, const Command extends string = never>(
  declaration: Declaration<Operands, Rules, Command>,
): Verb {
  const { commands, operands, countError = wordCountError, prepare, ...verb } = declaration;
  return {
    ...verb,
    parse(given): Action {
      const words = [...given.words];
      const command = commands && parseCommand(verb.name, words.shift(), commands);
      const parts = Object.entries<Operand<unknown>>(operands)
        .map(([name, operand]) => ({ name, operand, own: words.splice(0, operand.max) }));
      if (words.length > 0 || parts.some(({ operand, own }) => own.length < operand.min)) {
        throw countError(verb, given.words);
      }
      const values = Object.fromEntries(parts.map(({ name, operand, own }) => [name, operand.parse(own)]));
      return prepare(
        { ...values as Operands, command: command! },
        parseFlags(verb.flags, given.flags),
        given,
      );
    },
  };
}

/** A `countError` for a verb without operands. */
export function strayWordError({ name }: { readonly name: string }, [word]: readonly string[]): UsageError {
  return new UsageError(`${name} takes no arguments, but "${word}" was given`);
}
