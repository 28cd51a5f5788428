/**
 * Faults of the machine that the simulator does not have. Each hits r1 while clients come and write, and a peer restarts.
 * One rule judges them all: the log names the fault, soon after its end r1 serves as before, and no acknowledged write
 * is lost. `deno test` shows the seconds to recover.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { attempt } from "../../../src/base/attempt.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless, whyNoMount, whyNoProgram, whyNoStrace } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { failCall, hideFile, takeDescriptors } from "../../harness/machine_faults.ts";
import type { NameServerFault } from "../../harness/name_server.ts";
import { type NamedCluster, RESOLVER_TIMEOUT_S, startNamedCluster } from "../../harness/named_cluster.ts";
import { runCommand, withLogs } from "../../harness/processes.ts";

const WHY_NOT = await whyNoProgram("openssl", "prlimit", "unshare") ?? await whyNoMount() ??
  await whyNoStrace();
const FAULT_MS_MIN = 3000;
const RECOVERY_MS_MAX = 15_000 + 2 * 1000 * RESOLVER_TIMEOUT_S;
const PATIENCE_MS = 60_000;
const POOL_SIZE = 12;

type Begin = (site: NamedCluster) => Disposable | AsyncDisposable | Promise<AsyncDisposable>;

interface PassingFault {
  readonly begin: Begin;
  readonly logged: string;
  /** The peer that restarts, which makes r1 dial; by default r3. */
  readonly peer?: string;
  /** What else happens, or must hold, while the fault lasts. */
  readonly meanwhile?: (site: NamedCluster, load: Load) => Promise<unknown>;
}

const FAULTS: Readonly<Record<string, PassingFault>> = {
  "accept finds connections aborted": { begin: failing("accept4", "ECONNABORTED"), logged: "os error 103" },
  "accept has no buffers": { begin: failing("accept4", "ENOBUFS"), logged: "os error 105" },
  "accept finds the machine's file table full": {
    begin: failing("accept4", "ENFILE"),
    logged: "os error 23",
  },
  "connections are reset at once": { begin: failing("getpeername", "ENOTCONN"), logged: "os error 107" },
  "setsockopt fails": { begin: failing("setsockopt", "EINVAL"), logged: "os error 22" },
  "connect finds no route": { begin: failing("connect", "ENETUNREACH"), logged: "os error 101", peer: "r2" },
  "open finds the machine's file table full": {
    begin: failing("openat", "ENFILE"),
    logged: "os error 23",
    meanwhile: (_site, load) => load.pool[0]!.ask("r1", { op: "compact" }),
  },
  "open fails for the certificate": {
    begin: ({ cluster }) =>
      failCall(cluster.pid("r1"), { call: "openat", error: "EIO", path: join(cluster.directory, "r1.pem") }),
    logged: "os error 5)",
    meanwhile: (_site, load) => load.untilServed(),
  },
  "the certificate is missing": {
    begin: ({ cluster }) => hideFile(join(cluster.directory, "r1.pem")),
    logged: "r1.pem cannot be read",
    meanwhile: (_site, load) => load.untilServed(),
  },
  "no descriptor is free": {
    begin: ({ cluster }) => takeDescriptors(cluster.pid("r1")),
    logged: "run out of file descriptors",
  },
  "lookups are slow": {
    begin: nameServersThatAre("silent", undefined),
    logged: "no answer to the lookup of r3",
    meanwhile: (_site, load) => load.untilServed(),
  },
  "lookups get no answer": {
    begin: nameServersThatAre("silent", "silent"),
    logged: "no answer to the lookup of r3",
  },
  "lookups fail": { begin: nameServersThatAre("failing", "failing"), logged: "failed to lookup" },
  "lookups fail while a setting restarts the replica": {
    begin: nameServersThatAre("failing", "failing"),
    logged: "failed to lookup",
    meanwhile: restartBySetting,
  },
};

function failing(call: string, error: string): Begin {
  return ({ cluster }) => failCall(cluster.pid("r1"), { call, error });
}

function nameServersThatAre(...faults: (NameServerFault | undefined)[]): Begin {
  return ({ nameServers }) => {
    for (const [index, server] of nameServers.entries()) server.fault = faults[index];
    return { [Symbol.dispose]: () => nameServers.forEach((server) => server.fault = undefined) };
  };
}

async function restartBySetting({ cluster, launcher }: NamedCluster): Promise<void> {
  // The command times out if the fault keeps r3 from its leader. The change goes on.
  const words = ["setting", "bloom_bits_per_key", "12", "--timeout", "5s"];
  await runCommand(launcher, ["client", "--config", cluster.config, ...words]);
  await until(
    "r1 has restarted",
    async () => /the replica restarts[^]*peer=r2/.test(await cluster.log("r1")),
  );
}

