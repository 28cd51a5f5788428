/** `--scans`: reads all keys, in turns with Redis, and with another checkout of quartet if there is one. @module */
import { join, resolve } from "@std/path";
import { commitOf } from "../../src/host/commit.ts";
import type { Level } from "../../src/protocol/level.ts";
import { LocalCluster, runCommand } from "../../tests/harness/processes.ts";
import { runDeno } from "../compile/deno.ts";
import { ROOT } from "../repository.ts";
import { KEYSPACE } from "./dialects.ts";
import { disposable } from "./interrupt.ts";
import { installLibraries, LIBRARY_LOAD } from "./library/install.ts";
import type { LoadCommand } from "./load_command.ts";
import { LoadProcesses } from "./load_process.ts";
import type { System } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { type Report, tableReport } from "./report.ts";
import { ratioOf, spreadOf, spreadText, takeTurns } from "./rounds.ts";
import { PEERS } from "./stores.ts";

/** Measures a rate. */
type Work = () => Promise<number>;

export async function measureScans(options: BenchOptions): Promise<Report> {
  const peer = `${await PEERS.redis.version()} (client: ${(await installLibraries()).redis})`;
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-scans-" });
  await using _removal = disposable(() => Deno.remove(directory, { recursive: true }));
  const checkout = resolve(options.checkout!);
  const ownBuild = await build(ROOT, join(directory, "own"));
  const otherBuild = checkout === resolve(ROOT) ? undefined : await build(checkout, join(directory, "other"));
  await using redis = await PEERS.redis.start({ generatorCount: 1, isLibrary: true });
  const onRedis = await filled(redis, options);
  const rows = [];
  for (const replicas of [3, 5]) {
    await using own = await start(ownBuild, replicas, options);
    await using other = otherBuild === undefined ? undefined : await start(otherBuild, replicas, options);
    const scanRedis: Work = () => onRedis({ isScan: true });
    const pairs = Object.entries(own.works).map(([name, work]): [string, Work, ...Work[]] => {
      if (other) return [name, work, other.works[name]!];
      return name === "scan at ONE" ? [name, work, scanRedis] : [name, work];
    });
    if (other) pairs.push(["scan at ONE; other: Redis", own.works["scan at ONE"]!, scanRedis]);
    pairs.push(["reverse scan at QUORUM; other: forward", own.reverseScan, own.works["scan at QUORUM"]!]);
    const runs = pairs.map(([name, ...works]) =>
      works.map((work) => ({ name, take: async () => ({ perSecond: await work() }) }))
    );
    for (const [at, both] of (await takeTurns(options.rounds, runs)).entries()) {
      const [ours, theirs] = both.map((samples) => samples.map(({ perSecond }) => perSecond));
      rows.push({
        replicas,
        work: pairs[at]![0],
        ours: spreadOf(ours!),
        other: theirs && spreadOf(theirs),
        ratio: theirs && ratioOf(ours!, theirs),
      });
    }
  }
  const report = tableReport({
    remarks: [
      `${options.keyCount} keys, values of ${options.valueSizes[0]} bytes, rounds: ${options.rounds}`,
      `other: ${otherBuild === undefined ? peer : commitOf(checkout, []) ?? "unknown"}`,
    ],
    titles: ["replicas", "work", "keys/s (min–max)", "other", "ratio (min–max)"],
    rows: rows.map((
      { replicas, work, ours, other, ratio },
    ) => [
      `${replicas}`,
      work,
      spreadText(ours, 0),
      other?.median.toFixed(0) ?? "–",
      ratio ? spreadText(ratio, 2) : "–",
    ]),
  });
  return { ...report, fields: { scans: rows } };
}

/** Makes the script and the library of a checkout in `directory`, and returns that. */
export async function build(checkout: string, directory: string): Promise<string> {
  const library = `(await import("./scripts/package/modules.ts")).writeModules(${JSON.stringify(directory)})`;
  for (
    const args of [["task", "compile", "--script", "--output", join(directory, "quartet")], ["eval", library]]
  ) {
    const problem = await runDeno(args, checkout, Deno.env.toObject());
    if (problem !== undefined) throw new Error(`${checkout}: ${problem}`);
  }
  return directory;
}

/** Writes all keys, and returns a function that measures further load. */
async function filled(
  { name: store, load, places }: Pick<System, "name" | "load" | "places">,
  { keyCount, valueSizes, seconds }: BenchOptions,
): Promise<(more: Partial<LoadCommand>) => Promise<number>> {
  const usual = {
    store,
    places,
    keyCount,
    valueBytes: valueSizes[0]!,
    clientCount: 64,
    connectionCount: 1,
    durationMs: seconds * 500,
  };
  const run = async (more: Partial<LoadCommand>): Promise<number> => {
    const { perSecond, firstError } = await load.run({ ...usual, op: "get", level: "QUORUM", ...more });
    if (firstError !== undefined) throw new Error(firstError);
    return perSecond;
  };
  await run({ op: "put", level: "THREE", clientCount: 512, operationCount: keyCount });
  return run;
}

async function start(
  build: string,
  replicas: number,
  options: BenchOptions,
): Promise<{ works: Record<string, Work>; reverseScan: Work } & AsyncDisposable> {
  const launcher = join(build, "quartet");
  const keyspaces = { [KEYSPACE]: { keys: "text", partitioner: "consistent-hash", replication: 3 } };
  const cluster = await LocalCluster.create({ replicas, launcher, keyspaces });
  const load = new LoadProcesses(1, "node", [LIBRARY_LOAD, "", build]);
  const ending = disposable(async () => {
    await load[Symbol.asyncDispose]();
    await cluster[Symbol.asyncDispose]();
  });
  await cluster.begin();
  const run = await filled({ name: "quartet", load, places: cluster.places }, options);
  const client = ["client", "--config", cluster.config];
  const backup = ["backup", join(cluster.directory, "backup.gz")];
  const scan = (level: Level): Work => () => run({ isScan: true, level });
  const verb = (...words: string[]): Work => async () => {
    await Deno.remove(backup[1]!).catch(() => {});
    const beganMs = performance.now();
    const { code, stderr } = await runCommand(launcher, [...client, ...words]);
    if (code !== 0) throw new Error(stderr);
    return 1000 * options.keyCount / (performance.now() - beganMs);
  };
  const besideBackup: Work = async () => {
    const alone = await run({ op: "mix" });
    const stop = new AbortController();
    const backups = (async () => {
      const command = new Deno.Command(launcher, {
        args: [...client, "backup", "-"],
        stdout: "null",
        stderr: "null",
        signal: stop.signal,
      });
      while (!stop.signal.aborted) {
        if (!(await command.spawn().status).success && !stop.signal.aborted) {
          throw new Error("a backup has failed");
        }
      }
    })();
    const [beside] = await Promise.all([
      run({ op: "mix", durationMs: options.seconds * 1000 }).finally(() => stop.abort()),
      backups,
    ]);
    return 100 * beside / alone;
  };
  const works = {
    "scan at QUORUM": scan("QUORUM"),
    "scan at ONE": scan("ONE"),
    count: verb("count", "--level", "QUORUM"),
    backup: verb(...backup),
    "others during a backup, %": besideBackup,
  };
  return { ...ending, works, reverseScan: () => run({ isScan: true, isReverse: true }) };
}
