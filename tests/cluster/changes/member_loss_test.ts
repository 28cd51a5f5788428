/** Tests of configuration changes after replicas or their disks were lost, on real processes. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, LocalCluster } from "../../harness/processes.ts";
import { PATIENT_PEERS, removeReplicas } from "../../harness/cluster_file.ts";

const RING = { main: { keys: "text", replication: 2, partitioner: "consistent-hash" } };

/** Waits until all replicas have votes. */
async function waitForVotes(cluster: LocalCluster): Promise<void> {
  const hasVote = async (id: string): Promise<boolean> => {
    const path = join(cluster.directory, "data", id, "configuration.json");
    const text = await Deno.readTextFile(path).catch(() => '{"abstains":true}');
    return !text.includes('"abstains":true');
  };
  await eventually(async () => (await Promise.all(cluster.ids.map(hasVote))).every((each) => each), {
    withinMs: 20_000,
    what: "all replicas may vote",
  });
}

clusterTest("H17: the configuration can change after two of three replicas got new directories", {
  replicas: 3,
  keyspaces: RING,
}, async (cluster) => {
  for (const id of ["r2", "r3"]) {
    await cluster.stop(id);
    await cluster.start(id, "--rebuild");
    await cluster.waitUp(...cluster.ids);
  }
  const changed = await cluster.client("--timeout", "20s", "setting", "hints_per_second", "100");
  assertEquals(changed.code, 0, changed.stderr);
});

clusterTest("apply: only --force removes a lost majority", {
  replicas: 3,
  keyspaces: { main: { keys: "text" } },
}, async (cluster) => {
  assertEquals((await cluster.client("put", "a", "1", "ALL")).code, 0);
  await Promise.all([cluster.kill9("r2"), cluster.kill9("r3")]);
  await removeReplicas(cluster.config, "r2", "r3");
  const refused = await cluster.client("--timeout", "20s", "apply", "--yes");
  assertEquals(refused.code, 5, refused.stderr);
  const forced = await cluster.client("--timeout", "20s", "apply", "--force", "--yes");
  assertEquals(forced.code, 0, forced.stderr);
  assertStringIncludes(forced.stdout, "r2 is gone\nr3 is gone\n");
  assertEquals((await cluster.client("get", "a", "ALL")).stdout, "1\n");
  const changed = await cluster.client("--timeout", "20s", "setting", "hints_per_second", "100");
  assertEquals(changed.code, 0, changed.stderr);
});

clusterTest("setting: changes at the same time either happen or report a conflict", {
  replicas: 3,
  settings: PATIENT_PEERS,
  keyspaces: RING,
}, async (cluster) => {
  const values = ["101", "102", "103", "104", "105", "106"];
  const results = await Promise.all(
    values.map((value, index) =>
      cluster.client("--coordinator", `r${index % 3 + 1}`, "setting", "hints_per_second", value)
    ),
  );
  const seen = results.map(({ code, stderr }) => [0, 3].includes(code) ? "" : `${code} ${stderr}`);
  assertEquals(seen, values.map(() => ""));
});

clusterTest("member: a lost replica is replaced with --gone, and nothing waits for it", {
  replicas: 4,
  settings: PATIENT_PEERS,
  keyspaces: RING,
}, async (cluster) => {
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  for (const key of keys) assertEquals((await cluster.client("put", key, `v ${key}`, "TWO")).code, 0);
  const r4 = cluster.places.find(({ id }) => id === "r4")!;
  const left = await cluster.client("member", "remove", "r4", "--yes");
  assertEquals(left.code, 0, left.stderr);
  await eventually(() => Promise.resolve(!cluster.isRunning("r4")), {
    withinMs: 20_000,
    what: "r4 has stopped",
  });
  await cluster.kill9("r3");
  const replacing = cluster.client(
    "--timeout",
    "40s",
    "member",
    "replace",
    "r3",
    "r4",
    `${r4.host}:${r4.port}`,
    "--gone",
    "--yes",
  );
  await cluster.start("r4", "--rebuild");
  const { code, stderr } = await replacing;
  assertEquals(code, 0, stderr);
  for (const key of keys) assertEquals((await cluster.client("get", key, "ALL")).stdout, `v ${key}\n`);
});

clusterTest("member: a lost replica can be removed after another one was added", {
  replicas: 4,
  keyspaces: { main: { keys: "text", mode: "strong", replication: 3 } },
}, async (cluster) => {
  await waitForVotes(cluster);
  const r4 = cluster.places.find(({ id }) => id === "r4")!;
  const change = async (timeout: string, ...words: string[]): Promise<string> =>
    (await cluster.client("--timeout", timeout, "member", ...words, "--yes")).stderr;
  assertStringIncludes(await change("20s", "remove", "r4"), "is in effect");
  await eventually(() => !cluster.isRunning("r4"), { withinMs: 20_000, what: "r4 has stopped" });
  await cluster.kill9("r3");
  const adding = change("8s", "add", "r4", `${r4.host}:${r4.port}`);
  await cluster.start("r4", "--rebuild");
  assertStringIncludes(await adding, "r3");
  assertStringIncludes(await change("20s", "remove", "r3", "--gone"), "is in effect");
});