function until(what: string, condition: () => boolean | Promise<boolean>): Promise<boolean> {
  return eventually(condition, { withinMs: PATIENCE_MS, what });
}

/** Clients of r1 that keep their connections, and others that come and go. */
class Load implements Disposable {
  readonly pool: readonly ClusterClient[];
  readonly acknowledged: { readonly keyspace: string; readonly key: string }[] = [];
  readonly #site: NamedCluster;
  #keyCount = 0;

  constructor(site: NamedCluster) {
    this.#site = site;
    this.pool = Array.from({ length: POOL_SIZE }, () => new ClusterClient(site, 1000));
  }

  /** Sends a request on each kind of connection. Returns whether all have succeeded. */
  async round(): Promise<boolean> {
    using newcomer = new ClusterClient(this.#site, 1000);
    const puts = this.pool.map((client, index) => this.#put(client, index % 2 === 0 ? "main" : "ledger"));
    const everywhere = newcomer.ask("r1", { op: "put", key: "everywhere", value: "x", level: "ALL" });
    return (await Promise.all([...puts, everywhere.then(({ ok }) => ok), this.#isReady()])).every(Boolean);
  }

  untilServed(): Promise<boolean> {
    return until("all clients are served", () => this.round());
  }

  async #put(client: ClusterClient, keyspace: string): Promise<boolean> {
    const key = `k${this.#keyCount++}`;
    const { ok } = await client.ask("r1", { op: "put", keyspace, key, value: key });
    if (ok) this.acknowledged.push({ keyspace, key });
    return ok;
  }

  #isReady(): Promise<boolean> {
    const { host, httpPort } = this.#site.places[0]!;
    const options = { headers: { connection: "close" }, signal: AbortSignal.timeout(1000) };
    return fetch(`http://${host}:${httpPort}/readyz`, options)
      .then((response) => response.text().then(() => response.ok)).catch(() => false);
  }

  [Symbol.dispose](): void {
    for (const client of this.pool) client[Symbol.dispose]();
  }
}

async function endure(fault: PassingFault, site: NamedCluster, load: Load): Promise<void> {
  const { cluster } = site;
  const { peer = "r3" } = fault;
  const logBegin = (await cluster.log("r1")).length;
  await using _fault = await fault.begin(site);
  const endMs = performance.now() + FAULT_MS_MIN;
  await cluster.kill9(peer);
  await cluster.start(peer);
  await until(`the log says "${fault.logged}"`, async () => {
    await load.round();
    return performance.now() >= endMs && (await cluster.log("r1")).includes(fault.logged, logBegin);
  });
  await fault.meanwhile?.(site, load);
}

function socketCount(pid: number): number {
  const targets = [...Deno.readDirSync(`/proc/${pid}/fd`)]
    .map(({ name }) => attempt(() => Deno.readLinkSync(`/proc/${pid}/fd/${name}`)));
  return targets.filter((target) => target?.startsWith("socket:")).length;
}

async function assertKept(site: NamedCluster, { acknowledged }: Load): Promise<void> {
  using reader = new ClusterClient(site, PATIENCE_MS);
  for (const { keyspace, key } of acknowledged) {
    const level = keyspace === "main" ? "ALL" : undefined;
    const reply = await eventually(() => reader.expect("r1", { op: "get", keyspace, key, level }), {
      withinMs: PATIENCE_MS,
      what: `${key} of ${keyspace} is found`,
    });
    assert(reply.kind === "value" && reply.value === key, `${key} of ${keyspace} is lost`);
  }
}

for (const [name, fault] of Object.entries(FAULTS)) {
  Deno.test(unless(WHY_NOT, `A replica serves as before after a time in which ${name}`), async (t) => {
    await using stack = new AsyncDisposableStack();
    const site = await startNamedCluster(stack);
    const { cluster } = site;
    using load = new Load(site);
    await withLogs(cluster, async () => {
      await load.untilServed();
      const socketsBefore = socketCount(cluster.pid("r1"));
      await endure(fault, site, load);
      const endedMs = performance.now();
      await eventually(async () => {
        const isServed = await load.round();
        assertEquals((await load.pool[0]!.status("r1")).warnings ?? [], []);
        return isServed;
      }, { withinMs: RECOVERY_MS_MAX, what: "r1 serves all clients, and has no warning" });
      const seconds = ((performance.now() - endedMs) / 1000).toFixed(1);
      await t.step(
        `recovered in ${seconds} s, and has every acknowledged write`,
        () => assertKept(site, load),
      );
      await until("no socket has leaked", () => socketCount(cluster.pid("r1")) <= socketsBefore);
      assertEquals(cluster.deaths, []);
    });
  });
}
