/** Starts the servers of quartet, Redis, etcd and NATS. All servers sync their logs before answering. @module */
import { join } from "@std/path";
import { UsageError } from "../../src/cli/text/arguments.ts";
import type { Status } from "../../src/protocol/status.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { ClusterClient } from "../../tests/harness/cluster_client.ts";
import { pickPlaces, type TestMember } from "../../src/testing/cluster_toml.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { LocalCluster, runCommand } from "../../tests/harness/processes.ts";
import { ROOT } from "../repository.ts";
import { attempt } from "../../src/base/attempt.ts";
import { KEYSPACE, LEDGER, operationName } from "./dialects.ts";
import { disposable } from "./interrupt.ts";
import { LIBRARY_LOAD } from "./library/install.ts";
import { LoadProcesses } from "./load_process.ts";
import type { System } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { outputOf } from "./programs.ts";

type LoadOptions = Pick<BenchOptions, "generatorCount" | "isLibrary">;

/**
 * The stores that quartet can be compared with, by name. `version` throws `UsageError` if a package is
 * missing.
 */
export const PEERS = {
  redis: { version: redisVersion, start: startRedis },
  etcd: { version: etcdVersion, start: startEtcd },
  nats: { version: natsVersion, start: startNats },
  plain: {
    version: () => Promise.resolve("quartet without TLS"),
    start: (options: BenchOptions) => startQuartet({ ...options, peer: undefined }),
  },
};

/** The first release whose Raft log obeys `sync_interval`: https://github.com/nats-io/nats-server/pull/6041 */
const NATS_VERSION_MIN = "2.10.23";

const ETCD_PACKAGES = "etcd-server golang-go golang-etcd-server-dev";
/** The directory in which Debian packages install Go sources. */
const GO_PATH = "/usr/share/gocode";
/**
 * The storage quota of etcd, raised from the default of 2 GB. Why: etcd keeps all versions, so ten million
 * puts would reach the default quota.
 */
const STORED_BYTES_MAX = 8 * 1024 ** 3;

/** A running quartet cluster whose replicas the benchmark can kill and restart. */
export interface Quartet extends System {
  readonly cluster: LocalCluster;
}

/** Starts a cluster, with TLS if the peer is `plain`. Resolves when all replicas see each other. */
export async function startQuartet(options: BenchOptions): Promise<Quartet> {
  const { binary: launcher, replicaCount: replicas } = options;
  const hasLedger = options.operations.some(({ level }) => level === undefined);
  const secret = options.peer === "plain" ? generateSecret() : undefined;
  const cluster = await LocalCluster.create({
    ...(options.mode === "sick" && { top: { faults: true } }),
    ...(secret && { top: { secret }, settings: { tls: "required" } }),
    replicas,
    launcher,
    http: true,
    keyspaces: {
      [KEYSPACE]: { keys: "text", replication: replicas },
      ...(hasLedger &&
        {
          [LEDGER]: {
            mode: "strong",
            keys: "text",
            replication: 3,
            ...(options.hasLease && { leader_lease: true }),
          },
        }),
    },
  });
  const client = new ClusterClient({ places: cluster.places, secret });
  const load = startLoad(options, secret);
  const ending = disposable(async () => {
    client[Symbol.dispose]();
    await load[Symbol.asyncDispose]();
    await cluster[Symbol.asyncDispose]();
  });
  await cluster.begin();
  const statuses = (): Promise<Status[]> => Promise.all(cluster.ids.map((id) => client.status(id)));
  return {
    ...ending,
    name: "quartet",
    operations: options.operations.map(operationName),
    cluster,
    load,
    places: cluster.places,
    pids: () => cluster.ids.map((id) => cluster.pid(id)),
    leader: () => leaderOf(client, cluster.ids),
    syncCount: async () => (await statuses()).reduce((sum, { counters }) => sum + (counters.syncs ?? 0), 0),
  };
}

/** Waits until one of these replicas leads the strong keyspace, and resolves to its id. */
export function leaderOf(client: ClusterClient, ids: readonly string[]): Promise<string> {
  return eventually(async () => {
    const statuses = await Promise.all(ids.map((id) => client.status(id)));
    return statuses.find(({ groups = [] }) => groups.some(({ role }) => role === "leader"))?.id;
  }, { withinMs: 20_000, what: `${LEDGER} has a leader` });
}

function startLoad({ generatorCount, isLibrary }: LoadOptions, secret = ""): LoadProcesses {
  return isLibrary
    ? new LoadProcesses(generatorCount, "node", [LIBRARY_LOAD, secret])
    : new LoadProcesses(generatorCount);
}

