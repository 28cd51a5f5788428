/** Tests of changes of the agreed configuration while the cluster runs, on real processes. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const RING = { main: { keys: "text", replication: 2, partitioner: "consistent-hash" } };
const KEYS = Array.from({ length: 20 }, (_, index) => `k${index}`);

/** Changes the cluster file. */
async function edit(cluster: LocalCluster, change: (text: string) => string): Promise<void> {
  const before = await Deno.readTextFile(cluster.config);
  const after = change(before);
  assertEquals(after === before ? "unchanged" : "changed", "changed");
  await Deno.writeTextFile(cluster.config, after);
}

async function fill(cluster: LocalCluster): Promise<void> {
  for (const key of KEYS) assertEquals((await cluster.client("put", key, `v ${key}`, "TWO")).code, 0);
}

async function check(cluster: LocalCluster): Promise<void> {
  for (const key of KEYS) assertEquals((await cluster.client("get", key, "ALL")).stdout, `v ${key}\n`);
}

clusterTest("setting: takes effect everywhere, and survives a restart", {
  replicas: 3,
  keyspaces: RING,
  settings: PATIENT,
}, async (cluster) => {
  const changed = await cluster.client("--json", "setting", "hints_per_second", "100");
  const { took_ms, ...rest } = JSON.parse(changed.stdout);
  assertEquals(
    [rest, typeof took_ms],
    [{
      ok: true,
      number: 1,
      changes: ["hints_per_second: 5000 → 100"],
      replicas: cluster.ids,
    }, "number"],
  );
  await cluster.stop("r2");
  await cluster.start("r2");
  const { replicas, content } = JSON.parse((await cluster.client("--json", "config")).stdout);
  assertEquals(content.settings.hints_per_second, 100);
  assertEquals(replicas, cluster.ids.map((replica) => ({ replica, number: 1 })));
  assertStringIncludes(
    (await cluster.client("status")).stdout,
    "r1 r2 r3: the cluster file differs from the agreed configuration in: settings.hints_per_second;",
  );
  const wrong = await cluster.client("setting", "hints_per_secnd", "100");
  assertEquals(wrong.code, 2);
  assertStringIncludes(wrong.stderr, "did you mean hints_per_second?");
  const refused = await cluster.client("setting", "failure_timeout_ms", "100");
  assertEquals(refused.code, 2);
  assertStringIncludes(refused.stderr, "less than two heartbeat intervals");
});

clusterTest("apply: more copies and a new keyspace, while the former replicas keep serving", {
  replicas: 3,
  keyspaces: RING,
  settings: PATIENT,
}, async (cluster) => {
  await fill(cluster);
  const none = await cluster.client("apply", "--yes");
  assertEquals([none.code, none.stdout], [0, ""]);
  await edit(cluster, (text) =>
    text.replace("replication = 2", "replication = 3").replace(
      "[settings]",
      '[keyspace.ledger]\nmode = "strong"\nkeys = "text"\n\n[settings]',
    ));
  const refused = await cluster.client("apply");
  assertEquals(refused.code, 2);
  const more = await cluster.client("apply", "--yes");
  assertEquals(more.code, 0, more.stderr);
  assertMatch(more.stdout, /^keyspace main: .*replication=2 → .*replication=3$/m);
  assertMatch(more.stdout, /^keyspace ledger is new: .* mode=strong$/m);
  await check(cluster);
  assertEquals((await cluster.client("--keyspace", "ledger", "put", "a", "1")).code, 0);
  await edit(cluster, (text) => text.replace('keys = "text"', 'keys = "text"\nsiblings = true'));
  const kept = await cluster.client("apply", "--yes");
  assertEquals(kept.code, 2, kept.stdout);
  assertStringIncludes(kept.stderr, "siblings = true; restore the old settings");
});

clusterTest("member: a replica leaves and stops by itself, and returns with a new directory", {
  replicas: 3,
  keyspaces: RING,
  settings: PATIENT,
}, async (cluster) => {
  await fill(cluster);
  const r3 = cluster.places.find(({ id }) => id === "r3")!;
  const left = await cluster.client("member", "remove", "r3", "--yes");
  assertEquals(left.code, 0, left.stderr);
  assertMatch(
    left.stdout,
    /^r3 leaves\ncopies of the keys of main: r1 \d+ %, r2 \d+ %\nr1 copies about \d+ keys .*\nr2 copies .*\n$/,
  );
  await eventually(() => Promise.resolve(!cluster.isRunning("r3")), {
    withinMs: 20_000,
    what: "r3 has stopped",
  });
  const { replicas } = JSON.parse((await cluster.client("--json", "status")).stdout);
  assertEquals(replicas.map(({ id }: { id: string }) => id), ["r1", "r2"], "the cluster file still has r3");
  await check(cluster);
  const { stdout: current } = await cluster.client("config");
  await edit(cluster, () => current);
  const starting = cluster.start("r3", "--rebuild");
  // r3 begins to wait for the cluster while this command runs.
  await cluster.client("status");
  const joined = await cluster.client("member", "add", "r3", `${r3.host}:${r3.port}`, "--yes");
  assertEquals(joined.code, 0, joined.stderr);
  await starting;
  await check(cluster);
});

clusterTest("member: a replica that is removed while it is cut off hands over its writes when it returns", {
  replicas: 3,
  keyspaces: RING,
  top: { faults: true },
}, async (cluster) => {
  await fill(cluster);
  assertEquals((await cluster.client("fault", "partition", "r3", "r1,r2", "--for", "10m")).code, 0);
  const late: string[] = [];
  for (const key of KEYS) {
    const put = await cluster.client("--coordinator", "r3", "put", key, `late ${key}`, "ONE");
    if (put.code === 0) late.push(key);
  }
  assert(late.length > 0, "r3 has copies of some keys");
  const removing = cluster.client("member", "remove", "r3", "--yes");
  await eventually(async () => {
    const { waits_for } = JSON.parse((await cluster.client("--json", "config")).stdout);
    return String(waits_for).startsWith("waits for r3");
  }, { withinMs: 20_000, what: "the removal waits for r3" });
  assertStringIncludes((await cluster.client("fault", "list")).stdout, "r1  cut from r3");
  assert(cluster.isRunning("r3"));
  assertEquals((await cluster.client("fault", "heal")).code, 0);
  const removed = await removing;
  assertEquals(removed.code, 0, removed.stderr);
  await eventually(() => Promise.resolve(!cluster.isRunning("r3")), {
    withinMs: 20_000,
    what: "r3 has stopped",
  });
  for (const key of KEYS) {
    const { stdout } = await cluster.client("get", key, "ALL");
    assertEquals(stdout, late.includes(key) ? `late ${key}\n` : `v ${key}\n`);
  }
});
