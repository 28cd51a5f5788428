/** Tests of a cluster with a paused replica. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { ClusterClient } from "../harness/cluster_client.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { clusterTest } from "../harness/processes.ts";

clusterTest("A paused replica does not block the others, and receives the missed writes when it continues", {
  keyspace: { read_repair: "off" },
  // Why: on a busy machine, a live replica can be silent for more than a second.
  settings: { failure_timeout_ms: 2500 },
}, async (cluster) => {
  using client = new ClusterClient(cluster);
  using impatient = new ClusterClient(cluster, 1000);
  await client.expect("r1", { op: "put", key: 1, value: "before", level: "ALL" });
  // Connects before the pause. Why: requests on an open connection are not refused, and must time out.
  await eventually(() => impatient.expect("r3", { op: "get", key: 1 }), {
    withinMs: 10_000,
    what: "the client is connected to r3",
  });
  await cluster.pause("r3");

  const beginMs = performance.now();
  const [caught, others] = await Promise.all([
    impatient.ask("r3", { op: "put", key: 2, value: "caught", level: "ONE" }),
    client.expect("r1", { op: "put", key: 1, value: "meanwhile", level: "QUORUM" }),
  ]);
  assertEquals(others.kind, "written");
  const waitedMs = performance.now() - beginMs;
  assert(!caught.ok && waitedMs >= 900, `ended after ${waitedMs} ms`);
  assertEquals([caught.failure.code, caught.failure.definite ?? false], ["timeout", false]);
  assertStringIncludes(
    caught.failure.message,
    "no answer from r3 within 1000 ms (paused?); the put may have happened",
  );

  const fresh = await cluster.client("--timeout", "500ms", "--coordinator", "r3", "put", "2", "refused");
  assertEquals(fresh.code, 5, fresh.stderr);
  assertMatch(
    fresh.stderr,
    /^unavailable: no answer from .* within \d+ ms \(paused\?\); .*nothing was sent/i,
  );
  const status = await cluster.client("--timeout", "500ms", "status");
  assertStringIncludes(status.stdout + status.stderr, "r3");

  await eventually(async () => {
    const { peers } = await client.status("r1");
    return peers.some(({ id, alive }) => id === "r3" && !alive);
  }, { withinMs: 10_000, what: "r1 sees that r3 is dead" });
  assertEquals((await cluster.client("put", "3", "all", "ALL")).code, 5);
  for (const key of [4, 5, 6]) {
    await client.expect("r2", { op: "put", key, value: "missed", level: "THREE" });
  }
  assertEquals((await cluster.client("get", "1", "THREE")).stdout, "meanwhile\n");

  cluster.resume("r3");
  const { code, stderr } = await cluster.client("wait", "converged", "--timeout", "10s");
  assertEquals(code, 0, stderr);
  const values = await client.values("r3");
  assertEquals([values[1], values[4], values[5], values[6]], ["meanwhile", "missed", "missed", "missed"]);
  // r3 may have executed the waiting request after the pause.
  assert(values[2] === undefined || values[2] === "caught", values[2]);
  await cluster.waitUp();
  assertEquals((await cluster.client("put", "3", "all", "ALL")).code, 0);
});
