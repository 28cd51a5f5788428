/** Writes many values to a few keys, and checks disk usage, memory usage and restart time. @module */
import { join } from "@std/path";
import { printError } from "../print.ts";
import { attempt } from "../../src/base/attempt.ts";
import { commandOf } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import type { Report } from "./report.ts";
import type { Quartet } from "./stores.ts";
import { usageOf } from "./process_usage.ts";

/**
 * Disk and memory usage are first measured after about this many puts. A run that has no more than this many
 * puts is first measured after a fifth of its puts.
 */
const EARLY_COUNT = 1_000_000;
/** The usual number of puts between two progress reports. */
const STEP_COUNT = 50_000;
/** The maximum number of requests in flight over all connections. */
const CLIENT_COUNT = 256;
const KEY_COUNT = 256;

/** Sends at least `options.fillCount` puts, then kills and restarts one replica after another. */
export async function fillCluster(quartet: Quartet, options: BenchOptions): Promise<Report> {
  const { cluster, load, places } = quartet;
  const { fillCount, generatorCount, operations: [operation], valueSizes: [valueBytes] } = options;
  const run = { ...operation!, valueBytes: valueBytes!, clientCount: CLIENT_COUNT };
  const connectionCount = places.length * generatorCount;
  const command = { ...await commandOf(run, quartet, options), keyCount: KEY_COUNT, connectionCount, places };
  let errorCount = 0;
  let firstError: string | undefined;
  let putCount = 0;
  const sizesAfter = async (count: number) => {
    const [beginCount, beginMs] = [putCount, performance.now()];
    while (putCount < count) {
      const operationCount = Math.ceil(Math.min(STEP_COUNT, count - putCount) / generatorCount);
      const result = await load.run({ ...command, operationCount });
      errorCount += result.errorCount;
      firstError ??= result.firstError;
      putCount += operationCount * generatorCount;
      printError(`${putCount} of ${fillCount} puts`);
    }
    return {
      putCount,
      perSecond: (putCount - beginCount) / (performance.now() - beginMs) * 1000,
      dataBytes: cluster.ids.map((id) => bytesIn(cluster.dataDirectory(id))),
      rssBytes: quartet.pids().map((pid) => usageOf(pid).rssBytes),
    };
  };
  const early = await sizesAfter(fillCount > EARLY_COUNT ? EARLY_COUNT : Math.ceil(fillCount / 5));
  const final = fillCount > putCount ? await sizesAfter(fillCount) : early;
  const restartsMs: number[] = [];
  for (const id of cluster.ids) {
    await cluster.kill9(id);
    const beginMs = performance.now();
    await cluster.start(id);
    restartsMs.push(performance.now() - beginMs);
    printError(`${id} killed and restarted`);
  }
  const growths = final.rssBytes.map((bytes, index) => bytes / early.rssBytes[index]!);
  const limits = [
    { name: "bytes on disk", values: final.dataBytes, max: 200_000_000 },
    { name: `memory growth after the first ${early.putCount} puts`, values: growths, max: 1.1 },
    { name: "milliseconds until ready", values: restartsMs, max: 2000 },
  ];
  const complaints = limits.flatMap(({ name, values, max }) =>
    cluster.ids.filter((_, index) => values[index]! > max).map((id) => `${id}: ${name}: more than ${max}`)
  );
  if (errorCount > 0) complaints.push(`${errorCount} puts failed; first error: ${firstError}`);
  const megabytes = (all: readonly number[]): string =>
    all.map((bytes) => `${(bytes / 1e6).toFixed(1)} MB`).join(", ");
  return {
    fields: { filled: { early, final, errorCount, firstError, restartsMs, complaints } },
    lines: [
      ...[early, final].map(({ putCount, perSecond, dataBytes, rssBytes }) =>
        `after ${putCount} puts (${Math.round(perSecond)}/s): data ${megabytes(dataBytes)}; ` +
        `RSS ${megabytes(rssBytes)}`
      ),
      `restart after SIGKILL: ready after ${restartsMs.map((ms) => `${Math.round(ms)} ms`).join(", ")}`,
      ...(complaints.length === 0 ? ["all values are within the limits"] : complaints),
    ],
    exitCode: complaints.length === 0 ? 0 : 1,
  };
}

/** The size of the files in a directory. Compaction may delete some meanwhile. */
export function bytesIn(directory: string): number {
  return [...Deno.readDirSync(directory)]
    .reduce((sum, { name }) => sum + (attempt(() => Deno.statSync(join(directory, name)).size) ?? 0), 0);
}
