/**
 * `deno task measure`: measures the simulator by the share of the planted bugs that random seeds find.
 *
 * All of the task lies in this folder, so that a copy of the folder can measure an earlier commit.
 * @module
 */
import { type Flags, parseArguments, UsageError } from "../../src/cli/text/arguments.ts";
import { flagLines } from "../../src/cli/text/help_text.ts";
import { print, printError } from "../print.ts";
import { commitName, ROOT } from "../repository.ts";
import { runTask } from "../task.ts";
import { BUG_NAMES, type BugName } from "./bugs.ts";
import { HARMFUL_BUGS } from "./harm.ts";
import { PlantedCopy } from "./planted_copy.ts";
import { LOST_SEEDS_MAX, type SearchResult, searchSeeds } from "./random_search.ts";
import type { SeedOutcome } from "./seed_outcome.ts";
import { SeedProcess } from "./seed_process.ts";

const FLAGS: Flags = {
  seeds: { value: "N", help: "try at most this many seeds for each bug; default: 50" },
  from: { value: "SEED", help: "the first seed; default: 0" },
  timeout: { value: "SECONDS", help: "a seed that runs longer has hung; default: 60" },
  cores: { value: "N", help: "number of bugs that are searched at once; default: one for each core" },
  json: { help: "print the results as JSON; other output goes to stderr" },
  help: { help: "show this text", short: "h" },
};

const USAGE = `deno task measure [BUG...] [flags]: counts the planted bugs that random seeds find

${flagLines(FLAGS).join("\n")}

Without names, the task takes the ${HARMFUL_BUGS.length} bugs that can lose data or give a wrong answer. It plants one at a time, and runs the
seeds of a soak without flags until a judge or an invariant fails. A crash, such as a TypeError, is no find. Nor is a seed
that also fails without the bug. After ${LOST_SEEDS_MAX} seeds that hang or end their process, the bug counts as missed.

Ctrl-C prints the results so far, and exits with 130. The exit code is 1 if a bug does not match the sources, and else 0.

  deno task measure
  deno task measure vote_twice forget_vote --from 5000 --seeds 200`;

const EXIT_STOPPED = 130;
const NAME_WIDTH = Math.max(...BUG_NAMES.map(({ length }) => length));
const SENTENCE_LENGTH_MAX = 140;

interface Options {
  readonly bugs: readonly BugName[];
  readonly from: number;
  readonly seeds: number;
  readonly cores: number;
  readonly timeoutMs: number;
}

interface Row extends SearchResult {
  readonly bug: BugName;
  /** Why the bug could not be planted. It then counts as missed. */
  readonly notPlanted?: string;
}

await runTask("measure", async (args) => {
  const { words, flags } = parseArguments(args, FLAGS);
  if (flags.has("help")) {
    print(USAGE);
    return 0;
  }
  const options = optionsOf(words, flags);
  const { bugs, from, seeds } = options;
  const say = flags.has("json") ? printError : print;
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, () => stop.abort());
  const rows: Row[] = [];
  await measure(options, stop.signal, (row) => {
    rows.push(row);
    say(describeRow(row));
  });
  const isStopped = stop.signal.aborted;
  const foundCount = rows.filter(({ found }) => found !== null).length;
  const percent = (100 * foundCount / Math.max(1, rows.length)).toFixed(1);
  if (isStopped) say(`stopped early: ${rows.length} of ${bugs.length} bugs`);
  say(`found ${foundCount} of ${rows.length} bugs (${percent} %) with seeds ${from} to ${from + seeds - 1}`);
  if (flags.has("json")) {
    rows.sort((a, b) => bugs.indexOf(a.bug) - bugs.indexOf(b.bug));
    print(JSON.stringify({ commit: commitName(), from, seeds, isStopped, foundCount, rows }));
  }
  if (isStopped) return EXIT_STOPPED;
  return rows.some(({ notPlanted }) => notPlanted !== undefined) ? 1 : 0;
});

function optionsOf(words: readonly string[], flags: ReadonlyMap<string, string>): Options {
  const number = (name: string, { fallback, min }: { fallback: number; min: number }): number => {
    const text = flags.get(name);
    if (text === undefined) return fallback;
    if (/^\d{1,15}$/.test(text) && Number(text) >= min) return Number(text);
    throw new UsageError(`--${name} ${text}: must be a whole number, at least ${min}`);
  };
  const named = [...new Set(words)].map((word) => {
    const bug = BUG_NAMES.find((name) => name === word);
    if (bug === undefined) throw new UsageError(`${word}: no such bug; known: ${BUG_NAMES.join(", ")}`);
    return bug;
  });
  return {
    bugs: named.length > 0 ? named : HARMFUL_BUGS,
    from: number("from", { fallback: 0, min: 0 }),
    seeds: number("seeds", { fallback: 50, min: 1 }),
    cores: number("cores", { fallback: navigator.hardwareConcurrency, min: 1 }),
    timeoutMs: 1000 * number("timeout", { fallback: 60, min: 1 }),
  };
}

/** Searches for the bugs, one on each core, until all are done or `signal` aborts. */
async function measure(options: Options, signal: AbortSignal, onRow: (row: Row) => void): Promise<void> {
  const { bugs, from, seeds, cores, timeoutMs } = options;
  const waiting = [...bugs];
  /** The outcomes of the seeds without a bug, which all cores share. */
  const unplantedOutcomes = new Map<number, Promise<SeedOutcome>>();
  const work = async (): Promise<void> => {
    // Use one copy for all bugs, so that Deno compiles only the changed files again.
    await using copy = await PlantedCopy.make([], ["src"]);
    await using unplanted = new SeedProcess(ROOT, { timeoutMs, signal });
    const runUnplanted = (seed: number): Promise<SeedOutcome> => {
      if (!unplantedOutcomes.has(seed)) unplantedOutcomes.set(seed, unplanted.run(seed));
      return unplantedOutcomes.get(seed)!;
    };
    for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
      const planting = await copy.plant(bug).catch(String);
      if (typeof planting === "string") {
        onRow({ bug, seedCount: 0, found: null, discounted: {}, notPlanted: planting });
        continue;
      }
      using _planting = planting;
      await using planted = new SeedProcess(copy.root, { timeoutMs, signal });
      const runPlanted = (seed: number): Promise<SeedOutcome> => planted.run(seed);
      onRow({ bug, ...await searchSeeds({ from, seeds, runPlanted, runUnplanted }) });
    }
  };
  // Wait for every core even after an error, so that each ends its processes and deletes its copy.
  const ends = await Promise.allSettled(Array.from({ length: Math.min(cores, bugs.length) }, work));
  for (const end of ends) if (end.status === "rejected" && !signal.aborted) throw end.reason;
}

function describeRow({ bug, seedCount, found, discounted, notPlanted }: Row): string {
  const name = bug.padEnd(NAME_WIDTH);
  if (notPlanted !== undefined) return `${name} not planted: ${firstLineOf(notPlanted)}`;
  const count = String(seedCount).padStart(3);
  const notes = Object.entries(discounted).map(([why, { length }]) => ` (${length} ${why})`).join("");
  if (found === null) return `${name} missed in ${count}${notes}`;
  return `${name} found in  ${count}${notes}  seed ${found.seed}, ${found.by}: ${
    firstLineOf(found.sentence)
  }`;
}

function firstLineOf(text: string): string {
  return text.split("\n")[0]!.slice(0, SENTENCE_LENGTH_MAX);
}
