/**
 * Validates the options passed to the methods of a test cluster. Why: `deno task test` does not check types.
 * @module
 */
import { type Level, LEVELS } from "../../protocol/level.ts";

/** The `typeof` of the value of each option. */
export type Fields = Readonly<Record<string, "string" | "number" | "object" | "boolean" | "function">>;

/** Options of `until`. */
export const UNTIL_FIELDS: Fields = { withinMs: "number", what: "string" };

/** Options of `assertConverged`. */
export const CONVERGENCE_FIELDS: Fields = { withinMs: "number" };

const ASK_FIELDS: Fields = { level: "string", keyspace: "string", through: "string" };

/** Derives `Fields` from an object in which every option is set. */
export function fieldsOf(whole: object): Fields {
  return Object.fromEntries(Object.entries(whole).map(([name, value]) => [name, typeof value])) as Fields;
}

/** Throws `TypeError` for unknown or invalid options. Why: a misspelt option would have no effect. */
export function requireFields(call: string, given: unknown, fields: Fields): void {
  const names = Object.entries(fields).map(([name, type]) => `${name}: ${type}`);
  const refuse = (what: string): never => {
    throw new TypeError(`${call} accepts the options { ${names.join(", ")} }, but ${what}`);
  };
  if (typeof given !== "object" || given === null) refuse(`got ${show(given)}`);
  for (const [name, value] of Object.entries(given as object)) {
    if (!Object.hasOwn(fields, name)) refuse(`"${name}" is not one of them`);
    if (value !== undefined && typeof value !== fields[name]) refuse(`${name} is ${show(value)}`);
  }
}

/** Checks the options of a put, get or delete. */
export function requireAskOptions(call: string, given: { readonly level?: Level }): void {
  requireFields(call, given, ASK_FIELDS);
  const { level } = given;
  if (level === undefined || LEVELS.includes(level)) return;
  throw new TypeError(`no level "${level}"; known: ${LEVELS.join(", ")}`);
}

function show(value: unknown): string {
  return typeof value === "string" ? `"${value}"` : String(value);
}
