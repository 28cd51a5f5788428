/** `--stalls`: for how long each kind of bulk work keeps a replica from answering, on a disk in memory. @module */
import { setTimeout as sleep } from "node:timers/promises";
import { join } from "@std/path";
import { manualTopics } from "../../src/manual/manual.ts";
import type { Request } from "../../src/protocol/request.ts";
import type { Status } from "../../src/protocol/status.ts";
import { ClusterClient } from "../../tests/harness/cluster_client.ts";
import { LocalCluster, runCommand } from "../../tests/harness/processes.ts";
import { printError } from "../print.ts";
import { ROOT } from "../repository.ts";
import { disposable } from "./interrupt.ts";
import type { BenchOptions } from "./options.ts";
import { type Report, tableReport } from "./report.ts";
import { build } from "./scans.ts";
import { longestStallMs, PROBED_KEYSPACE } from "./stall_meter.ts";

/** Here a sync takes no time, and so gives other work no chance to run. */
const IN_MEMORY = "/dev/shm";

const EVERYWHERE = { keys: "text", partitioner: "all", replication: 3 };
const KEYSPACES = {
  [PROBED_KEYSPACE]: EVERYWHERE,
  // Only hints bring these keys to a replica that has missed them.
  items: { ...EVERYWHERE, anti_entropy: false },
  sessions: EVERYWHERE,
  ledger: { keys: "text", mode: "strong", replication: 3 },
};

const BATCH = 100;
const WRITERS = 4;
const POLL_MS = 200;
const WORK_MS_MAX = 600_000;
const SEARCHES = 30;

export async function measureStalls(options: BenchOptions): Promise<Report> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-stalls-" });
  await using _removal = disposable(() => Deno.remove(directory, { recursive: true }));
  const launcher = options.binary ?? join(await build(ROOT, directory), "quartet");
  Deno.env.set("TMPDIR", IN_MEMORY);
  const cluster = await LocalCluster.create({ replicas: 3, launcher, http: true, keyspaces: KEYSPACES });
  await using _ending = disposable(() => cluster[Symbol.asyncDispose]());
  await cluster.begin();
  const works = new BulkWorks(cluster, launcher, options);
  await works.viewPages();
  await works.catchUp();
  await works.maintain();
  await works.expire();
  const report = tableReport({
    remarks: [`${options.keyCount} keys, values of ${options.valueSizes[0]} bytes, one run`],
    titles: ["work", "longest stall, ms", "the work took, s"],
    rows: works.rows.map(({ work, stallMs, seconds }) => [work, stallMs.toFixed(0), seconds.toFixed(1)]),
  });
  return { ...report, fields: { stalls: works.rows } };
}

/** Each method leaves the cluster as the next one needs it. */
class BulkWorks {
  readonly rows: { readonly work: string; readonly stallMs: number; readonly seconds: number }[] = [];
  readonly #cluster: LocalCluster;
  readonly #launcher: string;
  readonly #keyCount: number;
  readonly #value: string;
  #fillMs = 0;

  constructor(cluster: LocalCluster, launcher: string, { keyCount, valueSizes }: BenchOptions) {
    this.#cluster = cluster;
    this.#launcher = launcher;
    this.#keyCount = keyCount;
    this.#value = "v".repeat(valueSizes[0]!);
  }

