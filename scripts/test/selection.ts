/** Finds the test files, and selects those that a command line asks for. @module */
import { join, relative } from "@std/path";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { ROOT } from "../repository.ts";

/** The files that test the program of `--shipped`. */
export const SHIPPED_LIST = "tests/shipped.txt";

/** The files that run in the gate, although their folders have quick tests. */
export const COSTLY_LIST = "tests/costly.txt";

export const COSTLY_FILES: readonly string[] = readList(COSTLY_LIST);

/** Tests of whole clusters in simulated time. */
export const SIMULATED_FOLDER = "tests/sim/";

/** The folders in `tests/` that `deno task ok` runs after the quick tests. */
export const GATE_FOLDERS = ["tests/smoke/", SIMULATED_FOLDER];

/** The folders that only `deno task test --all` and `deno task report` run, in this order. */
export const LONG_FOLDERS = ["tests/soak/", "tests/cluster/", "tests/browser/", "tests/scripts/"];

export interface Selection {
  readonly paths: readonly string[];
  /** Part of a test's name. */
  readonly name?: string;
}

/** The shortest run that has this file. */
export function runOf(path: string): "quick" | "gate" | "long" {
  const isIn = (folders: readonly string[]): boolean => folders.some((folder) => path.startsWith(folder));
  if (isIn(LONG_FOLDERS)) return "long";
  return isIn(GATE_FOLDERS) || COSTLY_FILES.includes(path) ? "gate" : "quick";
}

/** The text of each test file, by its `/`-separated path in the repository, in the order of the paths. */
export function readTestFiles(): Map<string, string> {
  const paths = [...testFilesIn(join(ROOT, "tests"))].sort();
  return new Map(paths.map((path) => [path, Deno.readTextFileSync(join(ROOT, path))]));
}

function* testFilesIn(directory: string): Generator<string> {
  for (const entry of Deno.readDirSync(directory)) {
    const path = join(directory, entry.name);
    if (entry.isDirectory) yield* testFilesIn(path);
    else if (entry.name.endsWith("_test.ts")) yield relative(ROOT, path).replaceAll("\\", "/");
  }
}

export function readShippedList(): string[] {
  return readList(SHIPPED_LIST);
}

function readList(path: string): string[] {
  const lines = Deno.readTextFileSync(join(ROOT, path)).split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}

/**
 * Selects files by parts of their paths, and tests by a part of their name. A name without a path is looked up
 * in the texts of the files, so that no other file has to be loaded. Throws `UsageError`.
 */
export function pickTests(filters: readonly string[], files: ReadonlyMap<string, string>): Selection {
  const all = [...files.keys()];
  const matching = (filter: string): string[] =>
    all.filter((path) => path.includes(filter.replace(/^\.\//, "")));
  const paths = [...new Set(filters.flatMap(matching))];
  const names = filters.filter((filter) => matching(filter).length === 0);
  if (names.length > 1) {
    throw new UsageError(
      `"${names.join('", "')}" match no test file; to filter by the name of a test, quote it`,
    );
  }
  const [name] = names;
  if (name === undefined) return { paths: filters.length > 0 ? paths : all };
  if (paths.length > 0) return { paths, name };
  const containing = all.filter((path) => files.get(path)!.includes(name));
  if (containing.length > 0) return { paths: containing, name };
  throw new UsageError(
    `no test file has "${name}" in its path or its text; if the name of the test is computed, name its file too`,
  );
}
