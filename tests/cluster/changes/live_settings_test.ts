/**
 * Settings that change while applications use the cluster, on real processes. `QUARTET_SETTING_CHANGES=500` makes
 * the long run.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { print } from "../../../scripts/print.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { clusterTest, LocalCluster } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";
import { pause } from "../../harness/pause.ts";

const CHANGES = Number(Deno.env.get("QUARTET_SETTING_CHANGES") ?? 17);
const CLIENTS = 16;
/** Two values of each setting that takes effect at once, and of one option of a keyspace. */
const VALUES: Readonly<Record<string, readonly [number, number] | readonly [string, string]>> = {
  request_timeout_ms: [8000, 10_000],
  read_repair_interval_ms: [50, 1000],
  heartbeat_interval_ms: [200, 250],
  failure_timeout_ms: [8000, 10_000],
  redial_cap_ms: [500, 1000],
  clock_skew_max_ms: [5000, 10_000],
  hint_count_max: [50_000, 100_000],
  hint_bytes_max: [10_000_000, 100_000_000],
  hint_age_max_ms: [3_600_000, 10_800_000],
  hints_per_second: [100, 5000],
  anti_entropy_interval_ms: [500, 2000],
  anti_entropy_keys_per_second: [10_000, 20_000],
  merkle_buckets: [1024, 65_536],
  tombstone_grace_ms: [4000, 5000],
  clock_entries_max: [32, 64],
  staleness_bound_ms: [90_000, 60_000],
  "items.default_level": ["TWO", "QUORUM"],
};

clusterTest(`Nothing fails while settings change ${CHANGES} times`, {
  replicas: 3,
  keyspaces: { items: { keys: "text" }, ledger: { keys: "text", mode: "strong" } },
  settings: PATIENT,
}, async (cluster) => {
  await using kv = await connect({ config: cluster.config });
  let isOver = false;
  let count = 0;
  const refusals: string[] = [];
  using client = new ClusterClient(cluster);
  /** Counters since each replica has started; a restart within the process resets them. */
  const countSyncs = (): Promise<number[]> =>
    Promise.all(cluster.ids.map(async (id) => (await client.status(id)).counters.syncs ?? 0));
  const work = async (client: number): Promise<void> => {
    const keys = kv.keyspace(client % 2 === 0 ? "items" : "ledger").session();
    for (let at = 0; !isOver; at++) {
      const value = `${at}`;
      await keys.put(`k${client}`, value);
      assertEquals(await keys.get(`k${client}`), value);
      count++;
      await pause(20);
    }
  };
  // Uses `allSettled`. Why: if one client fails, the test must not end before the others have stopped.
  const applications = Promise.allSettled(Array.from({ length: CLIENTS }, (_, client) => work(client)));
  const names = Object.keys(VALUES);
  const current: Record<string, number | string> = {};
  for (let at = 0; at < CHANGES; at++) {
    const name = names[at % names.length]!;
    const value = current[name] = VALUES[name]![Math.floor(at / names.length) % 2]!;
    const before = await countSyncs();
    const { code, stderr } = await cluster.client("setting", name, `${value}`);
    refusals.push(...(code === 0 ? [] : [`${name} ${value}: ${stderr}`]));
    const after = await countSyncs();
    assert(after.every((count, index) => count >= before[index]!), `${name} has restarted a replica`);
  }
  isOver = true;
  const failures = (await applications).flatMap((each) =>
    each.status === "rejected" ? [String(each.reason)] : []
  );
  assertEquals([refusals, failures], [[], []]);
  for (const id of cluster.ids) {
    const { stdout } = await cluster.client("--coordinator", id, "--json", "config");
    const { content: { settings, keyspace } } = JSON.parse(stdout);
    const found = { ...settings, "items.default_level": keyspace.items.default_level };
    assertEquals(Object.fromEntries(Object.keys(current).map((name) => [name, found[name]])), current, id);
  }
  print(`${count} writes and reads during ${CHANGES} changes`);
});

const STRONG = { mode: "strong", keys: "text" };

/** Changes the default keyspace, and waits until the replica uses the change. */
async function changeDefault(cluster: LocalCluster, from: string, to: string): Promise<void> {
  const text = await Deno.readTextFile(cluster.config);
  await Deno.writeTextFile(cluster.config, text.replace(`keyspace = "${from}"`, `keyspace = "${to}"`));
  assertEquals((await cluster.client("apply", "--yes")).code, 0);
  await eventually(async () => (await cluster.log("r1")).includes("the configuration has changed"), {
    withinMs: 20_000,
    what: "r1 learns the change",
  });
  await cluster.waitUp();
}

function addressOf({ places: [place] }: LocalCluster): string {
  return `${place!.host}:${place!.port}`;
}

clusterTest("A put that names its keyspace goes there, also after a change of default_keyspace", {
  replicas: 1,
  keyspaces: { ledger: STRONG, orders: STRONG },
}, async (cluster) => {
  await using kv = await connect({ addresses: addressOf(cluster) });
  const ledger = kv.keyspace("ledger");
  await kv.put("first", "1");
  await changeDefault(cluster, "ledger", "orders");
  await kv.put("probe", "0").catch(() => {}); // session_expired
  const [, receipt] = await Promise.all([kv.put("a", "1"), ledger.put("b", "2")]);
  assertEquals([receipt.keyspace, await ledger.get("b")], ["ledger", "2"]);
});

clusterTest("A client can write after default_keyspace has become an eventual keyspace", {
  replicas: 1,
  keyspaces: { ledger: STRONG, items: { keys: "text" } },
}, async (cluster) => {
  await using kv = await connect({ addresses: addressOf(cluster) });
  await kv.put("first", "1");
  await changeDefault(cluster, "ledger", "items");
  const ends = [];
  for (let at = 0; at < 3; at++) ends.push(await kv.put("a", "1").then(() => "ok", ({ code }) => code));
  assertEquals(ends.at(-1), "ok");
});

Deno.test("Large values go between replicas after value_bytes_max was raised, and after it was lowered again", async () => {
  await using cluster = await LocalCluster.start({
    replicas: 2,
    keyspaces: { main: { keys: "byte", partitioner: "byte-ordered", replication: 1 } },
    settings: { value_bytes_max: 1024 },
    http: true,
  });
  const changed = await cluster.client("setting", "value_bytes_max", "1048576");
  assertEquals(changed.code, 0, changed.stderr);
  await cluster.waitUp();
  const value = "x".repeat(300_000);
  // Key 200 is only on r2, and key 7 only on r1. So each get needs the other replica.
  for (const [index, key] of [[0, 200], [1, 7]] as const) {
    const [there, here] = [cluster.places[1 - index]!, cluster.places[index]!];
    const response = await fetch(`http://${there.host}:${there.httpPort}/v1/keyspaces/main/keys/${key}`, {
      method: "PUT",
      body: value,
      headers: { "content-type": "text/plain" },
    });
    assertEquals(response.status, 200, await response.text());
    await using kv = await connect({ addresses: `${here.host}:${here.port}`, keyspace: "main" });
    assertEquals((await kv.get(key))?.length, value.length);
  }
  assertEquals((await cluster.client("setting", "value_bytes_max", "1024")).code, 0);
  await cluster.waitUp();
  for (const { host, port } of cluster.places) {
    await using kv = await connect({ addresses: `${host}:${port}`, keyspace: "main" });
    for (const key of [7, 200]) assertEquals((await kv.get(key))?.length, value.length);
  }
  assertEquals(cluster.deaths, []);
});
