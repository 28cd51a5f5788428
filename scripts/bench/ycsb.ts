/** `--ycsb` and `--grow`: ordinary records through the library, with default levels and settings. @module */
import { setTimeout as delay } from "node:timers/promises";
import { join, resolve } from "@std/path";
import { commitOf } from "../../src/host/commit.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { ClusterClient } from "../../tests/harness/cluster_client.ts";
import { LocalCluster } from "../../tests/harness/processes.ts";
import { printError } from "../print.ts";
import { plural } from "../report/plural.ts";
import { ROOT } from "../repository.ts";
import { KEYSPACE, LEDGER } from "./dialects.ts";
import { bytesIn } from "./fill.ts";
import { disposable } from "./interrupt.ts";
import { LIBRARY_LOAD } from "./library/install.ts";
import { type LoadCommand, type LoadResult, type Workload, WORKLOADS } from "./load_command.ts";
import { LoadProcesses } from "./load_process.ts";
import type { System } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { micro, milliseconds, type Report, tableReport } from "./report.ts";
import { ratioOf, spreadOf, spreadText, takeTurns } from "./rounds.ts";
import { build } from "./scans.ts";
import { leaderOf, PEERS } from "./stores.ts";
import { usageOf } from "./process_usage.ts";

type Store = Omit<System, "operations"> & { readonly title: string };
type Checkout = Store & { readonly cluster: LocalCluster };
type Sample = LoadResult & { readonly cpuUs: number };

/** The keyspaces that `quartet client init` writes. */
const KEYSPACES = {
  [KEYSPACE]: { keys: "text", partitioner: "consistent-hash", replication: 3, default_level: "QUORUM" },
  [LEDGER]: { mode: "strong", keys: "text", replication: 3 },
};
const LOAD_PARTS = 5;
const SETTLE_MS = 3000;
const WARM_UP_SECONDS = 0.3;

/** Loads each store once, and then runs one workload after another. The stores take turns. */
export async function measureYcsb(options: BenchOptions): Promise<Report> {
  const { peer, checkout, rounds, seconds } = options;
  await using own = await startCheckout(ROOT, options);
  await using foreign = peer && await PEERS[peer].start({ ...options, isLibrary: true, generatorCount: 1 });
  await using other = checkout === undefined ? undefined : await startCheckout(resolve(checkout), options);
  const stores = [own, other, foreign && { ...foreign, title: peer === "redis" ? "Redis" : "etcd" }]
    .filter((store) => store !== undefined);
  const rows = [];
  for (const workload of ["load", ...options.workloads] as const) {
    const able = stores.filter(({ name }) => workload !== "E" || name !== "redis");
    const isLoad = workload === "load";
    for (const store of isLoad ? [] : able) {
      await take(store, workload, { ...options, seconds: WARM_UP_SECONDS });
    }
    const turns = able.map((store) => ({
      name: `${workload}, ${store.title}`,
      take: () => take(store, workload, options),
    }));
    const samples = isLoad ? [] : (await takeTurns(rounds, [turns]))[0]!;
    // A pause would let compaction catch up, and hide what it costs.
    for (const turn of isLoad ? turns : []) {
      samples.push((await takeTurns(LOAD_PARTS, [[turn]]))[0]![0]!);
      await delay(SETTLE_MS);
    }
    const name = isLoad ? "loading" : `${workload}, ${WORKLOADS[workload]}`;
    rows.push([name, ...cellsOf(stores.map((_, index) => samples[index]))]);
  }
  const ratios = stores.slice(1).map(({ title }) => `× ${title}`);
  return tableReport({
    remarks: [
      `${loadText(options)}, ${plural(rounds, "round")} of ${seconds} s`,
      `cells with several figures: ${stores.map(({ title }) => title).join(" / ")}`,
      `highest RSS of a server: ${stores.map(peakMegabytes).join(" / ")} MB`,
    ],
    titles: ["workload", "ops/s (min–max)", ...ratios, "p99 ms", "CPU µs/op", "failed"],
    rows,
  });
}

/** The figures of one workload, from the samples of each store that can run it. */
function cellsOf(stores: readonly (readonly Sample[] | undefined)[]): string[] {
  const [ours, ...others] = stores.map((samples) => samples?.map(({ perSecond }) => perSecond));
  const each = (show: (samples: readonly Sample[]) => string): string =>
    stores.map((samples) => samples ? show(samples) : "–").join(" / ");
  return [
    spreadText(spreadOf(ours!), 0),
    ...others.map((rates) => rates ? spreadText(ratioOf(ours!, rates), 2) : "–"),
    each((samples) => milliseconds(spreadOf(samples.map(({ latency }) => latency.quantileUs(0.99))).median)),
    each((samples) => micro(spreadOf(samples.map(({ cpuUs }) => cpuUs)).median)),
    each((samples) => `${samples.reduce((sum, { errorCount }) => sum + errorCount, 0)}`),
  ];
}

