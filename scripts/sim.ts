/** `deno task sim`: runs a seed or scenario file, or prints the trace hashes of many seeds. @module */
import { basename } from "@std/path";
import { stringify } from "smol-toml";
import { scenarioOf } from "../src/cli/judge/scenario_file.ts";
import { parseSeedRange, runLines, runSeeds, traceLine } from "../src/cli/judge/sim.ts";
import { type Flags, parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { scenarioDocument } from "../src/sim/scenario/document.ts";
import type { Scenario } from "../src/sim/scenario/scenario.ts";
import { runScenario } from "../src/sim/simulation.ts";
import type { ReleaseOf } from "../src/sim/world/release.ts";
import { BUG_NAMES, type BugName } from "./planted/bugs.ts";
import { isPlantedHere, PlantedCopy } from "./planted/planted_copy.ts";
import { print, printError } from "./print.ts";
import { type DrawFlags, flagText, scenarioOfSeed } from "./sim/draw_flags.ts";
import { describeKept, keepFailure } from "./sim/failure_directory.ts";
import { describeEachAlone, mixedReleases } from "./sim/mixed_releases.ts";
import { runTask } from "./task.ts";

const USAGE =
  `deno task sim SEED | FILE.toml [--toml | --shrink] [--strong] [--moves] [--lease] [--mixed] [--planted BUG,…]
deno task sim FIRST..LAST

Runs one simulated cluster from a seed or a scenario file. It prints every message, request and fault with its time in
milliseconds (not with --shrink), and finally \`trace HEX\`, a hash that is the same for every run of this scenario on the
same code. The exit code is 1 when a checker finds a violation. With FIRST..LAST it prints only "SEED HEX" for each seed.

  deno task sim 4711                 one run
  deno task sim 4711 | grep client   only the requests of the clients
  deno task sim 4711 --toml          print the scenario of the seed, to edit it; nothing runs
  deno task sim 4711 --shrink        after a violation, write a smaller scenario that still fails to failure/4711/
  deno task sim 4711 --strong        the same seed as in \`deno task soak --strong\`: every keyspace is strong
  deno task sim 4711 --moves         the same seed as in \`deno task soak --moves\`: members and copies change
  deno task sim 4711 --mixed         the same seed as in \`deno task soak --mixed\`: replicas also run the previous release;
                                     after a failure, it tells whether each release fails alone
  deno task sim tests/sim/scenarios/missed_write.toml
  deno task -q sim 1..100 > here.txt to compare with another machine or version of Deno
  deno task sim 0 --planted context_ignored --shrink
                                     run code with a planted bug, as an example of a failure

Bugs that can be planted: ${BUG_NAMES.join(", ")}.
The scenario of a seed then has the faults that the first bug needs to have an effect. Not every seed exposes every bug:
\`deno task soak --planted\` counts the seeds until a checker finds the bug.
`;

const FLAGS: Flags = {
  toml: { help: "print the scenario" },
  shrink: { help: "shrink a failure" },
  strong: { help: "make every keyspace strong" },
  moves: { help: "change the members and replication factors" },
  lease: { help: "give every keyspace a leader lease, and aim faults at it" },
  mixed: { help: "let each start of a replica run this checkout or the previous release" },
  planted: { value: "BUG,…", help: "plant bugs" },
  help: { help: "show this text", short: "h" },
};

/** Handles a command line. Resolves to the exit code. Throws `UsageError`. */
async function sim(args: readonly string[]): Promise<number> {
  const { words, flags } = parseArguments(args, FLAGS);
  if (flags.has("help")) {
    print(USAGE);
    return 0;
  }
  const name = words.join(" ");
  const range = parseSeedRange(name);
  if (range !== undefined) {
    const [flag] = flags.keys();
    if (flag !== undefined) {
      throw new UsageError(`--${flag} cannot be used with the range ${name}; use a single seed`);
    }
    return runSeeds(range, { line: print, note: printError }, { checksDisks: true });
  }
  const bugs = plantedIn(flags.get("planted"));
  if (bugs.length > 0 && !isPlantedHere()) {
    await using copy = await PlantedCopy.make(bugs);
    return await copy.run("scripts/sim.ts", args);
  }
  const drawFlags = {
    isStrong: flags.has("strong"),
    isMoving: flags.has("moves"),
    hasLease: flags.has("lease"),
    isMixed: flags.has("mixed"),
    bugs,
  };
  const scenario = await scenarioFor(name, drawFlags);
  if (flags.has("toml")) {
    print(stringify(scenarioDocument(scenario)));
    return 0;
  }
  const options = { name, drawFlags, isShrunk: flags.has("shrink") };
  return drawFlags.isMixed ? await runMixed(scenario, options) : await run(scenario, options);
}

interface SimOptions {
  /** The seed, or the path of the scenario file. */
  readonly name: string;
  readonly drawFlags: DrawFlags;
  readonly isShrunk: boolean;
  readonly releaseOf?: ReleaseOf;
}

/** Runs a scenario on mixed releases, and after a failure on each release alone. Resolves to the exit code. */
async function runMixed(scenario: Scenario, options: SimOptions): Promise<number> {
  const releaseOf = await mixedReleases(scenario);
  const code = await run(scenario, { ...options, releaseOf }).catch((cause: unknown) => {
    print(`the run ended with an error: ${Deno.inspect(cause)}`);
    return 1;
  });
  if (code !== 0) print((await describeEachAlone(scenario)).join("\n"));
  return code;
}

/** Runs a scenario, and prints its trace and result. Resolves to the exit code. */
async function run(
  scenario: Scenario,
  { name, drawFlags, isShrunk, releaseOf }: SimOptions,
): Promise<number> {
  const result = await runScenario(scenario, {
    releaseOf,
    onTrace: isShrunk ? undefined : (atMs, line) => print(traceLine(atMs, line)),
  });
  if (isShrunk && result.findings.length > 0) {
    const stem = name.endsWith(".toml") ? basename(name).slice(0, -".toml".length) : name;
    const kept = await keepFailure(result, { root: "failure", name: stem, flags: drawFlags });
    if (kept) print(describeKept(kept));
  }
  for (const line of runLines(result)) print(line);
  return result.findings.length > 0 ? 1 : 0;
}

function scenarioFor(name: string, flags: DrawFlags): Scenario | Promise<Scenario> {
  if (/^\d{1,15}$/.test(name)) return scenarioOfSeed(Number(name), flags);
  const flag = flagText({ ...flags, isMixed: false, bugs: [] }).split(" --")[1];
  if (flag === undefined) return scenarioOf(name);
  throw new UsageError(`--${flag} ${name}: this flag requires a seed, not a file`);
}

function plantedIn(text: string | undefined): readonly BugName[] {
  const names = text === undefined ? [] : text.split(",");
  return names.map((name) => {
    const found = BUG_NAMES.find((bug) => bug === name);
    if (found === undefined) {
      throw new UsageError(`--planted ${name}: no such bug; known: ${BUG_NAMES.join(", ")}`);
    }
    return found;
  });
}

await runTask("sim", sim);
