/**
 * Runs HAProxy and nginx with the settings that the manual prints. At full size (`QUARTET_FULL=1`) the test makes ten
 * rolling restarts, changes a setting that restarts the replicas, and waits until the proxy gives up on a frozen one.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { manualPage } from "../../../src/manual/manual.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { findProgram, requiredInCi, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { LocalCluster, withLogs } from "../../harness/processes.ts";
import { sized } from "../../harness/sized.ts";
import { askOnce, type RawAnswer } from "../../http/raw_http.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const ROLL_COUNT = sized(1, 10);
const IS_FULL = ROLL_COUNT > 1;
const PROXY_PORT = 8400;
const TEXT = { keys: "text", partitioner: "all", replication: 3 };
const KEYSPACES = {
  items: { ...TEXT, default_level: "QUORUM" },
  // A put that is applied twice leaves two siblings. Two of three are forwarded.
  carts: { ...TEXT, default_level: "QUORUM", siblings: true, coordination: "spread" },
  ledger: { ...TEXT, mode: "strong" },
};
const VALUE = { value: "x" };
/** The load sends five requests in this time. */
const ROUND_MS = 167;

type ProxyName = "haproxy" | "nginx";

/** Every write has a key of its own. */
interface Write {
  readonly path: string;
  readonly answer: RawAnswer;
}

function until<T>(what: string, condition: () => T | Promise<T>): Promise<Exclude<T, false | undefined>> {
  return eventually(condition, { withinMs: 30_000, what });
}

/** Sends a request to a port on the host that the replicas and the proxy share. Status 0 means no answer. */
function ask(cluster: LocalCluster, port: number, request: string, body?: unknown): Promise<RawAnswer> {
  return askOnce({ host: cluster.places[0]!.host, port }, request, body)
    .catch((error) => ({ status: 0, head: "", body: String(error) }));
}

async function startProxy(name: ProxyName, program: string, cluster: LocalCluster): Promise<AsyncDisposable> {
  const { directory, places } = cluster;
  const [, printed] = manualPage("networking")!.match(new RegExp(`^\`\`\`${name}\n([^]*?)^\`\`\`$`, "m"))!;
  // Each test cluster has the manual's ports on a loopback address of its own.
  const settings = printed!.replaceAll("127.0.0.1:", `${places[0]!.host}:`);
  const file = join(directory, `${name}.conf`);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((use) => `${use}_temp_path ${use};`);
  const main = "daemon off; master_process off; pid nginx.pid; events {}";
  await Deno.writeTextFile(
    file,
    name === "haproxy" ? settings : `${main}\nhttp {\naccess_log off; ${paths.join(" ")}\n${settings}}\n`,
  );
  const args = name === "haproxy"
    ? ["-q", "-db", "-f", file]
    : ["-p", directory, "-e", "nginx.log", "-c", file];
  const child = new Deno.Command(program, { args, stdin: "null" }).spawn();
  return {
    async [Symbol.asyncDispose](): Promise<void> {
      child.kill("SIGKILL");
      await child.status;
    },
  };
}

async function put(cluster: LocalCluster, keyspace: string, key: string): Promise<Write> {
  const path = `/v1/keyspaces/${keyspace}/keys/${key}`;
  return { path, answer: await ask(cluster, PROXY_PORT, `PUT ${path}`, VALUE) };
}

async function increment(cluster: LocalCluster, key: string): Promise<Write> {
  const path = `/v1/keyspaces/ledger/keys/${key}`;
  return { path, answer: await ask(cluster, PROXY_PORT, `POST ${path}/increment`) };
}

/** Checks that an acknowledged write is stored with the stamp of its receipt, and that none happened twice. */
async function assertAtMostOnce(cluster: LocalCluster, writes: readonly Write[]): Promise<void> {
  for (const { path, answer } of writes) {
    const isCounter = path.includes("/ledger/");
    const { status, body } = await ask(cluster, PROXY_PORT, `GET ${path}${isCounter ? "" : "?level=ALL"}`);
    if (status === 404 && answer.status !== 200) continue;
    const { value, version, siblings } = JSON.parse(body);
    assertEquals([status, value, siblings], [200, isCounter ? "1" : "x", undefined], `${path}: ${body}`);
    assert(version !== undefined);
    if (answer.status === 200) assertEquals(version, JSON.parse(answer.body).version, path);
  }
}

/**
 * Ends the proxy's wait for writes that r1 has begun: r1 is killed, or frozen until the proxy gives up. The other
 * replicas are frozen meanwhile, and find the writes of r1 in their sockets when they continue.
 */
