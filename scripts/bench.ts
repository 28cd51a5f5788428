/** `deno task bench`: measures speed, CPU time, memory and start time of replicas on this machine. @module */
import { join } from "@std/path";
import { UsageError } from "../src/cli/text/arguments.ts";
import { whyNoStrace } from "../tests/harness/abilities.ts";
import { LocalCluster } from "../tests/harness/processes.ts";
import { measureEndurance } from "./bench/endurance.ts";
import { measureFeatures } from "./bench/features.ts";
import { fillCluster } from "./bench/fill.ts";
import { measureHttp } from "./bench/http_load.ts";
import { disposable } from "./bench/interrupt.ts";
import { measureLatency } from "./bench/latency.ts";
import { installLibraries } from "./bench/library/install.ts";
import { describeMachine, type Machine } from "./bench/machine.ts";
import { measure } from "./bench/measurement.ts";
import { type BenchOptions, HELP, parseBenchOptions } from "./bench/options.ts";
import { publish, savedText } from "./bench/pages.ts";
import { headerLines, type Report, resultLines } from "./bench/report.ts";
import { resultsOf, savedTableOf } from "./bench/results.ts";
import { spreadOf, spreadText } from "./bench/rounds.ts";
import { measureQueues } from "./bench/queues.ts";
import { measureScans } from "./bench/scans.ts";
import { measureStalls } from "./bench/stalls.ts";
import { measureOverload, measureSick } from "./bench/steady.ts";
import { startStealMeter, stealLines } from "./bench/steal.ts";
import { PEERS, startQuartet } from "./bench/stores.ts";
import { measureWatches } from "./bench/watches.ts";
import { measureGrowth, measureYcsb } from "./bench/ycsb.ts";
import { print } from "./print.ts";
import { ROOT, runDeno } from "./repository.ts";
import { runTask } from "./task.ts";

const PEER_OF_MODE: Readonly<Record<string, "etcd" | "nats">> = {
  sick: "etcd",
  watches: "etcd",
  features: "etcd",
  queue: "nats",
};

