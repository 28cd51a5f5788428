/** `deno task soak`: runs many simulated clusters, or with `--planted` searches for known bugs. @module */
import { SEARCHED_BUGS } from "./planted/bugs.ts";
import { isPlantedHere, PlantedCopy } from "./planted/planted_copy.ts";
import { hasEscaped, lookForPlanted, PLANTED_SEEDS_MAX, type PlantedRow } from "./planted/search.ts";
import { print, printError } from "./print.ts";
import { flagText } from "./sim/draw_flags.ts";
import { describeKept, keepFailure } from "./sim/failure_directory.ts";
import { previousRelease } from "./sim/previous_release.ts";
import { describeMarks, listMarks } from "./soak/mark_list.ts";
import { brokenRun, type RunSummary } from "./soak/run_summary.ts";
import { EXIT_STOPPED, runSeed, runShare, SoakProcesses } from "./soak/soak_processes.ts";
import { parseSoakOptions, type SoakOptions, USAGE } from "./soak/soak_options.ts";
import { describeSoak, runsToShrink, SoakTally } from "./soak/soak_tally.ts";
import { runTask } from "./task.ts";

/**
 * The starting seeds of the searches for each planted bug, as offsets from `--from`. Why: the result of a
 * single search depends too much on chance.
 */
const PLANTED_STARTS = [0, 1000];
const FIRST_PROGRESS_MS = 2000;
const PROGRESS_MS = 10_000;
const WORKER_FAILED = "a worker process failed; see its error on stderr";

await runTask("soak", async (args) => {
  const options = parseSoakOptions(args);
  if (options.isHelp) print(USAGE);
  else if (options.share !== undefined && options.isPlanted) await searchShare(options, options.share);
  else if (options.share !== undefined) await runShare(options, options.share);
  else if (options.isPlanted) return await soakPlanted(options);
  else if (options.bugs.length > 0 && !isPlantedHere()) {
    await using copy = await PlantedCopy.make(options.bugs);
    return await copy.run("scripts/soak.ts", args);
  } else return await soak(options);
  return 0;
});

async function soak(options: SoakOptions): Promise<number> {
  const { isJson, seeds, keep } = options;
  const say = isJson ? printError : print;
  // A release that cannot be loaded is one error, not a failure of every seed.
  if (options.isMixed) await previousRelease();
  const beganMs = performance.now();
  const secondsSoFar = (): number => (performance.now() - beganMs) / 1000;
  const tally = new SoakTally(await listMarks());
  let runCount = 0;
  let failedCount = 0;
  let progressMs = beganMs + FIRST_PROGRESS_MS;
  const onRun = (run: RunSummary): void => {
    tally.add(run);
    runCount++;
    if (run.wrong !== undefined) {
      failedCount++;
      say(`seed ${run.seed}: ${run.wrong}. Rerun: deno task sim ${run.seed}${flagText(options)}`);
    }
    if (performance.now() < progressMs) return;
    progressMs = performance.now() + PROGRESS_MS;
    const rate = (runCount / secondsSoFar()).toFixed(1);
    const total = seeds === Infinity ? "" : ` of ${seeds}`;
    printError(`${runCount}${total} seeds, ${failedCount} failed, ${rate} seeds/s`);
  };
  const processes = new SoakProcesses(new URL(import.meta.url), options, onRun, {
    onDeath: (seed, cause) => onRun(brokenRun(seed, cause)),
  });
  processes.stopOnSignal();
  const isComplete = await processes.ended();
  const { isStopped } = processes;
  const summary = tally.summary(secondsSoFar());
  for (const line of describeMarks(summary.marks)) say(line);
  say(`${isStopped ? "stopped early: " : ""}${describeSoak(summary)}`);
  for (const { seed } of isStopped ? [] : runsToShrink(summary.failed, keep)) {
    const kept = await keepFailure(await runSeed(seed, options), {
      root: "failure",
      name: String(seed),
      flags: options,
    });
    if (kept) say(`seed ${seed}: ${describeKept(kept)}`);
  }
  if (!isComplete) say(WORKER_FAILED);
  say(`${runCount - failedCount} passed, ${failedCount} failed`);
  if (isJson) print(JSON.stringify(summary));
  if (isStopped && failedCount === 0) return EXIT_STOPPED;
  return failedCount > 0 || !isComplete || runCount === 0 ? 1 : 0;
}

function plantedStarts({ from }: SoakOptions): number[] {
  return PLANTED_STARTS.map((start) => from + start);
}

/** Searches for every `cores`-th bug, beginning with the one at `share`, and prints each result. */
async function searchShare(options: SoakOptions, share: number): Promise<void> {
  for (const bug of SEARCHED_BUGS.filter((_, index) => index % options.cores === share)) {
    print(JSON.stringify(await lookForPlanted(bug, plantedStarts(options))));
  }
}

async function soakPlanted(options: SoakOptions): Promise<number> {
  const say = options.isJson ? printError : print;
  const startsTitle = `seeds from ${plantedStarts(options).join(", ")}`;
  say(`planted bug                 ${startsTitle.padEnd(27)} checkers`);
  const rows: PlantedRow[] = [];
  const processes = new SoakProcesses<PlantedRow>(new URL(import.meta.url), options, (row) => {
    rows.push(row);
    const names = row.counts.map((count) => count === null ? `none of ${PLANTED_SEEDS_MAX}` : String(count));
    say(`${row.bug.padEnd(27)} ${names.join(", ").padEnd(27)} ${row.judges.join(", ")}`);
  });
  processes.stopOnSignal();
  const isComplete = await processes.ended();
  if (!isComplete) say(WORKER_FAILED);
  const escapedCount = rows.filter(hasEscaped).length;
  if (processes.isStopped) say(`stopped early: ${rows.length} of ${SEARCHED_BUGS.length} bugs`);
  say(`${rows.length - escapedCount} passed, ${escapedCount} failed`);
  rows.sort((a, b) => SEARCHED_BUGS.indexOf(a.bug) - SEARCHED_BUGS.indexOf(b.bug));
  if (options.isJson) print(JSON.stringify(rows));
  if (processes.isStopped && escapedCount === 0) return EXIT_STOPPED;
  return escapedCount > 0 || !isComplete ? 1 : 0;
}
