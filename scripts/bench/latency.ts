/** `--latency`: how long a program waits for calls, for a watch and for a new leader, beside etcd and NATS. @module */
import { setTimeout as sleep } from "node:timers/promises";
import { join } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { printError } from "../print.ts";
import { plural } from "../report/plural.ts";
import { ROOT } from "../repository.ts";
import { Histogram } from "./histogram.ts";
import { disposable } from "./interrupt.ts";
import { CALLS_PER_SECOND, type CallTimes } from "./library/probes.ts";
import type { LoadCommand } from "./load_command.ts";
import type { System } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { type Report, tableReport } from "./report.ts";
import { spreadOf, spreadText, takeTurns } from "./rounds.ts";
import { build } from "./scans.ts";
import { ETCD, EVENTUAL, putsOn, start, type Store, STRONG } from "./steady.ts";
import { startStealMeter } from "./steal.ts";
import { PEERS } from "./stores.ts";

const STORES: readonly Store[] = [STRONG, EVENTUAL, ETCD, { name: "NATS", start: PEERS.nats.start }];
const SIGNALS = { killed: "SIGKILL", stopped: "SIGTERM", frozen: "SIGSTOP" } as const;

/** The signal comes after a random delay of up to this, so that it is not in step with the store's heartbeats. */
const SIGNAL_JITTER_MS = 200;
const STOP_MS_MAX = 10_000;

/** One round on a healthy cluster. */
type Sample = CallTimes & { readonly watchMs: number[]; readonly stolenShare?: number };

export async function measureLatency(given: BenchOptions): Promise<Report> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-build-" });
  await using _built = disposable(() => Deno.remove(directory, { recursive: true }));
  const options = { ...given, binary: given.binary ?? join(await build(ROOT, directory), "quartet") };
  const { keyCount, valueSizes, rounds, seconds } = options;
  return tableReport({
    remarks: [
      `${keyCount} records of ${valueSizes[0]} bytes, ${CALLS_PER_SECOND} calls a second, ` +
      `${plural(rounds, "round")} of ${seconds} s`,
    ],
    titles: ["times in ms", ...STORES.map(({ name }) => name)],
    rows: [...healthyRows(await sampleHealthy(options)), ...await gapRows(options)],
  });
}

/** One column for each store. The rounds are pooled, because their median would hide the one with a compaction. */
export function healthyRows(stores: readonly (readonly Sample[])[]): string[][] {
  const cells = (field: "putMs" | "getMs" | "watchMs", shares: readonly number[]): string[] =>
    stores.map((samples) => {
      const times = new Histogram(samples.flatMap((sample) => sample[field]).map((ms) => [1000 * ms, 1]));
      return shares.map((share) => (times.quantileUs(share) / 1000).toFixed(1)).join(" / ");
    });
  const failed = stores.map((samples) => samples.reduce((sum, { failedCount }) => sum + failedCount, 0));
  return [
    ["put, p50 / p99", ...cells("putMs", [0.5, 0.99])],
    ["get, p50 / p99", ...cells("getMs", [0.5, 0.99])],
    ["number of these calls that failed", ...failed.map(String)],
    ["CPU time stolen during these calls, %", ...stores.map(stolenPercent)],
    ["watch at a follower, p50 / max", ...cells("watchMs", [0.5, 1])],
  ];
}

/** The mean of the rounds. */
function stolenPercent(samples: readonly Sample[]): string {
  const shares = samples.flatMap(({ stolenShare }) => stolenShare ?? []);
  if (shares.length < samples.length) return "–";
  return (100 * shares.reduce((a, b) => a + b) / shares.length).toFixed(1);
}

async function sampleHealthy(options: BenchOptions): Promise<Sample[][]> {
  await using systems = new AsyncDisposableStack();
  const contenders = [];
  for (const store of STORES) {
    const system = systems.use(await start(store, options));
    const command = await loadRecords(system, store, options);
    const take = async (): Promise<Sample> => {
      const readSteal = startStealMeter();
      const times = await system.load.ask<CallTimes>({ ...command, probe: "calls" });
      const stolenShare = readSteal();
      const leader = await leaderOf(system, command);
      const places = [system.places.find(({ id }) => id !== leader)!];
      return {
        ...times,
        stolenShare,
        watchMs: await system.load.ask({ ...command, places, probe: "watch" }),
      };
    };
    contenders.push({ name: store.name, take });
  }
  return (await takeTurns(options.rounds, [contenders]))[0]!;
}

