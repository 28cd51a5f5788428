/** Finds the test files, and selects those that a command line asks for. @module */
import { join, relative } from "@std/path";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { ROOT } from "../repository.ts";
import { AFTER_FILE } from "./registration.ts";

/** The files that run only with `--all` or a filter. */
export const SLOW_LIST = "tests/slow.txt";

/** The files and single tests that run only with `--dear`, `--all` or a filter. A test may be in a slow file. */
export const DEAR_LIST = "tests/dear.txt";

/** The files that test the program of `--shipped`. */
export const SHIPPED_LIST = "tests/shipped.txt";

export interface Selection {
  readonly paths: readonly string[];
  /** Part of a test's name. */
  readonly name?: string;
  /** In a run of the quick tests: the lines of `DEAR_LIST`. */
  readonly except?: readonly string[];
  /** In a run of the dear tests: the lines of `DEAR_LIST` that name tests of slow files. */
  readonly only?: readonly string[];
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

/** The paths in a list such as `SLOW_LIST`. */
export function readList(list: string): string[] {
  const lines = Deno.readTextFileSync(join(ROOT, list)).split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}

/** Selects the quick tests, or those and the dear ones, from all `paths`. */
export function pickListed(paths: readonly string[], { isDear }: { readonly isDear: boolean }): Selection {
  const slow = readList(SLOW_LIST);
  const dear = readList(DEAR_LIST);
  if (!isDear) {
    return { paths: paths.filter((path) => !slow.includes(path) && !dear.includes(path)), except: dear };
  }
  const fileOf = (line: string): string => line.split(AFTER_FILE)[0]!;
  const only = dear.filter((line) => slow.includes(fileOf(line)));
  const partly = only.map(fileOf);
  return { paths: paths.filter((path) => !slow.includes(path) || partly.includes(path)), only };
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