async function redisVersion(): Promise<string> {
  const text = await outputOf("redis-server", ["--version"], "redis-server");
  return `Redis ${/v=(\S+)/.exec(text)?.[1]}`;
}

/**
 * Starts a primary and two replicas. The replicas may still be connecting when this function resolves, but
 * WAIT waits for them.
 */
async function startRedis(options: LoadOptions): Promise<System> {
  const load = startLoad(options);
  const servers = await startServers("redis-server", load, ({ host, port }, [primary], directory) => [
    ...["--port", `${port}`, "--bind", host, "--dir", directory, "--logfile", join(directory, "log")],
    ...["--daemonize", "no", "--appendonly", "yes", "--appendfsync", "always", "--save", ""],
    // This setting only speeds up startup.
    ...["--repl-diskless-sync-delay", "0"],
    ...(port === primary!.port ? [] : ["--replicaof", host, `${primary!.port}`]),
  ], async ([primary]) => {
    using _connection = await Deno.connect({ hostname: primary!.host, port: primary!.port });
    return true;
  });
  const operations = ["put-ONE", "put-TWO", "put-THREE", "put-QUORUM", "get-ONE", "mix"];
  return { ...servers, name: "redis", operations, places: servers.places.slice(0, 1) };
}

async function etcdVersion({ isLibrary } = { isLibrary: false }): Promise<string> {
  const etcd = /etcd Version: (\S+)/.exec(await outputOf("etcd", ["--version"], ETCD_PACKAGES))?.[1];
  if (isLibrary) return `etcd ${etcd}`;
  const go = /go(\d\S*)/.exec(await outputOf("go", ["version"], ETCD_PACKAGES))?.[1];
  const sources = `${GO_PATH}/src/go.etcd.io/etcd/etcdserver/etcdserverpb`;
  if (attempt(() => Deno.statSync(sources)) === undefined) {
    throw new UsageError(`the sources of etcd are not in ${sources}; install ${ETCD_PACKAGES}`);
  }
  return `etcd ${etcd} (client: Go ${go})`;
}

/** Starts three etcd members. All tuning settings except the storage quota keep their defaults. */
async function startEtcd(options: LoadOptions): Promise<System> {
  const load = options.isLibrary ? startLoad(options) : await startEtcdLoad(options.generatorCount);
  const servers = await startServers("etcd", load, ({ id, host, port, httpPort }, places, directory) => [
    `--name=${id}`,
    `--data-dir=${join(directory, "data")}`,
    `--listen-client-urls=http://${host}:${port}`,
    `--advertise-client-urls=http://${host}:${port}`,
    `--listen-peer-urls=http://${host}:${httpPort}`,
    `--initial-advertise-peer-urls=http://${host}:${httpPort}`,
    `--initial-cluster=${places.map((each) => `${each.id}=http://${each.host}:${each.httpPort}`).join(",")}`,
    "--logger=zap",
    `--log-outputs=${join(directory, "log")}`,
    `--quota-backend-bytes=${STORED_BYTES_MAX}`,
  ], async (places) => await findLeader(places) !== undefined);
  const { places } = servers;
  return {
    ...servers,
    name: "etcd",
    // Only these levels are compared. Why: etcd stores every put on at least two disks, and a serializable
    // get is like ONE.
    operations: ["put", "get", "put-TWO", "put-QUORUM", "get-ONE", "mix"],
    leader: () => eventually(() => findLeader(places), { withinMs: 20_000, what: "etcd has a leader" }),
    syncCount: async () => (await readMetrics(places)).reduce((sum, text) => sum + syncsIn(text), 0),
  };
}

/** Builds and starts the load generator for etcd. The first build may take half a minute. */
async function startEtcdLoad(count: number): Promise<LoadProcesses> {
  const file = join(ROOT, "data", "etcd_load");
  // Go modules are turned off. Why: Go would download the sources, which are already installed.
  const settings = { GO111MODULE: "off", GOPATH: GO_PATH, GOFLAGS: "" };
  const { code, stderr } = await runCommand(
    "go",
    ["build", "-o", file, "scripts/bench/etcd_load/main.go"],
    "",
    settings,
  );
  if (code !== 0) throw new Error(`go build failed: ${stderr}`);
  return new LoadProcesses(count, file, []);
}

/** Reads the number of syncs from the metrics of one etcd member. Counts both the WAL and the backend. */
export function syncsIn(metrics: string): number {
  const count = (name: string): number =>
    Number(new RegExp(`^etcd_disk_${name}_duration_seconds_count (\\S+)$`, "m").exec(metrics)?.[1] ?? 0);
  // Each backend commit counts as two syncs. Why: etcd syncs the changed pages, and then the page that refers
  // to them.
  return count("wal_fsync") + 2 * count("backend_commit");
}

