/**
 * Validates the options passed to the methods of a test cluster. Why: `deno task test` does not check types.
 * @module
 */
import { type Level, LEVELS } from "../../protocol/level.ts";

/** The `typeof` of the value of each option, or "key" for a string or a number. */
export type Fields = Readonly<
  Record<string, "string" | "number" | "object" | "boolean" | "function" | "key">
>;

/** Options of `until`. */
export const UNTIL_FIELDS: Fields = { withinMs: "number", what: "string" };

/** Options of `assertConverged`. */
export const CONVERGENCE_FIELDS: Fields = { withinMs: "number" };

const ASK_FIELDS: Fields = { level: "string", keyspace: "string", through: "string" };

/** The kinds of faults, simulated or real, that use each field. All kinds use the fields that are missing here. */
const KINDS_USING: Readonly<Record<string, readonly string[]>> = {
  peers: ["partition", "one_way", "slow_link", "reset"],
  delayMs: ["slow_link", "copy", "delay"],
  skewMs: ["clock"],
  firstMs: ["slow_disk"],
  lastMs: ["slow_disk"],
  perMille: ["short_writes", "drop"],
  bytes: ["full_disk"],
  growthBytes: ["full_disk"],
  count: ["failed_sync", "copy", "restore"],
  change: ["reconfigure", "move"],
  seed: ["rot"],
};

/** Like `requireFields`, but accepts only those `fields` that the kind of the fault uses, or that are 0 or empty. */
export function requireFaultFields(fault: { readonly kind: string }, fields: Fields): void {
  const used = Object.entries(fields).filter(([name]) => KINDS_USING[name]?.includes(fault.kind) ?? true);
  const given = Object.entries<unknown>(fault).filter(([, value]) => value !== 0 && String(value) !== "");
  requireFields(`fault "${fault.kind}"`, Object.fromEntries(given), Object.fromEntries(used));
}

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
  if (Object.prototype.toString.call(given) !== "[object Object]") refuse(`got ${show(given)}`);
  for (const [name, value] of Object.entries(given as object)) {
    // An undefined option counts as left out, except for the name of a keyspace.
    if (value === undefined && !(name === "keyspace" && fields[name] === "string")) continue;
    if (!Object.hasOwn(fields, name)) refuse(`"${name}" is not one of them`);
    const types: unknown[] = fields[name] === "key" ? ["string", "number"] : [fields[name]];
    if (!types.includes(typeof value)) refuse(`${name} is ${show(value)}`);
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
