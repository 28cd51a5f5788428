/** `--watches`: what many watches cost their program, the servers and other clients, beside etcd. @module */
import { setTimeout as sleep } from "node:timers/promises";
import { join } from "@std/path";
import { plural } from "../report/plural.ts";
import { ROOT } from "../repository.ts";
import { disposable } from "./interrupt.ts";
import { placesFor } from "./latency.ts";
import { LIBRARY_LOAD } from "./library/install.ts";
import type { LoadCommand } from "./load_command.ts";
import { LoadProcesses } from "./load_process.ts";
import type { System } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { type Report, tableReport } from "./report.ts";
import { spreadOf, spreadText, takeTurns } from "./rounds.ts";
import { build } from "./scans.ts";
import { ETCD, putsOn, start, type Store, STRONG } from "./steady.ts";
import { usageOf } from "./process_usage.ts";

const STORES: readonly Store[] = [STRONG, ETCD];
const CALLS_IN_FLIGHT = 64;
const WARM_UP_PUT_COUNT = 3000;
/** Resuming watches are this many changes behind, which is nearly all that a replica of quartet remembers. */
const BACKLOG_PUT_COUNT = 15_000;
/** The time for the servers to finish the work of one step before the next is measured. */
const SETTLE_MS = 1000;

/** One round on a new cluster. */
export interface WatchSample {
  readonly programCpuPercent: number;
  readonly serversCpuPercent: number;
  readonly putsPerSecond: number;
  readonly resetCount: number;
  readonly longestGetMs: number;
  readonly hasLeaderChanged: boolean;
  readonly medianDelayMs: number;
  readonly longestDelayMs: number;
}

export async function measureWatches(given: BenchOptions): Promise<Report> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-build-" });
  await using _built = disposable(() => Deno.remove(directory, { recursive: true }));
  const options = { ...given, binary: given.binary ?? join(await build(ROOT, directory), "quartet") };
  const { watchCount, valueSizes, rounds, seconds } = options;
  const contenders = STORES.map((store) => ({ name: store.name, take: () => takeSample(store, options) }));
  const [samples] = await takeTurns(rounds, [contenders]);
  return tableReport({
    remarks: [
      `${watchCount} watches, values of ${valueSizes[0]} bytes, ${plural(rounds, "round")} of ${seconds} s`,
    ],
    titles: ["median (min–max)", ...STORES.map(({ name }) => name)],
    rows: watchRows(samples!),
  });
}

/** One column for each store. */
export function watchRows(stores: readonly (readonly WatchSample[])[]): string[][] {
  const cells = (field: Exclude<keyof WatchSample, "hasLeaderChanged">, digits: number): string[] =>
    stores.map((samples) => spreadText(spreadOf(samples.map((sample) => sample[field])), digits));
  const leaderChanges = stores.map((samples) =>
    `${samples.filter(({ hasLeaderChanged }) => hasLeaderChanged).length} of ${samples.length}`
  );
  return [
    ["idle: the program's CPU, % of a core", ...cells("programCpuPercent", 1)],
    ["idle: the three servers' CPU, % of a core", ...cells("serversCpuPercent", 1)],
    [`puts a second, ${CALLS_IN_FLIGHT} in flight`, ...cells("putsPerSecond", 0)],
    ["watches that started over during these puts", ...cells("resetCount", 0)],
    ["resuming: a bystander's longest get, ms", ...cells("longestGetMs", 0)],
    ["resuming: rounds in which the leader changed", ...leaderChanges],
    ["one change reaches the median watcher, ms", ...cells("medianDelayMs", 0)],
    ["one change reaches the slowest watcher, ms", ...cells("longestDelayMs", 0)],
  ];
}

async function takeSample(store: Store, options: BenchOptions): Promise<WatchSample> {
  await using system = await start(store, options);
  const { load } = system;
  const command = { ...putsOn(system, store, options), keyCount: options.watchCount };
  const durationMs = 1000 * options.seconds;
  await putRecords(system, { ...command, operationCount: WARM_UP_PUT_COUNT });

  await load.ask({ ...command, probe: "watchOwnKeys" });
  await sleep(SETTLE_MS);
  const [programCpuPercent, serversCpuPercent] = await Promise.all([
    cpuPercent(load.pids, durationMs),
    cpuPercent(system.pids(), durationMs),
  ]);
  const putsPerSecond = await putRecords(system, { ...command, durationMs });
  const resetCount = await load.ask<number>({ probe: "countResets" });
  await load.ask({ probe: "closeWatches" });

  const delays = spreadOf(await load.ask<number[]>({ ...command, probe: "fanOut" }));
  await load.ask({ probe: "closeWatches" });

  return {
    programCpuPercent,
    serversCpuPercent,
    putsPerSecond,
    resetCount,
    medianDelayMs: delays.median,
    longestDelayMs: delays.max,
    ...await sampleResume(system, command),
  };
}

/** Resumes all watches at the leader, while another process reads there. */
async function sampleResume(
  system: System,
  command: LoadCommand,
): Promise<Pick<WatchSample, "longestGetMs" | "hasLeaderChanged">> {
  const leader = await system.leader!();
  const atLeader = { ...command, places: system.places.filter(({ id }) => id === leader) };
  await system.load.ask({ ...atLeader, probe: "markCursor" });
  await putRecords(system, { ...command, operationCount: BACKLOG_PUT_COUNT });
  await using bystander = new LoadProcesses(1, "node", [LIBRARY_LOAD]);
  await sleep(SETTLE_MS);
  await bystander.ask({ ...atLeader, probe: "beginGets" });
  await system.load.ask({ ...atLeader, probe: "resume" });
  const longestGetMs = await bystander.ask<number>({ probe: "endGets" });
  return { longestGetMs, hasLeaderChanged: await system.leader!() !== leader };
}

/** Puts new records, which nobody watches. Resolves to the puts a second. */
async function putRecords(system: System, command: LoadCommand): Promise<number> {
  const places = await placesFor(system, "leader");
  const result = await system.load.run({
    ...command,
    places,
    workload: "load",
    clientCount: CALLS_IN_FLIGHT,
  });
  if (result.errorCount > 0) throw new Error(`a put of ${system.name} has failed: ${result.firstError}`);
  return result.perSecond;
}

/** The CPU time that these processes use together from now on, in percent of one core. */
async function cpuPercent(pids: readonly number[], durationMs: number): Promise<number> {
  const usedMs = (): number => pids.reduce((sum, pid) => sum + usageOf(pid).cpuUs / 1000, 0);
  const usedBeforeMs = usedMs();
  const beganMs = performance.now();
  await sleep(durationMs);
  return 100 * (usedMs() - usedBeforeMs) / (performance.now() - beganMs);
}
