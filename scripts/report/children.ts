/** Runs the simulations of a test report, each in a separate process, and parses their results. @module */
import { freshSeed, ROOT } from "../repository.ts";
import type { OperatorSummary } from "../soak/operator_summary.ts";
import type { SoakSummary } from "../soak/soak_tally.ts";
import { InterruptedError } from "../test/run.ts";
import type { Ended, Scores } from "./report_data.ts";

/** The exit codes after Ctrl-C and SIGTERM. */
const INTERRUPTED = [130, 143];

/** The tests in `tests/soak/` run the fresh seeds before this one. */
function firstSeed(): number {
  return freshSeed() + 1000;
}

/** Runs simulated clusters. */
export function runSoak(seeds: number): Promise<Ended<SoakSummary>> {
  return asData<SoakSummary>("scripts/soak.ts", [
    "--from",
    String(firstSeed()),
    "--seeds",
    String(seeds),
    "--json",
  ]);
}

/** Runs simulated clusters with the reckless operator. */
export function runOperators(seeds: number): Promise<Ended<OperatorSummary>> {
  const first = firstSeed();
  return asData<OperatorSummary>("scripts/operator.ts", [`${first}-${first + seeds - 1}`, "--json"]);
}

/** Computes the scores of a strong keyspace in the scenarios of `tests/sim/ladder/`. */
export function runScores(): Promise<Ended<Scores>> {
  return asData<Scores>("main.ts", ["client", "sim", "--score", "tests/sim/ladder", "--json"]);
}

async function asData<T>(program: string, args: readonly string[]): Promise<Ended<T>> {
  const { code, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", program, ...args],
    cwd: ROOT,
    stdout: "piped",
    stderr: "inherit",
  }).output();
  if (INTERRUPTED.includes(code)) throw new InterruptedError(code);
  const last = new TextDecoder().decode(stdout).trimEnd().split("\n").at(-1) ?? "";
  if (!last.startsWith("{")) {
    throw new Error(
      `${program} ${
        args.join(" ")
      } ended with exit code ${code} and printed no results; its messages are above`,
    );
  }
  return { value: JSON.parse(last) as T, exitCode: code };
}
