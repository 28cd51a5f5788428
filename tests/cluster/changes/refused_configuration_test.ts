/** Tests of agreed configurations with which some replicas cannot start. @module */
import { ClusterClient } from "../../harness/cluster_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest } from "../../harness/processes.ts";
import { assertEquals, assertMatch } from "@std/assert";

clusterTest("apply: replicas that cannot listen on a new HTTP address go on", {
  replicas: 3,
  keyspaces: { main: { keys: "text" } },
}, async (cluster) => {
  // Another program, here this test, uses the port of each replica.
  const others = cluster.places.map(({ host, httpPort }) => Deno.listen({ hostname: host, port: httpPort }));
  const before = await Deno.readTextFile(cluster.config);
  let text = before;
  for (const { host, port, httpPort } of cluster.places) {
    text = text.replace(`address = "${host}:${port}"`, (line) => `${line}\nhttp = "${host}:${httpPort}"`);
  }
  await Deno.writeTextFile(cluster.config, text);
  await cluster.client("--timeout", "3s", "apply", "--yes");
  const hasRefused = async (id: string): Promise<boolean> =>
    (await cluster.log(id)).includes("cannot use the new configuration");
  await eventually(async () => (await Promise.all(cluster.ids.map(hasRefused))).every((each) => each), {
    withinMs: 30_000,
    what: "all replicas have tried the change",
  });
  const deaths = [...cluster.deaths];
  // The user restores the cluster file, and starts the replicas again.
  await Deno.writeTextFile(cluster.config, before);
  const down = cluster.ids.filter((id) => !cluster.isRunning(id));
  const starts = await Promise.allSettled(down.map((id) => cluster.start(id)));
  for (const other of others) other.close();
  assertEquals([deaths, starts.filter(({ status }) => status === "rejected").length], [[], 0]);
});

clusterTest("keyspace: a kind that some directories cannot hold ends no replica, whoever is asked", {
  replicas: 3,
  keyspaces: { main: { keys: "text" } },
}, async (cluster) => {
  assertEquals((await cluster.client("keyspace", "create", "carts", "keys=text")).code, 0);
  assertEquals((await cluster.client("keyspace", "drop", "carts", "--yes")).code, 0);
  await cluster.stop("r2");
  await cluster.start("r2", "--rebuild");
  await cluster.waitUp();
  await cluster.client("--coordinator", "r2", "--timeout", "8s", "keyspace", "create", "carts", "keys=byte");
  // A later change of a live setting must not be applied to the refused configuration.
  await cluster.client("--coordinator", "r2", "--timeout", "8s", "setting", "heartbeat_interval_ms", "150");
  assertEquals((await cluster.client("put", "key", "value", "TWO")).code, 0);
  assertEquals(cluster.deaths, []);
});

clusterTest("setting: a segment_bytes that is too small for the stored values ends no replica", {
  replicas: 3,
  keyspaces: { main: { keys: "text", replication: 1 } },
}, async (cluster) => {
  using client = new ClusterClient(cluster);
  await client.expect("r1", { op: "put", key: "k", value: "x".repeat(200_000) });
  assertEquals((await cluster.client("setting", "value_bytes_max", "16384")).code, 0);
  const { code, stderr } = await cluster.client("setting", "segment_bytes", "65536");
  assertEquals(code, 2);
  assertMatch(stderr, /too small for an entry of 200\d{3} bytes that r1 stores; use at least 216\d{3}/);
  // A proposer that has never heard r1 cannot know of its entry.
  for (const id of ["r1", "r2", "r3"]) await cluster.kill9(id);
  for (const id of ["r2", "r3"]) await cluster.start(id);
  await eventually(async () => (await cluster.client("setting", "segment_bytes", "65536")).code === 0, {
    withinMs: 30_000,
    what: "r2 and r3 have made the change",
  });
  await cluster.start("r1");
  await eventually(async () => (await cluster.log("r1")).includes("cannot use the new configuration"), {
    withinMs: 30_000,
    what: "r1 has tried the change",
  });
  // The replica is starting again with its former settings.
  await cluster.waitUp();
  const reply = await client.expect("r1", { op: "get", key: "k" });
  assertEquals([reply.kind, cluster.deaths], ["value", []]);
});

clusterTest("apply: a replica that answers HTTP keeps its HTTP address while it runs", {
  replicas: 1,
  http: true,
}, async (cluster) => {
  const { host, httpPort } = cluster.places[0]!;
  const text = await Deno.readTextFile(cluster.config);
  for (
    const changed of [text.replace(`:${httpPort}`, `:${httpPort + 1}`), text.replace(/^http = .*$/m, "")]
  ) {
    await Deno.writeTextFile(cluster.config, changed);
    const { code, stderr } = await cluster.client("apply", "--yes");
    assertEquals([code, stderr.includes("the HTTP address of r1 cannot change while it runs")], [2, true]);
  }
  const response = await fetch(`http://${host}:${httpPort}/healthz`);
  await response.body?.cancel();
  assertEquals(response.status, 200);
});
