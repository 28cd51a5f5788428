/**
 * `sim`: runs a simulated cluster from a seed, a range of seeds or a scenario file, and checks the run for
 * consistency violations.
 * @module
 */
import { renderTimeline } from "../../checker/timeline/timeline.ts";
import {
  type Finding,
  historyToShow,
  PROVES_NOTHING,
  type RunResult,
  runVerdict,
} from "../../sim/run_judges.ts";
import { runScenario, simulate } from "../../sim/simulation.ts";
import { type Arguments, UsageError } from "../text/arguments.ts";
import type { Output } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import type { LocalVerb } from "../text/verb.ts";
import { writeTimeline } from "./named_file.ts";
import { isScenarioFile, scenarioOf } from "./scenario_file.ts";
import { SCORE_FLAGS, scoreCommand } from "./score.ts";

/** `sim SEED|FIRST..LAST|FILE.toml`, and `sim --score FILE…` */
export const SIM: LocalVerb = {
  name: "sim",
  words: "SEED|FIRST..LAST|FILE.toml",
  summary: "runs a simulated cluster with faults, and checks its consistency",
  details:
    `Runs the real code on a simulated network, with simulated disks and clocks, under faults, in virtual time. SEED, a number
from 0 to 999999999999999, determines the whole run; FILE.toml is a scenario (see quartet help scenarios).
At the end the consistency checkers check the history
of the clients. The last line is "trace HEX": the same run of the same version always has the same HEX.

FIRST..LAST runs each of these seeds, and prints only "SEED HEX" for each: compare the output of two machines or two versions
of Deno with diff.

--trace prints every message, request and fault with its time in milliseconds. --timeline writes the history of one
keyspace as a web page, if possible of a keyspace with a violation. Exits with 1 if the result is "violated" or
"unknown", as when every request was invalid or FILE.toml left no time for a repair, and otherwise with 0. A step or fault
of FILE.toml that never acts gets a warning, and so does a field that its fault ignores.

--score runs each FILE.toml, or all scenarios in a directory, and prints a table: messages between replicas by cause,
unanswered requests, latencies, time without a leader. It exits with 1 if a checker finds a violation, if a scenario misses
one of its goals, or if a measure is more than 5 % worse than in scores.json in the directory of the first
FILE; very small differences do not count. --save writes scores.json.

In that table, unanswered counts requests whose outcome stayed unknown, and duplicates counts writes that were applied twice.
The columns from append to other divide the messages by cause: append carries entries, confirm is an append without entries,
appended is the reply to either, and detector is the failure detector. dials counts the attempts of replicas to connect to each
other. Fewer is better, as long as nothing fails and the time without a leader is short.

EXAMPLES
  quartet client sim 4711
  quartet client sim 4711 --trace | grep client
  quartet client sim 1..100 > here.txt
  quartet client sim scenario.toml --timeline run.html
  quartet client sim --score scenarios/
  quartet client sim --score lossy.toml crashes.toml --junit scores.xml`,
  flags: {
    trace: { help: "print every message, request and fault" },
    timeline: { value: "FILE", help: "write the history as a web page" },
    json: { help: "one JSON object on stdout, nothing else" },
    ...SCORE_FLAGS,
  },
  async run({ words, flags }: Arguments, output: Output): Promise<number> {
    if (flags.has("score")) return await scoreCommand({ words, flags }, output);
    const [name, ...rest] = words;
    if (name === undefined || rest.length > 0) {
      throw new UsageError(`sim takes a seed, range or FILE.toml, but ${words.length} arguments were given`);
    }
    const foreign = [...flags.keys()].find((flag) => !Object.hasOwn(SIM.flags, flag));
    if (foreign !== undefined) throw new UsageError(`sim takes no --${foreign}: it uses no cluster`);
    const orphan = ["save", "junit"].find((flag) => flags.has(flag));
    if (orphan !== undefined) throw new UsageError(`--${orphan} needs --score, as in sim --score FILE.toml`);
    const isTraced = flags.has("trace");
    if (isTraced && output.isJson) throw new UsageError("sim takes --trace or --json, not both");
    const range = parseSeedRange(name);
    if (range !== undefined) {
      const [flag] = flags.keys();
      if (flag !== undefined) throw new UsageError(`sim ${name} takes no --${flag}: it runs many seeds`);
      return runSeeds(range, output);
    }
    const scenario = await scenarioOf(name);
    const result = await runScenario(scenario, {
      checksDisks: false,
      isFile: isScenarioFile(name),
      onTrace: isTraced ? (atMs, line) => output.verbatim(traceLine(atMs, line)) : undefined,
    });
    const page = flags.get("timeline");
    if (page !== undefined) await writePage(page, result);
    // Warn of the scenario's steps and faults that had no effect, but only for a scenario file, whose author can
    // correct them. In a scenario that is generated from a seed, it is normal that some have no effect.
    const warnings = isScenarioFile(name) ? result.warnings : [];
    for (const warning of warnings) {
      output.note(`${output.paintErr.yellow("warning")}: ${printable(warning)}`);
    }
    if (output.isJson) output.json({ ...runObject(result, page), ...warnings.length > 0 && { warnings } });
    else for (const line of runLines(result)) output.line(line);
    if (page !== undefined) output.note(`timeline written to ${page}`);
    return result.findings.length > 0 ? 1 : 0;
  },
};

