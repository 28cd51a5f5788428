/** `deno task soak`: runs many simulated clusters, or with `--planted` searches for known bugs. @module */
import { SEARCHED_BUGS } from "./planted/bugs.ts";
import { isPlantedHere, PlantedCopy } from "./planted/planted_copy.ts";
import { hasEscaped, lookForPlanted, PLANTED_SEEDS_MAX, type PlantedRow } from "./planted/search.ts";
import { print, printError } from "./print.ts";
import { flagText } from "./sim/draw_flags.ts";
import { describeKept, keepFailure } from "./sim/failure_directory.ts";
import { describeMarks, listMarks } from "./soak/mark_list.ts";
import { runSeed, runShare, SoakProcesses } from "./soak/soak_processes.ts";
import { parseSoakOptions, type SoakOptions, USAGE } from "./soak/soak_options.ts";
import { describeSoak, runsToShrink, SoakTally } from "./soak/soak_tally.ts";
import { runTask } from "./task.ts";

/**
 * The starting seeds of the searches for each planted bug, as offsets from `--from`. Why: the result of a
 * single search depends too much on chance.
 */
const PLANTED_STARTS = [0, 1000, 2000];
const FIRST_PROGRESS_MS = 2000;
const PROGRESS_MS = 10_000;
const EXIT_STOPPED = 130;

await runTask("soak", async (args) => {
  const options = parseSoakOptions(args);
  if (options.isHelp) print(USAGE);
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
  const beganMs = performance.now();
  const secondsSoFar = (): number => (performance.now() - beganMs) / 1000;
  const tally = new SoakTally(await listMarks());
  let runCount = 0;
  let failedCount = 0;
  let progressMs = beganMs + FIRST_PROGRESS_MS;
  const processes = new SoakProcesses(new URL(import.meta.url), options, (run) => {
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
  });
  let isStopped = false;
  const onSignal = (): void => {
    // A second signal makes the process exit at once.
    if (isStopped) Deno.exit(EXIT_STOPPED);
    isStopped = true;
    processes.stop();
  };
  for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, onSignal);
  const isComplete = await processes.ended();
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
  if (!isComplete) say("a worker process failed; see its error on stderr");
  say(`${runCount - failedCount} passed, ${failedCount} failed`);
  if (isJson) print(JSON.stringify(summary));
  if (isStopped && failedCount === 0) return EXIT_STOPPED;
  return failedCount > 0 || !isComplete || runCount === 0 ? 1 : 0;
}

async function soakPlanted({ from, isJson }: SoakOptions): Promise<number> {
  const say = isJson ? printError : print;
  const starts = PLANTED_STARTS.map((start) => from + start);
  say(`planted bug                 median (from ${starts.join(", ")})   checkers`);
  const rows: PlantedRow[] = [];
  for (const bug of SEARCHED_BUGS) {
    const row = await lookForPlanted(bug, starts);
    rows.push(row);
    const names = row.counts.map((count) => count === null ? `none of ${PLANTED_SEEDS_MAX}` : String(count));
    const shown = `${row.median ?? "none"} (${names.join(", ")})`;
    say(`${bug.padEnd(28)}${shown.padEnd(28)}${row.judges.join(", ")}`);
  }
  const escapedCount = rows.filter(hasEscaped).length;
  say(`${rows.length - escapedCount} passed, ${escapedCount} failed`);
  if (isJson) print(JSON.stringify(rows));
  return escapedCount > 0 ? 1 : 0;
}