async function interruptWrites(cluster: LocalCluster, how: "killed" | "frozen"): Promise<void> {
  const port = cluster.places[0]!.httpPort;
  const countIncrements = async (): Promise<number> =>
    JSON.parse((await ask(cluster, port, "GET /v1/status")).body).counters.increments;
  // The first strong write of a follower needs a round trip to the leader before it is forwarded.
  assertEquals((await ask(cluster, port, `POST /v1/keyspaces/ledger/keys/${how}/increment`)).status, 200);
  const incrementCount = await countIncrements();
  await Promise.all([cluster.pause("r2"), cluster.pause("r3")]);
  const keys = Array.from({ length: 6 }, (_, i) => `${how}-${i}`);
  const pending = keys.map((key) => put(cluster, "items", key));
  const stamped = await until("r1 has stored a put", async () => {
    for (const key of keys) {
      const path = `/v1/keyspaces/items/keys/${key}`;
      const { status, body } = await ask(cluster, port, `GET ${path}?level=ONE`);
      if (status === 200) return { path, version: JSON.parse(body).version };
    }
  });
  pending.push(...keys.map((key) => increment(cluster, key)));
  await until("r1 has an increment", async () => await countIncrements() > incrementCount);
  await (how === "killed" ? cluster.kill9("r1") : cluster.pause("r1"));
  for (const id of ["r2", "r3"]) cluster.resume(id);
  const writes = await Promise.all(pending);
  if (how === "killed") await cluster.start("r1");
  else cluster.resume("r1");
  await cluster.waitUp();

  const failed = writes.filter(({ answer }) => [502, 504].includes(answer.status)).map(({ path }) => path);
  assert(failed.includes(stamped.path), "the proxy has repeated a put");
  assert(failed.some((path) => path.includes("/ledger/")), "the proxy has repeated an increment");
  const { body } = await ask(cluster, port, `GET ${stamped.path}?level=ALL`);
  assertEquals(JSON.parse(body).version, stamped.version);
  await assertAtMostOnce(cluster, writes);
}

async function restartUnderLoad(cluster: LocalCluster): Promise<string> {
  const { path: eventual } = await put(cluster, "items", "read");
  const { path: strong } = await increment(cluster, "read");
  const pendingGets: Promise<RawAnswer>[] = [];
  const pendingWrites: Promise<Write>[] = [];
  const timer = setInterval(() => {
    const key = `k${pendingWrites.length}`;
    pendingWrites.push(put(cluster, "items", key), put(cluster, "carts", key), increment(cluster, key));
    pendingGets.push(...[eventual, strong].map((path) => ask(cluster, PROXY_PORT, `GET ${path}`)));
  }, ROUND_MS);
  try {
    for (let roll = 0; roll < ROLL_COUNT; roll++) {
      for (const id of cluster.ids) {
        const safe = await cluster.client("wait", "safe-to-stop", id, "--timeout", "30s");
        assertEquals(safe.code, 0, safe.stderr);
        assertEquals(await cluster.stop(id), "ended with exit code 0");
        // A write must meet the closed port.
        const count = pendingWrites.length;
        await until("the load goes on", () => pendingWrites.length > count);
        await cluster.start(id);
        await cluster.waitUp();
      }
    }
    if (IS_FULL) {
      const change = await cluster.client("setting", "election_timeout_ms", "1200");
      assertEquals(change.code, 0, change.stderr);
      await until("each replica has restarted itself", async () => {
        const logs = await Promise.all(cluster.ids.map((id) => cluster.log(id)));
        return logs.every((log) => log.includes("restarts to take the new configuration"));
      });
      await cluster.waitUp();
    }
  } finally {
    clearInterval(timer);
  }
  const [gets, writes] = await Promise.all([Promise.all(pendingGets), Promise.all(pendingWrites)]);
  assertEquals(gets.filter(({ status }) => status !== 200), []);
  await assertAtMostOnce(cluster, writes);
  // A port that closes resets the connections in its backlog, so a write may fail, though rarely.
  const failed = writes.filter(({ answer }) => answer.status !== 200);
  const figures = `0 of ${gets.length} gets and ${failed.length} of ${writes.length} writes failed` +
    failed.map(({ path, answer }) => `\n${path}: ${answer.status} ${answer.body}`).join("");
  assert(failed.length <= 2 + ROLL_COUNT, figures);
  return figures;
}

for (const name of ["haproxy", "nginx"] as const) {
  const program = await findProgram(name) ?? await findProgram(`/usr/sbin/${name}`);
  Deno.test({
    ...requiredInCi(
      WHY_NOT_LINUX ?? (program === undefined ? `there is no ${name} here` : undefined),
      `Behind ${name} as the manual sets it up, a rolling restart fails no get, and no write happens twice`,
    ),
    fn: async () => {
      const options = { replicas: 3, http: true, keyspaces: KEYSPACES, settings: PATIENT };
      await using cluster = await LocalCluster.start(options);
      await using _proxy = await startProxy(name, program!, cluster);
      await withLogs(cluster, async () => {
        await until(
          `${name} answers`,
          async () => (await ask(cluster, PROXY_PORT, "GET /readyz")).status === 200,
        );
        await interruptWrites(cluster, "killed");
        // deno-lint-ignore no-console -- `--verbose` shows the figures.
        console.log(`${name}: ${await restartUnderLoad(cluster)}`);
        if (IS_FULL) await interruptWrites(cluster, "frozen");
      });
    },
  });
}