/** Connects the client, loads the records and warms up. Resolves to the command for one round. */
async function loadRecords(system: System, store: Store, options: BenchOptions): Promise<LoadCommand> {
  const places = await placesFor(system, "leader");
  const command = { ...putsOn(system, store, options), places, clientCount: 64 };
  const loaded = await system.load.run({ ...command, workload: "load", operationCount: options.keyCount });
  if (loaded.errorCount > 0) throw new Error(`${store.name}: loading has failed: ${loaded.firstError}`);
  await system.load.ask({ ...command, probe: "calls", durationMs: 1000 });
  return { ...command, durationMs: 1000 * options.seconds };
}

async function gapRows(options: BenchOptions): Promise<string[][]> {
  const runs = Object.values(SIGNALS).map((signal) =>
    STORES.map((store) => ({
      name: `${signal}, ${store.name}`,
      take: async () => ({ gapMs: await measureGap(store, signal, options) }),
    }))
  );
  const samples = await takeTurns(options.rounds, runs);
  return Object.keys(SIGNALS).map((fate, index) => [
    `gap, leader ${fate}`,
    ...samples[index]!.map((rounds) => spreadText(spreadOf(rounds.map(({ gapMs }) => gapMs)), 0)),
  ]);
}

/** Sends the signal to the leader of a new cluster. Resolves to the longest time without an acknowledged put. */
async function measureGap(store: Store, signal: Deno.Signal, options: BenchOptions): Promise<number> {
  await using system = await start(store, options);
  const command = { ...putsOn(system, store, options), places: await placesFor(system, "follower") };
  await system.load.ask({ ...command, probe: "beginGap" });
  await sleep(SIGNAL_JITTER_MS * Math.random());
  const leader = await leaderOf(system, command);
  if (command.places.every(({ id }) => id === leader)) {
    throw new Error(`${store.name} has changed its leader before the signal; is the machine busy?`);
  }
  const pids = system.pids();
  const victim = pids[system.places.findIndex(({ id }) => id === leader)]!;
  try {
    Deno.kill(victim, signal);
    if (signal !== "SIGSTOP") await awaitEnd(victim, store.name);
    return await system.load.ask({ ...command, probe: "endGap" });
  } finally {
    // A graceful stop would wait for the missing server.
    for (const pid of pids.filter(isRunning)) Deno.kill(pid, "SIGKILL");
  }
}

/** Waits until a server has ended, and kills one that hangs, as a supervisor would. Why: etcd sometimes does. */
async function awaitEnd(pid: number, name: string): Promise<void> {
  const ended = (): Promise<unknown> =>
    eventually(() => !isRunning(pid), { withinMs: STOP_MS_MAX, what: "the leader has ended" });
  try {
    await ended();
  } catch {
    printError(`${name}: the leader has not ended within ${STOP_MS_MAX} ms, and is killed`);
    Deno.kill(pid, "SIGKILL");
    await ended();
  }
}

function isRunning(pid: number): boolean {
  return attempt(() => Deno.statSync(`/proc/${pid}`)) !== undefined;
}

/** quartet's library gets all addresses. The client of a peer gets one server that has this role. */
export async function placesFor(system: System, role: "leader" | "follower"): Promise<System["places"]> {
  if (system.name === "quartet") return system.places;
  const leader = await system.leader!();
  return [system.places.find(({ id }) => role === "leader" ? id === leader : id !== leader)!];
}

/** An eventual keyspace has no leader, so the client's coordinator stands in for it. */
function leaderOf(system: System, command: LoadCommand): Promise<string> {
  return command.level === undefined
    ? system.leader!()
    : system.load.ask({ ...command, probe: "coordinator" });
}
