/**
 * `deno task fuzz`: attacks a local cluster, and checks that well-behaved clients are not affected.
 * @module
 */
import { keepDebuggerClosed } from "../src/cli/debugger.ts";
import { resolve } from "@std/path";
import { type Flags, parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { EXIT_MISUSE } from "../src/cli/text/exit_codes.ts";
import { flagLines } from "../src/cli/text/help_text.ts";
import { BYTES_PER_SECOND, OPEN_MAX } from "./fuzz/budget.ts";
import { fuzz, type FuzzRun } from "./fuzz/fuzz_run.ts";
import { reportLines } from "./fuzz/report.ts";
import { print, printError } from "./print.ts";

const FLAGS: Flags = {
  seconds: { value: "N", help: "duration of the run, divided among the clusters; default: 60" },
  seed: { value: "N", help: "determines the random choices; default: a random number, which is printed" },
  secret: {
    value: "WHICH",
    help: "whether the cluster has a secret: yes, no, or both in turn (the default)",
  },
  faults: {
    value: "WHICH",
    help: "whether clients may inject faults: yes, no, or both in turn (the default)",
  },
  tls: { help: "a cluster with a secret requires TLS, and most attackers use it" },
  rate: { value: "N", help: "maximum number of attacks per second; default: 20" },
  polite: { value: "N", help: "number of polite clients, which send only valid requests; default: 4" },
  binary: { value: "FILE", help: "run this compiled quartet instead of the sources" },
  data: {
    value: "DIR",
    help: "directory for the data of the clusters; default: the temporary directory of the system",
  },
  json: { help: "print one JSON object on stdout" },
  help: { help: "show this text", short: "h" },
};

const HELP = `deno task fuzz [flags]: starts four replicas, and attacks them while polite clients use them

${flagLines(FLAGS).join("\n")}

A run fails in these cases, among others:
  - A replica dies or does not answer.
  - A false replica, which answers at the address of a fifth member, gets a token or is accepted over TLS.
  - A replica refuses new clients after connections were reset before it accepted them.
  - A polite request fails or returns a wrong value.
  - An acknowledged write of a polite client is lost, or the replicas of a key do not converge.
  - The memory of a replica grows to more than 1.2 times its size after the warm-up.
  - Under attack, the p99 latency of polite requests is more than 3 ms, and more than 3 times as high as without an attack.

If a cluster runs for less than 30 s, latency is not checked, memory may grow to 2.5 times its size, and 2 % of the polite
requests may fail, or half of them if the fuzzer got too little processor time. The heap reaches its final size after some
minutes: if a short run reports growth, try a longer one.

Timeouts caused by a disk stall do not fail the run. If the disk stalls for more than 1 % of the time, the run
proves nothing about latency; choose another disk with --data.

Attackers send at most 1 MiB per second, because without a limit they would use all processors.
The same seed draws the same attacks in the same order, but their timing differs. The exit code is 1 on a violation.

  deno task fuzz --seconds 20 --seed 7
  deno task fuzz --seconds 3600 --binary dist/quartet
  deno task fuzz --secret no --faults yes --data /dev/shm`;

const SECONDS_MIN = 5;
const WHICH: Readonly<Record<string, readonly boolean[]>> = { yes: [true], no: [false], both: [true, false] };

/** The options of a fuzz run. The clusters run one after the other. */
export interface FuzzOptions extends Omit<FuzzRun, "hasSecret" | "hasFaults" | "onProgress"> {
  readonly clusters: readonly Pick<FuzzRun, "hasSecret" | "hasFaults">[];
  readonly data?: string;
  readonly isJson: boolean;
  readonly isHelp: boolean;
}

/** Parses the command line. Throws `UsageError`. */
export function parseFuzzOptions(args: readonly string[], drawnSeed: number): FuzzOptions {
  const { words, flags } = parseArguments(args, FLAGS);
  if (words.length > 0) throw new UsageError(`fuzz takes only flags, not "${words[0]}"`);
  const integer = (name: string, fallback: number, min: number, max: number): number => {
    const text = flags.get(name) ?? String(fallback);
    const value = /^\d{1,15}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    throw new UsageError(`--${name} ${text}: allowed: ${min} to ${max}`);
  };
  const which = (name: string): readonly boolean[] => {
    const text = flags.get(name) ?? "both";
    if (Object.hasOwn(WHICH, text)) return WHICH[text]!;
    throw new UsageError(`--${name} ${text}: allowed: yes, no, both`);
  };
  const [secrets, faults] = [which("secret"), which("faults").toReversed()];
  // Not all combinations are run. Why: two clusters are enough to cover each value once.
  const clusters = Array.from({ length: Math.max(secrets.length, faults.length) }, (_, index) => ({
    hasSecret: secrets[index % secrets.length]!,
    hasFaults: faults[index % faults.length]!,
  }));
  return {
    isHelp: flags.has("help"),
    isJson: flags.has("json"),
    seconds: integer("seconds", 60, SECONDS_MIN * clusters.length, 7 * 86_400),
    seed: integer("seed", drawnSeed, 0, Number.MAX_SAFE_INTEGER),
    politeCount: integer("polite", 4, 1, 64),
    rate: integer("rate", 20, 1, 1000),
    wantsTls: flags.has("tls"),
    binary: flags.get("binary"),
    data: flags.get("data"),
    clusters,
  };
}

async function main(args: readonly string[]): Promise<number> {
  const drawnSeed = Math.floor(Math.random() * 2 ** 32);
  const { clusters, data, isHelp, isJson, ...options } = parseFuzzOptions(args, drawnSeed);
  const { seed, seconds, rate, politeCount } = options;
  if (isHelp) {
    print(HELP);
    return 0;
  }
  if (Deno.build.os !== "linux") throw new UsageError("fuzz reads /proc, which only Linux has");
  if (data !== undefined) {
    const { isDirectory } = await Deno.stat(data).catch(() => ({ isDirectory: false }));
    if (!isDirectory) throw new UsageError(`--data ${data}: no such directory; create it first`);
    Deno.env.set("TMPDIR", resolve(data));
  }
  printError(
    `seed ${seed}: ${seconds} s, ${politeCount} polite clients; attackers are limited to ${rate} attacks and ` +
      `${BYTES_PER_SECOND} bytes a second, and to ${OPEN_MAX} connections at a time`,
  );
  const runs = [];
  for (const cluster of clusters) {
    const secret = cluster.hasSecret
      ? `with a secret${options.wantsTls ? " and TLS" : ""}`
      : "without a secret";
    const name = `${secret}, faults ${cluster.hasFaults ? "on" : "off"}`;
    const { summary, directory } = await fuzz({
      ...options,
      ...cluster,
      seconds: seconds / clusters.length,
      onProgress: (line) => printError(`${name}: ${line}`),
    });
    runs.push({ ...cluster, ...summary });
    if (!isJson) print(reportLines(name, summary, directory).join("\n"));
  }
  const failedCount = runs.filter(({ violations }) => violations.length > 0).length;
  if (isJson) print(JSON.stringify({ seed, seconds, rate, runs }));
  if (failedCount > 0) {
    const flags = args.includes("--seed") ? args : [...args, "--seed", seed];
    printError(`Rerun: deno task fuzz ${flags.join(" ")}`);
  }
  // CI reads the numbers in the last line.
  if (!isJson) print(`${runs.length - failedCount} passed, ${failedCount} failed`);
  return failedCount > 0 ? 1 : 0;
}

if (import.meta.main) {
  keepDebuggerClosed();
  try {
    Deno.exitCode = await main(Deno.args);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    printError(`error: ${error.message}`);
    Deno.exitCode = EXIT_MISUSE;
  }
}
