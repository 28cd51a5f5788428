/** `deno task mutants`: makes small mechanical changes to the code, and lists those that no test notices. @module */
import { statSync } from "node:fs";
import { relative, resolve } from "@std/path";
import { Random } from "../src/base/random.ts";
import { type Flags, parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { flagLines } from "../src/cli/text/help_text.ts";
import type { Mutant } from "./mutants/mutant.ts";
import { tryMutant } from "./mutants/trial.ts";
import { CACHE, Workbench } from "./mutants/workbench.ts";
import { PlantedCopy } from "./planted/planted_copy.ts";
import { print } from "./print.ts";
import { ROOT } from "./repository.ts";
import { runTask } from "./task.ts";
import { COSTLY_FILES, readTestFiles, runOf, SIMULATED_FOLDER } from "./test/selection.ts";

const FLAGS: Flags = {
  sample: { value: "N", help: "try only N of the mutants" },
  seed: { value: "N", help: "decides the sample and its order (default 1)" },
  budget: { value: "SECONDS", help: "the CPU time of the tests for one mutant (default 6)" },
  tests: {
    value: "PART,…",
    help: "use the test files with one of these in their path (default: the quick and the simulated tests)",
  },
  help: { help: "show this text", short: "h" },
};

const HELP =
  `deno task mutants FILE… | MUTANT…: changes one expression at a time, and runs the tests that reach it

${flagLines(FLAGS).join("\n")}

A mutant swaps an operator, or drops a guard or a statement. Give its name, or FILE:LINE, to try it again.
The task first learns what each test reaches, and keeps that in ${CACHE} until the test file or a given file
changes. It needs sh, and exits with 1 unless all mutants are caught.

  caught      a test passes without the mutant, and with it fails twice or far exceeds its usual CPU time
  survived    the tests that fit into the budget pass
  unreached   no test evaluates the expression in its own process
  undecided   a failure was not confirmed, or the process was killed

  deno task mutants src/consensus/*.ts --sample 20 --tests tests/consensus
  deno task mutants src/consensus/lease.ts --budget 60`;

/** Returns the word with a path that is relative to the repository. Throws `UsageError`. */
function targetOf(word: string): string {
  const target = relative(ROOT, resolve(word));
  const file = fileOf(target);
  if (/^src\/.*\.ts$/.test(file) && statSync(ROOT + file, { throwIfNoEntry: false })) return target;
  throw new UsageError(`${word}: must be a TypeScript file in src, or one of its mutants`);
}

function fileOf(target: string): string {
  return target.split(":")[0]!;
}

function select(all: readonly Mutant[], targets: readonly string[]): Mutant[] {
  const matches = ({ name }: Mutant, target: string): boolean => `${name}:`.startsWith(`${target}:`);
  const unknown = targets.find((target) =>
    target.includes(":") && !all.some((mutant) => matches(mutant, target))
  );
  if (unknown) throw new UsageError(`${unknown}: there is no such mutant; has the file changed?`);
  return all.filter((mutant) => targets.some((target) => matches(mutant, target)));
}

function testPaths(parts?: readonly string[]): string[] {
  const isDefault = (path: string): boolean =>
    runOf(path) === "quick" || COSTLY_FILES.includes(path) || path.startsWith(SIMULATED_FOLDER);
  const paths = [...readTestFiles().keys()]
    .filter((path) => parts?.some((part) => path.includes(part)) ?? isDefault(path));
  if (paths.length === 0) throw new UsageError(`--tests ${parts}: matches no test file`);
  return paths;
}

await runTask("mutants", async (args) => {
  const { words, flags } = parseArguments(args, FLAGS);
  if (flags.has("help")) return print(HELP), 0;
  if (words.length === 0) throw new UsageError("name files in src, or mutants");
  const number = (name: string, fallback: number): number => {
    if (!flags.has(name)) return fallback;
    if (/^\d+$/.test(String(flags.get(name)))) return Number(flags.get(name));
    throw new UsageError(`--${name} ${flags.get(name)}: must be a whole number`);
  };
  const [size, seed, budget] = [number("sample", Infinity), number("seed", 1), number("budget", 6)];
  const targets = words.map(targetOf);
  const paths = testPaths(flags.get("tests")?.toString().split(","));

  await using copy = await PlantedCopy.make([]);
  const bench = new Workbench(copy.root);
  const all = await bench.findMutants([...new Set(targets.map(fileOf))].sort());
  const sample = new Random(seed).shuffle(select(all, targets)).slice(0, size);
  print(
    `${sample.length} of ${all.length} mutants, seed ${seed}; the tests for each are limited to about ${budget} s of CPU time`,
  );
  const records = await bench.learn(paths, all);
  const counts = { caught: 0, survived: 0, unreached: 0, undecided: 0 };
  for (const mutant of sample) {
    const { outcome, detail } = await tryMutant(mutant, records, budget * 1000, bench.run.bind(bench));
    counts[outcome]++;
    print(`${outcome.padEnd(9)} ${mutant.name}  ${detail}`);
    const change = `${bench.read(mutant.file).slice(...mutant.range)} → ${mutant.put}`;
    if (outcome !== "caught") print(`          ${change.replace(/\s+/g, " ")}`);
  }
  print(Object.entries(counts).map(([outcome, count]) => `${count} ${outcome}`).join(", "));
  return counts.caught === sample.length ? 0 : 1;
});
