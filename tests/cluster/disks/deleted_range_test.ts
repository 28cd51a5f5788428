/** What the directory of a stopped replica shows after a range delete. @module */
import { assertEquals } from "@std/assert";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { clusterTest, runQuartet } from "../../harness/processes.ts";

const OPTIONS = { replicas: 1, keyspaces: { main: { keys: "text", mode: "strong", replication: 1 } } };

clusterTest("verify accepts a deleted range, and dump does not show its keys", OPTIONS, async (cluster) => {
  const data = cluster.dataDirectory("r1");
  for (const [prefix, end] of [["a/", "stop"], ["b/", "kill9"]] as const) {
    using client = new ClusterClient(cluster, 20_000);
    for (let batch = 0; batch < 10; batch++) {
      const entries = Array.from({ length: 1000 }, (_, at) => [`${prefix}${batch}/${at}`, "v", 1e9] as const);
      await client.expect("r1", { op: "put_many", entries });
    }
    await client.expect("r1", { op: "put", key: "kept", value: "v" });
    await client.expect("r1", { op: "compact" });
    await client.expect("r1", { op: "delete_range", prefix });
    // The commit index reaches the disk within a second. Until then dump would show the state before the delete.
    await cluster.expectExit("watch kept --for 1500ms");
    await cluster[end]("r1");
    const verified = await runQuartet(["replica", "verify", "--data", data]);
    assertEquals(verified.code, 0, verified.stdout + verified.stderr);
    const { stdout } = await runQuartet(["replica", "dump", "--data", data, "--keyspace", "main"]);
    assertEquals(stdout.match(/^value +main \S+/gm)?.map((line) => line.split(" ").at(-1)), ["kept"], end);
    await cluster.start("r1");
    await cluster.answeredWait("get", "kept");
  }
});