async function findLeader(places: readonly TestMember[]): Promise<string | undefined> {
  const all = await readMetrics(places);
  return places.find((_, index) => /^etcd_server_is_leader 1$/m.test(all[index]!))?.id;
}

async function readMetrics(places: readonly TestMember[]): Promise<string[]> {
  return await Promise.all(places.map(async ({ host, port }) => {
    const answer = await fetch(`http://${host}:${port}/metrics`);
    return await answer.text();
  }));
}

async function natsVersion(): Promise<string> {
  const output = await outputOf("nats-server", ["--version"], "nats-server");
  return `NATS ${parseNatsVersion(output)}`;
}

/** Reads the output of `nats-server --version`. Throws `UsageError` unless that server can sync each write. */
export function parseNatsVersion(output: string): string {
  const version = /v(\d\S*)/.exec(output)?.[1];
  const remedy = `put a release of nats-server, ${NATS_VERSION_MIN} or later, on PATH`;
  if (version === undefined) {
    throw new UsageError(`nats-server --version printed no version, but "${output.trim()}"; ${remedy}`);
  }
  const isOlder = version.localeCompare(NATS_VERSION_MIN, "en", { numeric: true }) < 0;
  // Both releases were in development at the time of the fix, so their previews may lack it.
  const isEarlyPreview = [NATS_VERSION_MIN, "2.11.0"].some((release) => version.startsWith(`${release}-`));
  if (isOlder || isEarlyPreview) {
    throw new UsageError(`NATS ${version} may acknowledge a write before it syncs its Raft log; ${remedy}`);
  }
  return version;
}

/** Starts three servers with JetStream. They sync each write, which is not their default. */
async function startNats(options: LoadOptions): Promise<System> {
  const load = startLoad(options);
  const servers = await startServers("nats-server", load, ({ host, port, httpPort }, places, directory) => {
    const routes = places.map((each) => `nats://${each.host}:${each.httpPort}`);
    const config = {
      server_name: `${port}`,
      listen: `${host}:${port}`,
      log_file: join(directory, "log"),
      jetstream: { store_dir: directory, sync_interval: "always" },
      cluster: { name: KEYSPACE, listen: `${host}:${httpPort}`, routes },
    };
    const file = join(directory, "nats.conf");
    Deno.writeTextFileSync(file, JSON.stringify(config, undefined, 2));
    return ["--config", file];
  }, async (places) => {
    for (const { host, port } of places) (await Deno.connect({ hostname: host, port })).close();
    return true;
  });
  const { places } = servers;
  return {
    ...servers,
    name: "nats",
    // Any one server may answer a get, so it is like ONE.
    operations: ["put", "put-TWO", "put-QUORUM", "get-ONE", "mix"],
    async leader(): Promise<string> {
      const port = await load.ask<number>({ probe: "natsLeaderPort", places });
      return places.find((place) => place.port === port)!.id;
    },
  };
}

/**
 * Starts three servers, each with its own directory. Resolves when `isUp` resolves to true. `isUp` may reject
 * while the servers start. Disposing also ends the load generators.
 */
async function startServers(
  program: string,
  load: LoadProcesses,
  argumentsOf: (place: TestMember, places: readonly TestMember[], directory: string) => string[],
  isUp: (places: readonly TestMember[]) => Promise<boolean>,
): Promise<Pick<System, "load" | "places" | "pids"> & AsyncDisposable> {
  const directory = await Deno.makeTempDir({ prefix: `quartet-bench-${program}-` });
  const places = pickPlaces(3);
  const children = places.map((place) => {
    const own = join(directory, place.id);
    Deno.mkdirSync(own);
    const args = argumentsOf(place, places, own);
    // The servers run detached. Why: Ctrl-C must reach only the benchmark, which then stops the servers and
    // removes their data.
    const options = { args, stdin: "null", stdout: "null", stderr: "inherit", detached: true } as const;
    return new Deno.Command(program, options).spawn();
  });
  const servers = disposable(async () => {
    await load[Symbol.asyncDispose]();
    // If the server has already ended, the signal may fail.
    for (const child of children) attempt(() => child.kill("SIGKILL"));
    await Promise.all(children.map(({ status }) => status));
    await Deno.remove(directory, { recursive: true });
  });
  try {
    await eventually(() => isUp(places), { withinMs: 20_000, what: `the servers of ${program} are ready` });
  } catch (error) {
    const log = await Deno.readTextFile(join(directory, "r1", "log")).catch(() => "none");
    await servers[Symbol.asyncDispose]();
    throw new Error(`${(error as Error).message}; log of the first server:\n${log}`);
  }
  return { ...servers, load, places, pids: () => children.map(({ pid }) => pid) };
}