/** Runs a benchmark, or prints saved results or the help text. Resolves to the exit code. */
async function bench(options: BenchOptions): Promise<number> {
  const { mode, tableName, saveName, binary } = options;
  const peer = PEER_OF_MODE[mode] ?? options.peer;
  const isLibrary = options.isLibrary ||
    ["latency", "watches", "queue", "sick", "overload", "ycsb", "grow"].includes(mode);
  // Why: etcd's client for Node is much slower than its Go client, which can only run the plain load.
  const isPeerOnNode = isLibrary && !(peer === "etcd" && mode === "load");
  if (mode === "engine") {
    // The comparison runs in another process. Why: LevelDB is a native addon, and only
    // `scripts/bench/engine/deno.json` lists it.
    const flags = ["-A", "--v8-flags=--expose-gc", "--config", "scripts/bench/engine/deno.json"];
    return await runDeno(["run", ...flags, "scripts/bench/engine/main.ts", ...Deno.args]);
  }
  if (mode === "help" || tableName !== undefined) {
    print(mode === "help" ? HELP : savedText(tableName!));
    return 0;
  }
  // Checks the programs first. Why: a missing one must be reported before the measurement.
  const peers = mode === "latency" ? ["etcd", "nats"] as const : [peer].filter((name) => name !== undefined);
  const needsNoGo = isPeerOnNode || mode === "features";
  const servers = await Promise.all(peers.map((name) => PEERS[name].version({ isLibrary: needsNoGo })));
  const libraries = isLibrary ? await installLibraries() : undefined;
  const versions = peers.map((name, index) =>
    libraries && isPeerOnNode && name !== "plain"
      ? `${servers[index]} (client: ${libraries[name]})`
      : servers[index]
  );
  if (Deno.build.os !== "linux") throw new UsageError("bench reads /proc, which only Linux has");
  const whyNoSyncs = options.isSyncCounted || mode === "sick" ? await whyNoStrace() : undefined;
  if (whyNoSyncs !== undefined) {
    throw new UsageError(`--${mode === "sick" ? mode : "syncs"} needs strace, but ${whyNoSyncs}`);
  }
  // Avoids the default directory for temporary files. Why: /tmp may be in memory, where a sync costs nothing.
  const directory = join(ROOT, "data");
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  Deno.env.set("TMPDIR", directory);
  const machineBefore = await describeMachine(versions.join(", ") || undefined);
  const origin = ["scans", "ycsb", "grow"].includes(mode) ? "its script" : binary ??
    (["endurance", "stalls", "latency", "watches", "features", "queue"].includes(mode)
      ? "its script"
      : "source");
  const readSteal = startStealMeter();
  const machineNow = (): Machine => ({ ...machineBefore, stolenShare: readSteal() });
  const show = ({ fields, lines, table, exitCode = 0 }: Report, machine = machineNow()): number => {
    if (table && saveName !== undefined) publish(saveName, savedTableOf(machine, origin, table));
    const text = [lines.join("\n"), ...stealLines(machine.stolenShare)].join("\n\n");
    print(options.isJson ? JSON.stringify({ machine, options, ...fields }) : text);
    return exitCode;
  };
  if (!options.isJson) print([...headerLines(machineBefore, origin), ""].join("\n"));
  if (mode === "start") return show(await measureStart(binary));
  if (mode === "ycsb") return show(await measureYcsb(options));
  if (mode === "grow") return show(await measureGrowth(options));
  if (mode === "endurance") return show(await measureEndurance(options));
  if (mode === "scans") return show(await measureScans(options));
  if (mode === "stalls") return show(await measureStalls(options));
  if (mode === "latency") return show(await measureLatency(options));
  if (mode === "watches") return show(await measureWatches(options));
  if (mode === "features") return show(await measureFeatures(options));
  if (mode === "queue") return show(await measureQueues(options));
  if (mode === "sick") return show(await measureSick(options));
  if (mode === "overload") return show(await measureOverload(options));
  await using quartet = await startQuartet(options);
  if (mode === "fill") return show(await fillCluster(quartet, options));
  if (mode === "http") return show(await measureHttp(quartet, options));
  await using other = peer && await PEERS[peer].start({ ...options, isLibrary: isPeerOnNode });
  const rows = await measure(other ? [quartet, other] : [quartet], options);
  const results = resultsOf(machineNow(), options, rows);
  if (saveName !== undefined) publish(saveName, results);
  return show({ fields: results, lines: resultLines(results) }, results.machine);
}

/** Measures how long a replica with an empty data directory takes to become ready. No other replica runs. */
async function measureStart(binary: string | undefined): Promise<Report> {
  const cluster = await LocalCluster.create({ launcher: binary });
  await using _ending = disposable(() => cluster[Symbol.asyncDispose]());
  const durationsMs: number[] = [];
  // The first start also fills caches, and so is not measured.
  for (let i = 0; i <= 15; i++) {
    const beganMs = performance.now();
    await cluster.start("r1");
    if (i > 0) durationsMs.push(performance.now() - beganMs);
    await cluster.kill9("r1");
    await Deno.remove(cluster.dataDirectory("r1"), { recursive: true });
  }
  const startMs = spreadOf(durationsMs);
  const line = `start to ready on an empty directory: median (min–max) ${spreadText(startMs, 0)} ms`;
  return { fields: { startMs }, lines: [line] };
}

/** Without a peer, `--library` runs once for Redis and once for etcd. */
async function main(args: readonly string[]): Promise<number> {
  const options = parseBenchOptions(args);
  if (!options.isLibrary || options.peer !== undefined || options.mode !== "load") {
    return await bench(options);
  }
  for (const { version } of [PEERS.redis, PEERS.etcd]) await version();
  for (const peer of ["redis", "etcd"]) {
    const saveName = options.saveName && `${options.saveName}-${peer}`;
    const code = await bench({ ...parseBenchOptions([...args, "--peer", peer]), saveName });
    if (code !== 0) return code;
  }
  return 0;
}

await runTask("bench", main);