  async viewPages(): Promise<void> {
    await this.#command("put", "small", "1", "ALL");
    await this.#measure("none", () => sleep(2000));
    for (const path of ["/", "/docs", "/openapi.json", "/metrics", "/playground", "/manual"]) {
      await this.#measure(`first view of \`${path}\``, () => this.#view(path));
    }
    await this.#measure("first view of each page of the manual", async () => {
      for (const { name } of manualTopics()) await this.#view(`/manual/${name}`);
    });
    const search = (): Promise<void> => this.#view("/manual?q=replica+writes+a+key");
    await this.#measure(
      `${SEARCHES} first searches at once`,
      () => Promise.all(Array.from({ length: SEARCHES }, search)),
    );
  }

  /** r3 misses the writes of an eventual keyspace, loses its disk, and then misses those of a strong one. */
  async catchUp(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.stop("r3");
    const beganMs = performance.now();
    await this.#fill((keys) => this.#putMany("items", keys));
    this.#fillMs = performance.now() - beganMs;
    await cluster.start("r3");
    await this.#measureUntil("hints", ({ peers }) => peers.every(({ hints }) => hints === 0));

    await cluster.stop("r3");
    await Deno.remove(cluster.dataDirectory("r3"), { recursive: true });
    await cluster.start("r3");
    await this.#measureUntil("refill", ({ recovering, groups }) => !recovering && groups![0]!.voter);

    await cluster.stop("r3");
    await this.#fill((keys) => {
      const then = keys.map((key) => ({ op: "put", key, value: this.#value } as const));
      return { op: "txn", keyspace: "ledger", if: [], then, else: [] };
    });
    await cluster.start("r3");
    const entryCount = this.#keyCount / BATCH;
    await this.#measureUntil("snapshot", ({ groups }) => groups![0]!.applied >= entryCount);
    // With few keys, the leader still has the whole log.
    using client = new ClusterClient(cluster);
    if (!(await client.status("r3")).counters.received_group_snapshot) this.rows.pop();
  }

  async maintain(): Promise<void> {
    await this.#measure("backup", () => this.#command("backup", join(this.#cluster.directory, "backup.gz")));
    await this.#measure("compaction", () => this.#command("compact"));
    for (const [keyspace, mode] of [["items", "eventual"], ["ledger", "strong"]] as const) {
      await this.#measure(
        `purge, ${mode}`,
        () => this.#command("keyspace", "drop", keyspace, "--purge", "--yes"),
      );
    }
  }

  /** All values expire at the same time, after the last one was written. */
  async expire(): Promise<void> {
    const dueMs = performance.now() + 3 * this.#fillMs + 2000;
    const ttlMs = (): number => Math.max(1000, Math.round(dueMs - performance.now()));
    await this.#fill((keys) => this.#putMany("sessions", keys, ttlMs()));
    await sleep(Math.max(0, dueMs - performance.now() - POLL_MS));
    const isBegun = ({ counters }: Status): boolean => (counters.tombstones_collected ?? 0) > 0;
    await this.#measureUntil(
      "expiry",
      (each) => (each.counters.values_expired ?? 0) >= this.#keyCount || isBegun(each),
    );
    await this.#measureUntil(
      "removal of tombstones",
      ({ counters }) => (counters.tombstones_collected ?? 0) >= this.#keyCount,
    );
  }

  async #measure(work: string, run: () => Promise<unknown>): Promise<void> {
    const beganMs = performance.now();
    const stallMs = await longestStallMs(this.#cluster, run);
    this.rows.push({ work, stallMs, seconds: (performance.now() - beganMs) / 1000 });
    printError(`${work}: ${stallMs.toFixed(0)} ms`);
  }

  /** Measures until the condition holds for every replica. */
  async #measureUntil(work: string, isDone: (status: Status) => boolean): Promise<void> {
    using client = new ClusterClient(this.#cluster, WORK_MS_MAX);
    const endMs = performance.now() + WORK_MS_MAX;
    await this.#measure(work, async () => {
      for (const id of this.#cluster.ids) {
        for (; !isDone(await client.status(id)); await sleep(POLL_MS)) {
          if (performance.now() > endMs) throw new Error(`${work} has not ended on ${id}`);
        }
      }
    });
  }

  async #fill(requestFor: (keys: string[]) => Request): Promise<void> {
    using client = new ClusterClient(this.#cluster, WORK_MS_MAX);
    let next = 0;
    await Promise.all(Array.from({ length: WRITERS }, async () => {
      while (next < this.#keyCount) {
        const length = Math.min(BATCH, this.#keyCount - next);
        await client.expect("r1", requestFor(Array.from({ length }, () => `key${next++}`)));
      }
    }));
  }

  #putMany(keyspace: string, keys: readonly string[], ttlMs?: number): Request {
    const entries = keys.map((key) =>
      ttlMs ? [key, this.#value, ttlMs] as const : [key, this.#value] as const
    );
    return { op: "put_many", keyspace, level: "QUORUM", entries };
  }

  async #command(...words: string[]): Promise<void> {
    const { code, stderr } = await runCommand(this.#launcher, [
      "client",
      "--config",
      this.#cluster.config,
      ...words,
    ]);
    if (code !== 0) throw new Error(`${words.join(" ")}: ${stderr}`);
  }

  async #view(path: string): Promise<void> {
    const { host, httpPort } = this.#cluster.places[0]!;
    const response = await fetch(`http://${host}:${httpPort}${path}`, { headers: { Accept: "text/html" } });
    await response.arrayBuffer();
    if (!response.ok) throw new Error(`${path}: ${response.status}`);
  }
}
