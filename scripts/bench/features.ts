/** `--features`: batches, folders, locks and range deletes in a strong keyspace, beside etcd. @module */
import { join } from "@std/path";
import { connect } from "../../src/client/library/connect.ts";
import { plural } from "../report/plural.ts";
import { ROOT } from "../repository.ts";
import { LEDGER } from "./dialects.ts";
import { disposable } from "./interrupt.ts";
import type { BenchOptions } from "./options.ts";
import { type Report, tableReport } from "./report.ts";
import { ratioOf, spreadOf, spreadText, takeTurns } from "./rounds.ts";
import { build } from "./scans.ts";
import { ETCD, type Store, STRONG } from "./steady.ts";

const PREFIX = "k/";
const KEYS_PER_FOLDER = 4;
const BATCHES_IN_FLIGHT = 4;
const LOCK_COUNT = 500;

/** The jobs in the terms of one store. */
interface Jobs {
  /** The number of puts in one batch. */
  readonly batchSize: number;
  putBatch(keys: readonly string[], value: string): Promise<unknown>;
  /** Resolves to the number of folders. */
  listFolders?(): Promise<number>;
  lockAndRelease(): Promise<unknown>;
  /** Resolves to the number of deleted keys. */
  deletePrefix(): Promise<number>;
}

/** The times of one round on a new cluster, in milliseconds. */
interface Sample {
  readonly putMs: number;
  readonly foldersMs: number | undefined;
  readonly lockMs: number;
  readonly deleteMs: number;
}

export async function measureFeatures(given: BenchOptions): Promise<Report> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-bench-build-" });
  await using _built = disposable(() => Deno.remove(directory, { recursive: true }));
  const options = { ...given, binary: given.binary ?? join(await build(ROOT, directory), "quartet") };
  const { keyCount, valueSizes, rounds } = options;
  const contenders = [STRONG, ETCD].map((store) => ({
    name: store.name,
    take: () => takeSample(store, options),
  }));
  const [samples] = await takeTurns(rounds, [contenders]);
  const cells = (field: keyof Sample, digits: number): string[] => {
    const [ours = [], theirs = []] = samples!.map((each) => each.flatMap((sample) => sample[field] ?? []));
    const own = spreadText(spreadOf(ours), digits);
    if (theirs.length === 0) return [own, "–", "–"];
    return [own, spreadText(spreadOf(theirs), digits), spreadText(ratioOf(theirs, ours), 2)];
  };
  return tableReport({
    remarks: [`${keyCount} keys, values of ${valueSizes[0]} bytes, ${plural(rounds, "round")}`],
    titles: ["ms, median (min–max)", STRONG.name, ETCD.name, "ratio"],
    rows: [
      [`list ${folderCountOf(keyCount)} folders`, ...cells("foldersMs", 0)],
      ["take and release a free lock", ...cells("lockMs", 2)],
      ["delete all keys by their prefix", ...cells("deleteMs", 0)],
      ["put all keys in batches", ...cells("putMs", 0)],
    ],
  });
}

async function takeSample(store: Store, options: BenchOptions): Promise<Sample> {
  const { keyCount, valueSizes } = options;
  // This process makes the load itself, and so starts no generator.
  const setup = { isLibrary: true, generatorCount: 0, replicaCount: 3 };
  await using system = await store.start({
    ...options,
    ...setup,
    operations: [{ op: "put", level: undefined }],
  });
  const leader = await system.leader!();
  const { host, port, httpPort } = system.places.find(({ id }) => id === leader)!;
  const jobs = store === ETCD
    ? etcdJobs(`${host}:${port}`)
    : quartetJobs(`${host}:${port}`, `${host}:${httpPort}`);
  const putMs = await timeOf(() => putAll(jobs, keyCount, "v".repeat(valueSizes[0]!)));
  const foldersMs = jobs.listFolders && await timeOf(jobs.listFolders, folderCountOf(keyCount));
  const takeLocks = async (): Promise<void> => {
    for (let count = 0; count < LOCK_COUNT; count++) await jobs.lockAndRelease();
  };
  // Do not time the first locks, which run while the code is compiled and the store is still busy with the puts.
  await takeLocks();
  const lockMs = await timeOf(takeLocks) / LOCK_COUNT;
  return { putMs, foldersMs, lockMs, deleteMs: await timeOf(jobs.deletePrefix, keyCount) };
}

