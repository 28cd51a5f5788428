/** `--endurance`: a steady, mixed load on the shipped program, to show whether anything grows with time. @module */
import { setTimeout as delay } from "node:timers/promises";
import { join } from "@std/path";
import type { TestMember } from "../../src/testing/cluster_toml.ts";
import { LocalCluster } from "../../tests/harness/processes.ts";
import { printError } from "../print.ts";
import { ROOT } from "../repository.ts";
import { bytesIn } from "./fill.ts";
import { disposable } from "./interrupt.ts";
import { KEYSPACES, MixedLoad } from "./mixed_load.ts";
import type { BenchOptions } from "./options.ts";
import { micro, type Report, tableReport } from "./report.ts";
import { build } from "./scans.ts";
import { usageOf } from "./process_usage.ts";

const ROW_COUNT = 10;
const SAMPLES_PER_ROW = 100;
const SAMPLE_MS_MIN = 500;

/** What one replica uses at one moment. */
interface Sample {
  readonly heapBytes: number;
  readonly rssBytes: number;
  readonly fileCount: number;
  readonly diskBytes: number;
}

export async function measureEndurance({ minutes, binary }: BenchOptions): Promise<Report> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-build-" });
  await using _built = disposable(() => Deno.remove(directory, { recursive: true }));
  const launcher = binary ?? join(await build(ROOT, directory), "quartet");
  const cluster = await LocalCluster.create({ replicas: 3, launcher, keyspaces: KEYSPACES, http: true });
  await using _cluster = disposable(() => cluster[Symbol.asyncDispose]());
  await cluster.begin();
  await using load = await MixedLoad.start(cluster.places);
  const beginMs = performance.now();
  const rows: string[][] = [];
  for (let row = 1; row <= ROW_COUNT; row++) {
    const minute = minutes * row / ROW_COUNT;
    rows.push([
      String(Number(minute.toFixed(2))),
      ...await measureUntil(beginMs + 60_000 * minute, cluster, load),
    ]);
    printError(`minute ${rows.at(-1)!.join("  ")}`);
  }
  return tableReport({
    remarks: [
      `3 replicas for ${minutes} minutes: ${load.callCount} calls, ${load.connectionCount} of them on a new connection`,
      // Keeps only the cause. The rest of the message is advice to the caller.
      ...load.firstError === undefined ? [] : [`first failure: ${load.firstError.split(";")[0]}`],
    ],
    titles: ["until minute", "live heap MB", "RSS MB", "descriptors", "disk MB", "CPU µs/call", "failed"],
    rows,
  });
}

/** One row of the table. Memory, descriptors and disk are those of the replica that uses the most. */
async function measureUntil(endMs: number, cluster: LocalCluster, load: MixedLoad): Promise<string[]> {
  const cpuUs = (): number => cluster.ids.reduce((sum, id) => sum + usageOf(cluster.pid(id)).cpuUs, 0);
  const before = { cpuUs: cpuUs(), callCount: load.callCount, failedCount: load.failedCount };
  const everyMs = Math.max(SAMPLE_MS_MIN, (endMs - performance.now()) / SAMPLES_PER_ROW);
  const samples: Sample[][] = cluster.places.map(() => []);
  do {
    await delay(Math.max(0, Math.min(everyMs, endMs - performance.now())));
    for (const [at, place] of cluster.places.entries()) samples[at]!.push(await sampleOf(cluster, place));
  } while (performance.now() < endMs);
  const most = (field: keyof Sample, pick: (...values: number[]) => number): number =>
    Math.max(...samples.map((own) => pick(...own.map((sample) => sample[field]))));
  return [
    // The smallest sample is the one that was taken soonest after a full collection.
    (most("heapBytes", Math.min) / 1e6).toFixed(1),
    (most("rssBytes", Math.max) / 1e6).toFixed(0),
    String(most("fileCount", Math.min)),
    (most("diskBytes", Math.max) / 1e6).toFixed(0),
    micro((cpuUs() - before.cpuUs) / (load.callCount - before.callCount)),
    String(load.failedCount - before.failedCount),
  ];
}

async function sampleOf(cluster: LocalCluster, { id, host, httpPort }: TestMember): Promise<Sample> {
  const metrics = await (await fetch(`http://${host}:${httpPort}/metrics`)).text();
  const pid = cluster.pid(id);
  return {
    heapBytes: Number(/^quartet_heap_bytes\S* (\d+)/m.exec(metrics)![1]),
    rssBytes: usageOf(pid).rssBytes,
    fileCount: [...Deno.readDirSync(`/proc/${pid}/fd`)].length,
    diskBytes: bytesIn(cluster.dataDirectory(id)),
  };
}
