/** Runs a given scenario, or a scenario generated from a seed. Runs are deterministic. @module */
import { remediesOf } from "../view/remedies.ts";
import type { RunResult } from "./run_judges.ts";
import { drawScenario } from "./scenario/draw.ts";
import type { DrawOptions } from "./scenario/draw_options.ts";
import type { Scenario } from "./scenario/scenario.ts";
import { type InternalRunOptions, type RunOptions, SimRun } from "./sim_run.ts";

type SeedOptions = RunOptions & DrawOptions & Pick<InternalRunOptions, "checksDisks">;

/** Runs a scenario. Unless it is a user's file, `checksDisks` is on by default. */
export function runScenario(scenario: Scenario, options: InternalRunOptions = {}): Promise<RunResult> {
  return new SimRun(scenario, { checksDisks: !options.isFile, ...options, advise: remediesOf }).run();
}

/** Generates the scenario for a seed, and runs it. */
export function simulate(
  seed: number,
  { onTrace, marks, meter, checksDisks = true, ...drawn }: SeedOptions = {},
): Promise<RunResult> {
  return runScenario(drawScenario(seed, drawn), { onTrace, marks, meter, checksDisks });
}
