/**
 * The process behind `SeedProcess`. Its argument is the URL of a `simulation.ts`. It reads a seed from each line of
 * stdin, runs it as a soak without flags does, and prints the outcome as a line of JSON.
 * @module
 */
import { linesOf } from "../../src/cli/console/script.ts";
import type { Finding } from "../../src/sim/run_judges.ts";
import type * as Simulation from "../../src/sim/simulation.ts";
import { print } from "../print.ts";
import { outcomeOf } from "./seed_outcome.ts";

const VIOLATED = "VIOLATED ";

const { simulate }: typeof Simulation = await import(Deno.args[0]!);

/** The errors of promises that nobody awaits. They would end the process, although an invariant may be among them. */
const rejections: Finding[] = [];
addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  rejections.push(thrown(event.reason));
});

for await (const line of linesOf(Deno.stdin.readable)) {
  const seed = Number(line);
  const findings = await simulate(seed).then((result) => result.findings, () => findingsOfAborted(seed));
  // Let the event loop turn, because unhandled rejections are reported only then.
  await new Promise((resolve) => setTimeout(resolve));
  print(JSON.stringify(outcomeOf([...rejections.splice(0), ...findings])));
}

/** Repeats a run that has ended with an error. Such a run returns no findings, but its trace has the first one. */
async function findingsOfAborted(seed: number): Promise<Finding[]> {
  const findings: Finding[] = [];
  const onTrace = (_atMs: number, line: string): void => {
    if (line.startsWith(VIOLATED)) findings.push(thrown(line.slice(VIOLATED.length)));
  };
  await simulate(seed, { onTrace }).catch((error) => findings.push(thrown(error)));
  return findings;
}

function thrown(cause: unknown): Finding {
  return { judge: "simulator", kind: "aborted", sentence: String(cause), operations: [] };
}