/** Loads one cluster without a pause. Then it restarts a replica, and wipes it. */
export async function measureGrowth(options: BenchOptions): Promise<Report> {
  await using store = await startCheckout(ROOT, options);
  const { cluster } = store;
  using client = new ClusterClient({ places: cluster.places });
  const rows = [];
  for (let part = 1; part <= LOAD_PARTS; part++) {
    const { perSecond, latency, errorCount } = await take(store, "load", options);
    const times = [0.99, 1].map((share) => latency.quantileUs(share) / 1000);
    const disk = bytesIn(cluster.dataDirectory("r1")) / 1e6;
    rows.push(
      [part, perSecond, ...times, errorCount, peakMegabytes(store), disk].map((figure) => figure.toFixed(0)),
    );
    printError(`fifth ${rows.at(-1)!.join("  ")}`);
  }
  const isComplete = async (): Promise<boolean> => (await client.status("r1")).directory === "complete";
  const restart = async (): Promise<string> => {
    const beganMs = performance.now();
    await cluster.start("r1");
    await eventually(() => delay(100).then(isComplete), { withinMs: 3_600_000, what: "r1 has all its keys" });
    return `${((performance.now() - beganMs) / 1000).toFixed(1)} s`;
  };
  await cluster.kill9("r1");
  const remarks = [loadText(options), `restart after SIGKILL: ${await restart()}`];
  printError(remarks[1]!);
  await cluster.waitUp();
  await cluster.kill9("r1");
  await Deno.remove(cluster.dataDirectory("r1"), { recursive: true });
  remarks.push(`refill of a wiped replica: ${await underLoad(store, restart(), options)}`);
  remarks.push(`highest RSS after the refill: ${peakMegabytes(store)} MB`);
  const titles = [
    "fifth",
    "puts/s",
    "p99 ms",
    "longest put, ms",
    "failed",
    "highest RSS, MB",
    "disk of r1, MB",
  ];
  return tableReport({ remarks, titles, rows });
}

/** Runs workload B until `work` ends, and adds its figures to the text of `work`. */
async function underLoad(store: Store, work: Promise<string>, options: BenchOptions): Promise<string> {
  const samples: Sample[] = [];
  let isOver = false;
  const load = async (): Promise<void> => {
    // Reads no CPU time. Why: a replica may not have its process yet.
    while (!isOver) samples.push(await take({ ...store, pids: () => [] }, "B", options));
  };
  const [text] = await Promise.all([work.finally(() => isOver = true), load()]);
  const [rate, p99, , failed] = cellsOf([samples]);
  return `${text}, beside workload B at ${rate} ops/s (p99 ${p99} ms, ${failed} failed)`;
}

/** Runs one round of a workload, or loads the next part of the records. */
async function take(store: Store, workload: Workload, options: BenchOptions): Promise<Sample> {
  const leader = await store.leader?.();
  const command: LoadCommand = {
    store: store.name,
    places: store.places.filter(({ id }) => id === (leader ?? id)),
    workload,
    op: "mix",
    level: options.isStrong ? undefined : "QUORUM",
    clientCount: options.clientCounts[0]!,
    connectionCount: 1,
    keyCount: options.keyCount,
    valueBytes: options.valueSizes[0]!,
    durationMs: options.seconds * 1000,
    operationCount: workload === "load" ? Math.ceil(options.keyCount / LOAD_PARTS) : undefined,
  };
  const cpuUs = (): number => store.pids().reduce((sum, pid) => sum + usageOf(pid).cpuUs, 0);
  const beforeUs = cpuUs();
  const result = await store.load.run(command);
  if (result.firstError !== undefined) printError(`${workload}, ${store.title}: ${result.firstError}`);
  return { ...result, cpuUs: (cpuUs() - beforeUs) / result.latency.count };
}

/** Starts a cluster from the script of a checkout, and a load process with its library. */
async function startCheckout(checkout: string, { replicaCount, isStrong }: BenchOptions): Promise<Checkout> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-build-" });
  const parts = new AsyncDisposableStack();
  const ending = disposable(() => parts.disposeAsync());
  parts.defer(() => Deno.remove(directory, { recursive: true }));
  try {
    const launcher = join(await build(checkout, directory), "quartet");
    const cluster = parts.use(
      await LocalCluster.create({ replicas: replicaCount, launcher, keyspaces: KEYSPACES }),
    );
    const load = parts.use(new LoadProcesses(1, "node", [LIBRARY_LOAD, "", directory]));
    await cluster.begin();
    const client = parts.use(new ClusterClient({ places: cluster.places }));
    // Strong calls go to the leader. Why: otherwise chance would give one checkout a hop more than the other.
    const leader = isStrong ? () => leaderOf(client, cluster.ids) : undefined;
    const title = checkout === ROOT ? "quartet" : commitOf(checkout, []) ?? "other";
    const pids = (): number[] => cluster.ids.map((id) => cluster.pid(id));
    return { ...ending, name: "quartet", title, cluster, load, places: cluster.places, pids, leader };
  } catch (error) {
    await ending[Symbol.asyncDispose]();
    throw error;
  }
}

function loadText({ isStrong, replicaCount, keyCount, valueSizes, clientCounts }: BenchOptions): string {
  return `${isStrong ? "strong" : "eventual"} keyspace, 3 copies on ${replicaCount} replicas, ` +
    `${keyCount} records of ${valueSizes[0]} bytes, ${plural(clientCounts[0]!, "call")} in flight`;
}

/** The highest RSS that one of the servers has had since its start. */
function peakMegabytes({ pids }: Store): number {
  const peaks = pids().map((pid) =>
    Number(/^VmHWM:\s+(\d+)/m.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1])
  );
  return Math.round(Math.max(...peaks) * 1024 / 1e6);
}
