/**
 * Measures quartet and another store alternately, so that background load affects both stores similarly.
 * @module
 */
import type { TestMember } from "../../src/testing/cluster_toml.ts";
import { SystemCallTrace } from "../../tests/harness/system_calls.ts";
import { operationName, type Run } from "./dialects.ts";
import type { LoadCommand, LoadResult } from "./load_command.ts";
import type { LoadProcesses } from "./load_process.ts";
import { type BenchOptions, coordinatorOf } from "./options.ts";
import { ratioOf, type Spread, spreadOf, takeTurns } from "./rounds.ts";
import { type ProcessUsage, usageOf } from "./process_usage.ts";

/** The running servers of a store. Disposing stops them and removes their data. */
export interface System extends AsyncDisposable {
  readonly name: LoadCommand["store"];
  /** The names of the operations that can be measured. */
  readonly operations: readonly string[];
  /** The ids of the processes whose CPU time and memory are measured. */
  pids(): readonly number[];
  /** The servers that accept requests from clients. */
  readonly places: readonly TestMember[];
  /** The id of the leader. Absent if the store has no leader for linearizable operations. */
  leader?(): Promise<string>;
  /** The processes that generate load on this store. */
  readonly load: LoadProcesses;
  /** The total number of syncs on all servers so far. Absent if the store does not count syncs. */
  syncCount?(): Promise<number>;
}

/**
 * The results of a run. Most fields are medians over all rounds; `maxUs` and `rssBytes` are maximums, and
 * `errorCount` is a sum.
 */
export interface Measured {
  readonly perSecond: Spread;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly p999Us: number;
  readonly maxUs: number;
  readonly errorCount: number;
  readonly firstError?: string;
  /** The CPU time of all servers together, per operation. */
  readonly cpuUs: Spread;
  /** The CPU time of each server per operation, in the order of the servers. */
  readonly serverCpuUs: readonly number[];
  readonly generatorCpuUs: number;
  /** The number of processors that the load generators kept busy. */
  readonly generatorBusy: number;
  readonly syncsPerOperation?: number;
  /** The number of syncs per operation, counted by strace in a separate short run. */
  readonly tracedSyncsPerOperation?: number;
  readonly rssBytes: readonly number[];
}

/** One run with its results. */
export interface Row {
  readonly run: Run;
  readonly ours: Measured;
  /** The results of the other store; undefined if no other store ran a comparable operation. */
  readonly peer?: Measured;
  /** The throughput of quartet divided by the throughput of the other store in the same round. */
  readonly ratio?: Spread;
}

/** The results of one run in one round. */
type Sample =
  & LoadResult
  & Pick<Measured, "serverCpuUs" | "generatorCpuUs" | "syncsPerOperation" | "rssBytes">;

const SYNC_CALLS = ["fsync", "fdatasync", "sync_file_range", "msync"];

/** Measures every run in `options` on each system that supports the run's operation. */
export async function measure(systems: readonly System[], options: BenchOptions): Promise<Row[]> {
  const rows: Row[] = [];
  const rates = (samples: readonly Sample[]): number[] => samples.map(({ perSecond }) => perSecond);
  // Measures one value size after another. Why: a get must find a value of this size under every key.
  for (const valueBytes of options.valueSizes) {
    for (const system of systems) await warmUp(system, options, valueBytes);
    const runs = options.clientCounts.flatMap((clientCount) =>
      options.operations.map((operation): Run => ({ ...operation, clientCount, valueBytes }))
    );
    const contenders = runs.map((run) =>
      systems.filter(({ operations }) => operations.includes(operationName(run))).map((system) => ({
        name: `${runName(run)}, ${system.name}`,
        take: async () => await takeSample(system, await commandOf(run, system, options)),
      }))
    );
    for (const [index, [ours, peer]] of (await takeTurns(options.rounds, contenders)).entries()) {
      const run = runs[index]!;
      rows.push({
        run,
        ours: summarise(ours!, await traceSyncs(systems[0]!, run, options)),
        peer: peer && summarise(peer, await traceSyncs(systems[1]!, run, options)),
        ratio: peer && ratioOf(rates(ours!), rates(peer)),
      });
    }
  }
  return rows;
}

/** The display name of a run. */
export function runName(run: Run): string {
  return `${operationName(run)} at ${run.clientCount} clients, ${run.valueBytes} bytes`;
}

