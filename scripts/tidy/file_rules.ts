/** Rules about the name and the location of each file. @module */
import type { Problem } from "./problem.ts";
import type { SourceText } from "./source_text.ts";

/** Words that say nothing about the content of a file. */
const EMPTY_NAMES = new Set(["util", "utils", "helper", "helpers", "common", "manager", "managers", "misc"]);
const BARRELS = new Set(["index.ts", "mod.ts"]);

/** The files and directories that may be at the top of the repository, in addition to dot files. */
const TOP_LEVEL = [
  "deno.json",
  "deno.lock",
  "package.json",
  "main.ts",
  "src",
  "tests",
  "scripts",
  "cluster.toml",
  "README.md",
  "LICENSE",
];

/** Checks the name of a file. */
export function checkFile(file: SourceText): Problem[] {
  const problems: Problem[] = [];
  const report = (line: number, rule: string, wayOut: string): void =>
    void problems.push({ path: file.path, line, rule, wayOut });
  const segments = file.path.split("/");
  const name = segments.at(-1)!;
  if (BARRELS.has(name)) report(1, `${name} is a barrel file`, "import the file that declares the name");
  for (const segment of segments) {
    const empty = segment.replace(/(\.d)?\.ts$/, "").split("_").find((part) => EMPTY_NAMES.has(part));
    if (empty) {
      report(
        1,
        `the path contains "${empty}", which does not describe a file`,
        "name the file after its content",
      );
    }
  }
  if (!/^[a-z0-9_.]+$/.test(name)) {
    report(1, `${name} is not snake_case`, "use only lower case, digits and _");
  }
  return problems;
}

/**
 * Finds files and directories that do not belong at the top of the repository. `paths` contains all tracked
 * files.
 */
export function checkTopLevel(paths: readonly string[]): Problem[] {
  const entries = new Set(paths.map((path) => path.split("/")[0]!));
  return [...entries].filter((entry) => !entry.startsWith(".") && !TOP_LEVEL.includes(entry)).map((
    entry,
  ) => ({
    path: entry,
    line: 1,
    rule: "does not belong at the top level",
    wayOut: `only ${TOP_LEVEL.join(", ")} and dot files belong there`,
  }));
}
