/** The flags of `deno task soak`. @module */
import { type Flags, parseArguments, UsageError } from "../../src/cli/text/arguments.ts";
import { flagLines } from "../../src/cli/text/help_text.ts";
import { BUG_NAMES, type BugName } from "../planted/bugs.ts";

const FLAGS: Flags = {
  seeds: { value: "N", help: "number of seeds; default: 200, or no limit with --seconds" },
  seconds: { value: "N", help: "start no more seeds after N seconds" },
  from: { value: "SEED", help: "the first seed; default: 0" },
  strong: { help: "make every keyspace strong; otherwise about two runs in five have one strong keyspace" },
  moves: { help: "change the members and replication factors of each cluster under client load" },
  lease: { help: "give every keyspace a leader lease, and aim faults at it" },
  mixed: { help: "let each start of a replica run this checkout or the previous release" },
  bug: { value: "BUG", help: "run code with this bug, to see what a failure looks like" },
  keep: { value: "N", help: "shrink at most this many failures, which may take a minute each; default: 3" },
  cores: { value: "N", help: "number of processes; default: one for each core" },
  planted: { help: "plant known bugs, one at a time, and count the seeds until a checker finds each" },
  json: { help: "print the results as JSON; other output goes to stderr" },
  help: { help: "show this text", short: "h" },
};

/** The text of `--help`. */
export const USAGE = `deno task soak [flags]: runs many simulated clusters

${flagLines(FLAGS).join("\n")}

The soak prints one line for each seed that fails, with the command that runs the seed again. At the end it lists the marks
(rare branches of the code) that no run reached. Then it shrinks the first failures and writes them to directories in failure/.
If a worker process dies, its seed counts as failed, and a new worker runs the remaining seeds.
Progress goes to stderr. Ctrl-C ends the soak early and prints the results so far, without shrinking.

With --planted, the soak searches for each bug twice: from the first seed, and from 1000 seeds later. It leaves out
bugs that random runs seldom find. Only --from, --cores and --json can be combined with --planted.

The exit code is 1 after a failure, or when a planted bug was not found, and 130 after Ctrl-C without a failure.

  deno task soak --seeds 200
  deno task soak --seconds 600 --strong
  deno task soak --seeds 100 --from 5000 --mixed
  deno task soak --seeds 20 --bug context_ignored
  deno task soak --planted`;

/** The options of a soak test. */
export interface SoakOptions {
  readonly seeds: number;
  readonly seconds: number;
  readonly from: number;
  readonly cores: number;
  readonly isStrong: boolean;
  readonly isMoving: boolean;
  readonly hasLease: boolean;
  readonly isMixed: boolean;
  /** Limit on the number of failures to shrink. */
  readonly keep: number;
  /** The bug that is planted in every run, if any. */
  readonly bugs: readonly BugName[];
  readonly isPlanted: boolean;
  readonly isJson: boolean;
  readonly isHelp: boolean;
  /**
   * The first seed of this worker process, as an offset from `from`. Undefined in the parent process.
   */
  readonly share: number | undefined;
}

/** Parses the command line. Throws `UsageError` if the arguments are invalid. */
export function parseSoakOptions(args: readonly string[]): SoakOptions {
  const { words, flags } = parseArguments(args, { ...FLAGS, share: { value: "N", help: "" } });
  if (words.length > 0) throw new UsageError(`soak takes only flags, not "${words[0]}"`);
  const unused = [...flags.keys()].find((name) =>
    !["planted", "from", "cores", "share", "json", "help"].includes(name)
  );
  if (flags.has("planted") && unused !== undefined) {
    throw new UsageError(`--${unused} with --planted: only --from, --cores and --json are allowed`);
  }
  const number = (name: string, fallback: number): number => {
    const text = flags.get(name);
    if (text === undefined || /^\d{1,15}$/.test(text)) return Number(text ?? fallback);
    throw new UsageError(`--${name} ${text}: must be a whole number`);
  };
  const bug = BUG_NAMES.find((name) => name === flags.get("bug"));
  if (flags.has("bug") && bug === undefined) {
    throw new UsageError(`--bug ${flags.get("bug")}: no such bug; known: ${BUG_NAMES.join(", ")}`);
  }
  return {
    seeds: number("seeds", flags.has("seconds") ? Infinity : 200),
    seconds: number("seconds", Infinity),
    from: number("from", 0),
    cores: Math.max(1, number("cores", navigator.hardwareConcurrency)),
    keep: number("keep", 3),
    isStrong: flags.has("strong"),
    isMoving: flags.has("moves"),
    hasLease: flags.has("lease"),
    isMixed: flags.has("mixed"),
    bugs: bug === undefined ? [] : [bug],
    isPlanted: flags.has("planted"),
    isJson: flags.has("json"),
    isHelp: flags.has("help"),
    share: flags.has("share") ? number("share", 0) : undefined,
  };
}

/** The command-line flags that pass these options to a worker process. */
export function runFlags(
  { seeds, seconds, from, cores, isStrong, isMoving, hasLease, isMixed, bugs, isPlanted }: SoakOptions,
): string[] {
  const common = ["--from", String(from), "--cores", String(cores)];
  if (isPlanted) return ["--planted", ...common];
  return [
    ...(seeds === Infinity ? [] : ["--seeds", String(seeds)]),
    ...(seconds === Infinity ? [] : ["--seconds", String(seconds)]),
    ...(isStrong ? ["--strong"] : []),
    ...(isMoving ? ["--moves"] : []),
    ...(hasLease ? ["--lease"] : []),
    ...(isMixed ? ["--mixed"] : []),
    ...bugs.flatMap((bug) => ["--bug", bug]),
    ...common,
  ];
}
