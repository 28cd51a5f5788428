/** Backups of simulated clusters that work under faults. @module */
import type { Cluster } from "../../src/backup/cluster.ts";
import type { BackupEntry } from "../../src/backup/entry.ts";
import { copyPart, type Reading } from "../../src/backup/read.ts";
import { Random } from "../../src/base/random.ts";
import { parseClusterConfig } from "../../src/config/cluster.ts";
import type { KeyspaceConfig } from "../../src/config/keyspace.ts";
import { SimCluster } from "../../src/sim/sim_cluster.ts";
import { attemptFault } from "./random_fault.ts";

/** Pages end after a few kilobytes, so that small keyspaces have many. */
export const SMALL_PAGES = { value_bytes_max: 2048 };

/** A simulated cluster as a job uses it. Its requests go to the replicas in turn. */
export async function jobCluster(
  cluster: SimCluster,
  ids: readonly string[],
  patienceMs = 60_000,
): Promise<Cluster> {
  let [at, names] = [0, 0];
  const client = await cluster.connect();
  return {
    client,
    patienceMs,
    live: ids,
    async send(request, only): ReturnType<Cluster["send"]> {
      const result = await cluster.request(request, { through: only ?? ids[at % ids.length] });
      if (!result.ok) at++;
      return result;
    },
    nowMs: () => cluster.nowMs,
    wallMs: () => 1_750_000_000_000 + cluster.nowMs,
    pause: (ms) => cluster.advance(ms),
    uniqueName: () => `snapshot ${++names}`,
  };
}

/** The configuration of a keyspace in a cluster of this size. */
export function keyspaceOf(name: string, table: object, ids: readonly string[]): KeyspaceConfig {
  const replica = ids.map((id, at) => ({ id, address: `sim:${at + 1}` }));
  const config = parseClusterConfig({ cluster: "sim", replica, keyspace: { [name]: table } });
  if (!config.ok) throw new TypeError(JSON.stringify(config.failure));
  return config.value.keyspaces.get(name)!;
}

/** Reads a keyspace as a backup does. `onPage` runs after each page. */
export async function copyOf(
  cluster: Cluster,
  part: Parameters<typeof copyPart>[1],
  onPage: () => void = () => {},
): Promise<Reading & { readonly entries: BackupEntry[]; readonly attempts: number }> {
  const entries: BackupEntry[] = [];
  let attempts = 0;
  const reading = await copyPart(cluster, part, {
    begin: () => void ([entries.length, attempts] = [0, attempts + 1]),
    add(page): void {
      entries.push(...page.map(({ key, values }) => ({ key, values })));
      onPage();
    },
  });
  return { ...reading, entries, attempts };
}

const IDS = ["r1", "r2", "r3", "r4"];
const KEYSPACES = {
  main: {
    keys: "text",
    partitioner: "consistent-hash",
    replication: 3,
    hinted_handoff: false,
    anti_entropy: false,
  },
  ledger: { keys: "text", mode: "strong", replication: 3 },
};
const ACCOUNTS = Array.from({ length: 20 }, (_, index) => `account ${index}`);
const FILLER = "x".repeat(1500);

/**
 * Makes backups while clients transfer amounts and put keys at `ONE`, and replicas fail. Returns what is wrong with
 * them, and how often a strong keyspace was read again.
 */
export async function runBackups(
  seed: number,
  backupCount = 3,
): Promise<{ complaints: string[]; repeats: number }> {
  const random = new Random(seed);
  await using cluster = await SimCluster.start({
    seed,
    replicas: IDS.length,
    keyspace: KEYSPACES,
    settings: SMALL_PAGES,
  });
  const job = await jobCluster(cluster, IDS);
  const ledger = job.client.keyspace("ledger");
  await ledger.batch(ACCOUNTS.map((key) => ({ op: "put", key: `${key} filler`, value: FILLER })));
  const acknowledged = { main: [] as string[], ledger: [] as string[] };
  let [isOver, count, repeats] = [false, 0, 0];
  const clients = [0, 1, 2, 3].map(async (client) => {
    while (!isOver) {
      const [key, through, by] = [
        `key ${random.below(1000)}.${count++}`,
        random.pick(IDS),
        1 + random.below(30),
      ];
      const then = [
        { op: "increment", key: random.pick(ACCOUNTS), by },
        { op: "increment", key: random.pick(ACCOUNTS), by: -by },
        { op: "put", key, value: "" },
      ] as const;
      const keyspace = client % 2 === 0 ? "main" : "ledger";
      const request = keyspace === "main"
        ? { op: "put", keyspace, key, value: FILLER, level: "ONE" } as const
        : { op: "txn", keyspace, if: [], then, else: [] } as const;
      if ((await cluster.request(request, { through })).ok) acknowledged[keyspace].push(key);
      await cluster.advance(random.below(keyspace === "main" ? 200 : 30));
    }
  });
  const strike = (): void => {
    const id = random.chance(600) ? cluster.leader ?? "r1" : random.pick(IDS);
    attemptFault(cluster, {
      kind: random.pick(["kill", "power", "partition", "pause"] as const),
      replicas: [id],
      forMs: random.pick([300, 1200]),
    });
  };
  const complaints: string[] = [];
  for (let round = 0; round < backupCount; round++) {
    strike();
    await cluster.advance(random.pick([100, 250, 1000]));
    for (const name of ["main", "ledger"] as const) {
      const expected = [...acknowledged[name]];
      let strikes = 0;
      const copy = await copyOf(job, { keyspace: keyspaceOf(name, KEYSPACES[name], IDS) }, () => {
        // Random faults often spare the snapshot, so the first backup always loses its leader.
        if (name === "ledger" && round === 0 && strikes === 0) {
          strikes++;
          cluster.fault({ kind: "kill", replicas: [cluster.leader ?? "r1"], forMs: 300 });
        } else if (strikes < 2 && random.chance(100) && ++strikes) strike();
      });
      const keys = new Set(copy.entries.map(({ key }) => key));
      const missing = expected.filter((key) => !keys.has(key));
      const accounts = copy.entries.filter(({ key }) => ACCOUNTS.includes(String(key)));
      const sum = accounts.reduce((total, { values }) => total + Number(values[0]!.value), 0);
      if (missing.length > 0) complaints.push(`backup ${round} of ${name} lacks ${missing.join(", ")}`);
      if (keys.size < copy.entries.length) complaints.push(`backup ${round} of ${name} has a key twice`);
      if (sum !== 0) complaints.push(`the accounts in backup ${round} sum to ${sum}`);
      repeats += copy.attempts - 1;
    }
  }
  isOver = true;
  await Promise.all(clients);
  for (const [name, keys] of Object.entries(acknowledged)) {
    if (keys.length === 0) complaints.push(`no write to ${name} succeeded`);
  }
  return { complaints, repeats };
}