clusterTest("setting: one replica can place its keys in another way", {
  replicas: 1,
  keyspaces: { main: { keys: "byte" } },
}, async (cluster) => {
  assertEquals((await cluster.client("put", "7", "seven")).code, 0);
  const moved = await cluster.client("--timeout", "30s", "setting", "main.partitioner", "consistent-hash");
  assertEquals(moved.code, 0, moved.stderr);
  assertEquals((await cluster.client("get", "7")).stdout, "seven\n");
});

clusterTest(
  unless(WHY_NOT_LINUX, "setting: a replica that cannot store the configuration goes on, and follows later"),
  {
    replicas: 3,
    keyspaces: RING,
  },
  async (cluster) => {
    await waitForVotes(cluster);
    // The replica writes this file first, and gets the error of a full disk.
    const blocked = join(cluster.directory, "data", "r2", "configuration.json.tmp");
    await eventually(() => Deno.symlink("/dev/full", blocked).then(() => true), {
      withinMs: 20_000,
      what: "r2 has stored its first vote",
    });
    const late = await cluster.client("--timeout", "2s", "setting", "hints_per_second", "100");
    assertEquals(late.code, 6, late.stderr);
    assert(cluster.isRunning("r2"));
    // A missing file would look like a lost directory.
    await Deno.writeTextFile(join(cluster.directory, "empty"), "");
    await Deno.rename(join(cluster.directory, "empty"), blocked);
    const made = await cluster.client("--timeout", "20s", "keyspace", "create", "carts", "replication=03");
    assertEquals(made.code, 0, made.stderr);
  },
);

clusterTest("member: one replica with a strong keyspace becomes two, and the two can change again", {
  replicas: 2,
  keyspaces: { main: { keys: "text", mode: "strong" } },
}, async (cluster) => {
  const r2 = cluster.places.find(({ id }) => id === "r2")!;
  const left = await cluster.client("member", "remove", "r2", "--yes");
  assertEquals(left.code, 0, left.stderr);
  await eventually(() => Promise.resolve(!cluster.isRunning("r2")), {
    withinMs: 20_000,
    what: "r2 has stopped",
  });
  assertEquals((await cluster.client("put", "a", "1")).code, 0);
  const joining = cluster.client("--timeout", "30s", "member", "add", "r2", `${r2.host}:${r2.port}`, "--yes");
  await cluster.start("r2", "--rebuild");
  const joined = await joining;
  assertEquals(joined.code, 0, joined.stderr);
  const changed = await cluster.client("--timeout", "30s", "setting", "hints_per_second", "100");
  assertEquals(changed.code, 0, changed.stderr);
  assertEquals((await cluster.client("get", "a")).stdout, "1\n");
});

Deno.test("member: a replica that was never started can be removed from a new cluster", async () => {
  await using cluster = await LocalCluster.create({ replicas: 5, keyspaces: RING });
  const started = ["r1", "r2", "r3", "r4"];
  await Promise.all(started.map((id) => cluster.start(id)));
  const removed = await cluster.client("--timeout", "40s", "member", "remove", "r5", "--gone", "--yes");
  assertEquals(removed.code, 0, removed.stderr);
});

clusterTest("member: a new replica of a cluster of one that never starts can be removed, or cancelled", {
  replicas: 1,
  keyspaces: { main: { keys: "text", mode: "strong" } },
}, async (cluster) => {
  // In place of r2, a server of this test closes each connection.
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  void (async () => {
    for await (const connection of listener) connection.close();
  })().catch(() => {});
  const address = `127.0.0.1:${(listener.addr as Deno.NetAddr).port}`;
  await Deno.writeTextFile(cluster.config, `\n[[replica]]\nid = "r2"\naddress = "${address}"\n`, {
    append: true,
  });
  const added = await cluster.client("--timeout", "3s", "member", "add", "r2", address, "--yes");
  assertStringIncludes(added.stderr, "waits for r2");
  const removed = await cluster.client("--timeout", "20s", "member", "remove", "r2", "--gone", "--yes");
  assertEquals(removed.code, 0, removed.stderr);
  const adding = cluster.client("--timeout", "20s", "member", "add", "r2", address, "--yes");
  await eventually(
    async () => JSON.parse((await cluster.client("--json", "config")).stdout).step === "copy",
    {
      withinMs: 20_000,
      what: "r2 is being added",
    },
  );
  const cancelled = await cluster.client("--timeout", "20s", "apply", "--cancel", "--yes");
  assertEquals(cancelled.code, 0, cancelled.stderr);
  const { code, stderr } = await adding;
  assertEquals(code, 3, stderr);
  assertStringIncludes(stderr, "the change was cancelled or overtaken");
});