async function putAll(jobs: Jobs, keyCount: number, value: string): Promise<void> {
  let next = 0;
  const putBatches = async (): Promise<void> => {
    while (next < keyCount) {
      const length = Math.min(jobs.batchSize, keyCount - next);
      await jobs.putBatch(Array.from({ length }, () => keyOf(next++)), value);
    }
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, putBatches));
}

/** Scatters the folders, so that keys are not written in their order. */
function keyOf(index: number): string {
  const folder = Math.imul(Math.floor(index / KEYS_PER_FOLDER), 0x9e3779b1) >>> 0;
  return `${PREFIX}${folder.toString(16).padStart(8, "0")}/${index % KEYS_PER_FOLDER}`;
}

function folderCountOf(keyCount: number): number {
  return Math.ceil(keyCount / KEYS_PER_FOLDER);
}

/** The time that `work` takes, in milliseconds. Throws unless it resolves to `expected`. */
async function timeOf(work: () => Promise<number | void>, expected?: number): Promise<number> {
  const beganMs = performance.now();
  const count = await work();
  if (count !== expected) throw new Error(`a job has counted ${count}, and not ${expected}`);
  return performance.now() - beganMs;
}

function quartetJobs(address: string, httpAddress: string): Jobs {
  const root = `http://${httpAddress}/v1/keyspaces/${LEDGER}`;
  return {
    batchSize: 1000,
    async putBatch(keys, value): Promise<void> {
      const puts = keys.map((key) => ({ op: "put", keyspace: LEDGER, key, value }));
      const answers = await ask<{ error?: object }[]>("POST", `http://${httpAddress}/v1/batch`, puts);
      const failed = answers.find(({ error }) => error !== undefined);
      if (failed !== undefined) throw new Error(`a put has failed: ${JSON.stringify(failed)}`);
    },
    async listFolders(): Promise<number> {
      await using kv = await connect({ addresses: address, keyspace: LEDGER });
      return (await Array.fromAsync(kv.keys(PREFIX, { separator: "/" }))).length;
    },
    async lockAndRelease(): Promise<void> {
      const { holder } = await ask<{ holder: string }>("POST", `${root}/locks/l/acquire`);
      await ask("POST", `${root}/locks/l/release`, { holder });
    },
    deletePrefix: async () =>
      (await ask<{ deleted: number }>("DELETE", `${root}/keys?prefix=${PREFIX}`)).deleted,
  };
}

function etcdJobs(address: string): Jobs {
  const post = <T>(path: string, body: object): Promise<T> =>
    ask<T>("POST", `http://${address}/v3/${path}`, body);
  return {
    // etcd's default limit for the operations of a transaction.
    batchSize: 128,
    putBatch: (keys, value) =>
      post("kv/txn", {
        success: keys.map((key) => ({ request_put: { key: btoa(key), value: btoa(value) } })),
      }),
    async lockAndRelease(): Promise<void> {
      const { key } = await post<{ key: string }>("lock/lock", { name: btoa("l") });
      await post("lock/unlock", { key });
    },
    async deletePrefix(): Promise<number> {
      // "0" follows "/".
      const range = { key: btoa(PREFIX), range_end: btoa(PREFIX.replace("/", "0")) };
      return Number((await post<{ deleted: string }>("kv/deleterange", range)).deleted);
    },
  };
}

async function ask<T>(method: string, url: string, body?: object): Promise<T> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${method} ${url}: ${await response.text()}`);
  return await response.json();
}