/** Writes a value to every key, and then runs each operation once and discards the results. */
async function warmUp(system: System, options: BenchOptions, valueBytes: number): Promise<void> {
  const clients = { clientCount: 64, valueBytes };
  const operations = options.operations.filter((each) => system.operations.includes(operationName(each)));
  // Puts with a level use QUORUM. Why: every store supports this level. In quartet, operations without a
  // level use another keyspace.
  for (const level of new Set(operations.map(({ level }) => level && "QUORUM"))) {
    const command = await commandOf({ op: "put", level, ...clients }, system, options);
    const result = await system.load.run({ ...command, operationCount: options.keyCount });
    const { errorCount, firstError } = result;
    if (errorCount > 0) throw new Error(`${errorCount} puts failed before the measurement: ${firstError}`);
  }
  for (const operation of operations) {
    await system.load.run(await commandOf({ ...operation, ...clients }, system, options));
  }
}

/** The load command for a run. Requires: the store has a comparable operation. */
export async function commandOf(run: Run, system: System, options: BenchOptions): Promise<LoadCommand> {
  const { connectionCount = Math.ceil(run.clientCount / options.clientsPerConnection) } = options;
  // etcd's client does not look for the leader, so it is sent there.
  const coordinator = coordinatorOf(run, system.name === "etcd" ? { ...options, isLibrary: false } : options);
  const id = coordinator === "leader" ? await system.leader?.() : coordinator;
  const places = system.places.filter((place) => place.id === id);
  return {
    ...run,
    store: system.name,
    keyCount: options.keyCount,
    connectionCount: Math.min(connectionCount, run.clientCount),
    places: places.length === 0 ? system.places : places,
    durationMs: options.seconds * 1000,
  };
}

async function takeSample(system: System, command: LoadCommand): Promise<Sample> {
  const look = async (): Promise<{ servers: ProcessUsage[]; generatorCpuUs: number; syncs?: number }> => ({
    servers: system.pids().map(usageOf),
    generatorCpuUs: sum(system.load.pids.map((pid) => usageOf(pid).cpuUs)),
    syncs: await system.syncCount?.(),
  });
  let begin = await look();
  const result = await system.load.run(command, async () => void (begin = await look()));
  const end = await look();
  const { count } = result.latency;
  if (count === 0) throw new Error(`no operation of ${system.name} succeeded: ${result.firstError}`);
  return {
    ...result,
    serverCpuUs: end.servers.map(({ cpuUs }, index) => (cpuUs - begin.servers[index]!.cpuUs) / count),
    generatorCpuUs: (end.generatorCpuUs - begin.generatorCpuUs) / count,
    syncsPerOperation: end.syncs && (end.syncs - begin.syncs!) / count,
    rssBytes: end.servers.map(({ rssBytes }) => rssBytes),
  };
}

function summarise(samples: readonly Sample[], tracedSyncsPerOperation: number | undefined): Measured {
  const spread = (of: (sample: Sample) => number): Spread => spreadOf(samples.map(of));
  const latencyUs = (share: number): Spread => spread(({ latency }) => latency.quantileUs(share));
  const servers = [...samples[0]!.rssBytes.keys()];
  const hasSyncs = samples[0]!.syncsPerOperation !== undefined;
  return {
    perSecond: spread(({ perSecond }) => perSecond),
    p50Us: latencyUs(0.5).median,
    p99Us: latencyUs(0.99).median,
    p999Us: latencyUs(0.999).median,
    maxUs: latencyUs(1).max,
    errorCount: sum(samples.map(({ errorCount }) => errorCount)),
    firstError: samples.find(({ firstError }) => firstError !== undefined)?.firstError,
    cpuUs: spread(({ serverCpuUs }) => sum(serverCpuUs)),
    serverCpuUs: servers.map((index) => spread(({ serverCpuUs }) => serverCpuUs[index]!).median),
    generatorCpuUs: spread(({ generatorCpuUs }) => generatorCpuUs).median,
    generatorBusy: spread(({ generatorCpuUs, perSecond }) => generatorCpuUs * perSecond / 1e6).median,
    syncsPerOperation: hasSyncs ? spread(({ syncsPerOperation }) => syncsPerOperation!).median : undefined,
    tracedSyncsPerOperation,
    rssBytes: servers.map((index) => spread(({ rssBytes }) => rssBytes[index]!).max),
  };
}

/** The number of syncs per operation, counted by strace; undefined without `--syncs`. */
async function traceSyncs(system: System, run: Run, options: BenchOptions): Promise<number | undefined> {
  if (!options.isSyncCounted) return undefined;
  // The run has few operations. Why: strace makes the servers slow.
  const command = { ...await commandOf(run, system, options), operationCount: 1000 + 50 * run.clientCount };
  await using traces = new AsyncDisposableStack();
  const started = await Promise.all(
    system.pids().map(async (pid) => traces.use(await SystemCallTrace.start(pid, SYNC_CALLS))),
  );
  const { latency } = await system.load.run(command);
  const calls = await Promise.all(started.map((trace) => trace.stop()));
  return calls.flat().length / latency.count;
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0);
}
