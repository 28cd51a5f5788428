/** Saves and loads the results of measurements. @module */
import { basename, join } from "@std/path";
import { UsageError } from "../../src/cli/text/arguments.ts";
import type { Machine } from "./machine.ts";
import type { Row } from "./measurement.ts";
import { type BenchOptions, coordinatorOf } from "./options.ts";
import { RESULTS_DIRECTORY } from "./paths.ts";

/** The saved results of one measurement. */
export interface Results {
  readonly format: typeof FORMAT;
  readonly takenAt: string;
  readonly machine: Machine;
  readonly load: {
    readonly rounds: number;
    readonly seconds: number;
    readonly generatorCount: number;
    /** The number of connections, or a text such as `one per client`. */
    readonly connections: number | string;
    readonly coordinator: string;
    /** Whether client libraries have made the requests. */
    readonly isLibrary?: true;
    readonly hasLease?: true;
    /** The file name of the compiled binary, or `source`. */
    readonly binary: string;
  };
  readonly rows: readonly Row[];
}

/** The figures of a measurement that has columns of its own. */
export interface Table {
  readonly remarks: readonly string[];
  readonly titles: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

/** A table in its saved form. */
export type SavedTable = Table & Omit<Results, "load" | "rows"> & { readonly binary: string };

const FORMAT = 1;
const SUFFIX = ".json";

/** The results of a measurement in their saved form. */
export function resultsOf(machine: Machine, options: BenchOptions, rows: readonly Row[]): Results {
  const { rounds, seconds, generatorCount, connectionCount, clientsPerConnection, binary } = options;
  const coordinators = new Set(options.operations.map((operation) => coordinatorOf(operation, options)));
  const clients = clientsPerConnection === 1 ? "client" : `${clientsPerConnection} clients`;
  const load = {
    rounds,
    seconds,
    generatorCount,
    connections: connectionCount ?? `one per ${clients}`,
    coordinator: [...coordinators].join(", ").replace(
      "all",
      options.isLibrary ? "the library's choice" : "each in turn",
    ),
    ...options.isLibrary && { isLibrary: true as const },
    ...options.hasLease && { hasLease: true as const },
    binary: basename(binary ?? "source"),
  };
  return { format: FORMAT, takenAt: new Date().toISOString(), machine, load, rows };
}

/** Adds to a table when and where it was measured. */
export function savedTableOf(machine: Machine, binary: string, table: Table): SavedTable {
  return { format: FORMAT, takenAt: new Date().toISOString(), machine, binary, ...table };
}

/** Saves results under a name, with one row on each line. Returns the path of the file. */
export function saveResults(
  name: string,
  { rows, ...head }: Results | SavedTable,
  directory = RESULTS_DIRECTORY,
): string {
  // Numbers are rounded to six digits. Why: further digits would be noise.
  const text = (value: unknown): string =>
    JSON.stringify(value, (_, part) => typeof part === "number" ? Number(part.toPrecision(6)) : part);
  const file = join(directory, name + SUFFIX);
  Deno.writeTextFileSync(file, `${text(head).slice(0, -1)},"rows":[\n${rows.map(text).join(",\n")}\n]}\n`);
  return file;
}

/** Loads the results saved under `name`. Throws `UsageError` if they are missing or have an old format. */
export function loadResults<Saved extends Results | SavedTable = Results>(
  name: string,
  directory = RESULTS_DIRECTORY,
): Saved {
  const names = [...Deno.readDirSync(directory)].filter((file) => file.name.endsWith(SUFFIX)).map((file) =>
    file.name.slice(0, -SUFFIX.length)
  ).sort();
  if (!names.includes(name)) {
    const known = names.join(" ") || "none; save some with --save NAME";
    throw new UsageError(`no saved results "${name}"; known: ${known}`);
  }
  const found: Saved = JSON.parse(Deno.readTextFileSync(join(directory, name + SUFFIX)));
  if (found.format === FORMAT) return found;
  throw new UsageError(`the results "${name}" have an old format; measure them again`);
}
