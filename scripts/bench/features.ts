/** `--features`: batches, counts, folders, locks and range deletes in a strong keyspace, beside etcd. @module */
import { join } from "@std/path";
import { connect } from "../../src/client/library/connect.ts";
import type { KvClient } from "../../src/client/library/kv_client.ts";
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
/** Before the timed batches, each store puts and gets this part of their keys under another prefix. */
const WARM_UP_PART = 1 / 5;
/** The values of one of quartet's batches have at most about this size. */
const BATCH_BYTES = 200_000;

/** The jobs in the terms of one store. */
interface Jobs {
  /** The number of keys in one batch. */
  readonly batchSize: number;
  putBatch(keys: readonly string[], value: string): Promise<unknown>;
  /** Resolves to the values. */
  getBatch(keys: readonly string[]): Promise<(string | undefined)[]>;
  count(): Promise<number>;
  /** Resolves to the number of folders. */
  listFolders?(): Promise<number>;
  lockAndRelease(): Promise<unknown>;
  /** Resolves to the number of deleted keys. */
  deletePrefix(): Promise<number>;
}

/** The times of one round on a new cluster, in milliseconds. */
interface Sample {
  readonly putMs: number;
  readonly getMs: number;
  readonly overwriteMs: number;
  readonly countMs: number;
  readonly foldersMs: number | undefined;
  readonly lockMs: number;
  /** Undefined if etcd has given up, as it does with a million keys. */
  readonly deleteMs: number | undefined;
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
    remarks: [
      `${keyCount} keys, values of ${valueSizes[0]} bytes, ${plural(rounds, "round")}${
        options.isLibrary ? ", quartet through the library" : ""
      }`,
    ],
    titles: ["ms, median (min–max)", STRONG.name, ETCD.name, "ratio"],
    rows: [
      [`list ${folderCountOf(keyCount)} folders`, ...cells("foldersMs", 0)],
      ["take and release a free lock", ...cells("lockMs", 2)],
      ["delete all keys by their prefix", ...cells("deleteMs", 0)],
      ["put new keys in batches", ...cells("putMs", 0)],
      ["put over old keys in batches", ...cells("overwriteMs", 0)],
      ["get all keys in batches", ...cells("getMs", 0)],
      ["count all keys", ...cells("countMs", 1)],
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
  const value = "v".repeat(valueSizes[0]!);
  await using kv = store === ETCD
    ? undefined
    : await connect({ addresses: `${host}:${port}`, keyspace: LEDGER });
  const jobs = kv === undefined ? etcdJobs(`${host}:${port}`) : {
    ...quartetJobs(kv, `${host}:${httpPort}`),
    ...(options.isLibrary && libraryJobs(kv)),
    batchSize: Math.max(1, Math.min(1000, Math.floor(BATCH_BYTES / value.length))),
  };
  const putBatch = (keys: readonly string[]): Promise<unknown> => jobs.putBatch(keys, value);
  const getBatch = async (keys: readonly string[]): Promise<void> => {
    const foundCount = (await jobs.getBatch(keys)).filter((found) => found === value).length;
    if (foundCount !== keys.length) {
      throw new Error(`a batch has found ${foundCount} of ${keys.length} values`);
    }
  };
  for (const send of [putBatch, getBatch]) {
    await inBatches(
      jobs,
      Math.ceil(keyCount * WARM_UP_PART),
      (keys) => send(keys.map((key) => `warm/${key}`)),
    );
  }
  const putMs = await timeOf(() => inBatches(jobs, keyCount, putBatch));
  const getMs = await timeOf(() => inBatches(jobs, keyCount, getBatch));
  const overwriteMs = await timeOf(() => inBatches(jobs, keyCount, putBatch));
  const countMs = await timeOf(jobs.count, keyCount);
  const foldersMs = jobs.listFolders && await timeOf(jobs.listFolders, folderCountOf(keyCount));
  const takeLocks = async (): Promise<void> => {
    for (let count = 0; count < LOCK_COUNT; count++) await jobs.lockAndRelease();
  };
  // Do not time the first locks, which run while the code is compiled and the store is still busy with the puts.
  await takeLocks();
  const lockMs = await timeOf(takeLocks) / LOCK_COUNT;
  const deleteMs = await timeOf(jobs.deletePrefix, keyCount).catch((error) => {
    if (store === ETCD && String(error).includes("request timed out")) return undefined;
    throw error;
  });
  return { putMs, getMs, overwriteMs, countMs, foldersMs, lockMs, deleteMs };
}

async function inBatches(
  { batchSize }: Jobs,
  keyCount: number,
  send: (keys: readonly string[]) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const sendBatches = async (): Promise<void> => {
    while (next < keyCount) {
      const length = Math.min(batchSize, keyCount - next);
      await send(Array.from({ length }, () => keyOf(next++)));
    }
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, sendBatches));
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

function quartetJobs(kv: KvClient, httpAddress: string): Omit<Jobs, "batchSize"> {
  const root = `http://${httpAddress}/v1/keyspaces/${LEDGER}`;
  const batch = async (requests: object[]): Promise<(string | undefined)[]> => {
    const url = `http://${httpAddress}/v1/batch?keyspace=${LEDGER}`;
    const answers = await ask<{ value?: string; error?: object }[]>("POST", url, requests);
    const failed = answers.find(({ error }) => error !== undefined);
    if (failed !== undefined) throw new Error(`a request has failed: ${JSON.stringify(failed)}`);
    return answers.map(({ value }) => value);
  };
  return {
    putBatch: (keys, value) => batch(keys.map((key) => ({ op: "put", key, value }))),
    getBatch: (keys) => batch(keys.map((key) => ({ op: "get", key }))),
    count: async () => (await ask<{ count: number }>("GET", `${root}/count?prefix=${PREFIX}`)).count,
    listFolders: async () => (await Array.fromAsync(kv.keys(PREFIX, { separator: "/" }))).length,
    async lockAndRelease(): Promise<void> {
      const { holder } = await ask<{ holder: string }>("POST", `${root}/locks/l/acquire`);
      await ask("POST", `${root}/locks/l/release`, { holder });
    },
    deletePrefix: async () =>
      (await ask<{ deleted: number }>("DELETE", `${root}/keys?prefix=${PREFIX}`)).deleted,
  };
}

/** The bulk jobs as calls of the library, which joins concurrent calls by itself. */
function libraryJobs(kv: KvClient): Pick<Jobs, "putBatch" | "getBatch" | "count" | "deletePrefix"> {
  return {
    putBatch: (keys, value) => Promise.all(keys.map((key) => kv.put(key, value))),
    getBatch: (keys) => Promise.all(keys.map((key) => kv.get(key))),
    count: () => kv.count(PREFIX),
    deletePrefix: () => kv.deletePrefix(PREFIX),
  };
}

function etcdJobs(address: string): Jobs {
  const post = <T>(path: string, body: object): Promise<T> =>
    ask<T>("POST", `http://${address}/v3/${path}`, body);
  // "0" follows "/".
  const range = { key: btoa(PREFIX), range_end: btoa(PREFIX.replace("/", "0")) };
  return {
    // etcd's default limit for the operations of a transaction.
    batchSize: 128,
    putBatch: (keys, value) =>
      post("kv/txn", {
        success: keys.map((key) => ({ request_put: { key: btoa(key), value: btoa(value) } })),
      }),
    async getBatch(keys): Promise<(string | undefined)[]> {
      type Found = { response_range: { kvs?: { value: string }[] } };
      const success = keys.map((key) => ({ request_range: { key: btoa(key) } }));
      const { responses } = await post<{ responses: Found[] }>("kv/txn", { success });
      return responses.map(({ response_range: { kvs } }) => kvs && atob(kvs[0]!.value));
    },
    count: async () =>
      Number((await post<{ count: string }>("kv/range", { ...range, count_only: true })).count),
    async lockAndRelease(): Promise<void> {
      const { key } = await post<{ key: string }>("lock/lock", { name: btoa("l") });
      await post("lock/unlock", { key });
    },
    deletePrefix: async () => Number((await post<{ deleted: string }>("kv/deleterange", range)).deleted),
  };
}

async function ask<T>(method: string, url: string, body?: object): Promise<T> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${method} ${url}: ${await response.text()}`);
  return await response.json();
}