/** Formats one line of the trace, prefixed with its time. */
export function traceLine(atMs: number, line: string): string {
  return `${atMs.toFixed(3).padStart(10)} ${line}`;
}

/** The result of a run as lines of text. */
export function runLines(
  { findings, okCount, operationCount, simulatedMs, trace, overBudgetCount }: RunResult,
): string[] {
  const seconds = (simulatedMs / 1000).toFixed(1);
  const count = `${okCount} of ${operationCount} requests succeeded in ${seconds} simulated seconds`;
  const passed = okCount > 0
    ? `ok  ${count}; no violation found`
    : `${count}; no violation found, which proves nothing`;
  return [
    ...findings.flatMap((finding) => [
      `${labelOf(finding)}: ${printable(finding.headline ?? finding.sentence)}`,
      ...finding.headline === undefined ? [] : [`  ${printable(finding.sentence)}`],
    ]),
    findings.length === 0 ? passed : count,
    ...overBudgetCount > 0 ? [`searches over budget: ${overBudgetCount}`] : [],
    `trace ${trace}`,
  ];
}

function labelOf({ judge, kind }: Finding): string {
  return kind === PROVES_NOTHING ? "unknown" : `violated (${judge})`;
}

/** The object that `sim --json` prints. */
export function runObject(
  { scenario, findings, okCount, operationCount, simulatedMs, trace }: Omit<
    RunResult,
    "warnings" | "histories" | "faultCounts" | "judgedCounts" | "overBudgetCount"
  >,
  timeline: string | undefined,
): Record<string, unknown> {
  return {
    ok: findings.length === 0,
    scenario: scenario.name,
    seed: scenario.seed,
    operations: operationCount,
    done: okCount,
    simulated_ms: simulatedMs,
    findings: findings.map(({ judge, sentence }) => ({ judge, sentence })),
    trace_hash: trace,
    timeline,
  };
}

async function writePage(path: string, result: RunResult): Promise<void> {
  const { histories, findings } = result;
  const guilty = findings.find(({ keyspace }) => keyspace !== undefined && histories.has(keyspace));
  const history = historyToShow(result, guilty);
  if (history === undefined) throw new UsageError(`--timeline ${path}: this run has no client requests`);
  await writeTimeline(path, renderTimeline(history, runVerdict(result, history, guilty ?? findings[0])));
}

/** Seeds from `first` to `last`, inclusive. */
export interface SeedRange {
  readonly first: number;
  readonly last: number;
}

/**
 * Parses `FIRST..LAST`; undefined if the argument has another form. Throws `UsageError` if the range is
 * empty.
 */
export function parseSeedRange(word: string): SeedRange | undefined {
  const [, first, last] = /^(\d{1,15})\.\.(\d{1,15})$/.exec(word) ?? [];
  if (first === undefined || last === undefined) return undefined;
  const range = { first: Number(first), last: Number(last) };
  if (range.first <= range.last) return range;
  throw new UsageError(`${word}: the first seed is greater than the last; write ${last}..${first}`);
}

/** Runs each seed and prints `SEED HEX` with its trace hash. Returns exit code 1 if a seed failed. */
export async function runSeeds(
  { first, last }: SeedRange,
  output: { line(text: string): void; note(text: string): void },
  { checksDisks = false } = {},
): Promise<number> {
  let exitCode = 0;
  for (let seed = first; seed <= last; seed++) {
    const { trace, findings } = await simulate(seed, { checksDisks });
    output.line(`${seed} ${trace}`);
    for (const finding of findings) {
      output.note(`seed ${seed}: ${labelOf(finding)}: ${printable(finding.sentence)}`);
      exitCode = 1;
    }
  }
  return exitCode;
}
