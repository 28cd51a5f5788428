/**
 * Tests of requests while real replicas are down or paused, and of the repair of their copies afterwards.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

const ALL_IDS = ["r1", "r2", "r3", "r4"];

/** Kills replicas, and waits until `witness` sees that they are dead. */
async function killSeenBy(
  cluster: LocalCluster,
  client: ClusterClient,
  witness: string,
  ids: string[],
): Promise<void> {
  await Promise.all(ids.map((id) => cluster.kill9(id)));
  await eventually(async () => {
    const { peers } = await client.status(witness);
    return ids.every((id) => peers.some((peer) => peer.id === id && !peer.alive));
  }, { withinMs: 20_000, what: `${witness} sees that ${ids.join(" ")} are dead` });
}

/** The values that each of these replicas stores, in their order. */
function holdings(client: ClusterClient, ids: readonly string[]): Promise<Record<string, string>[]> {
  return Promise.all(ids.map((id) => client.values(id)));
}

/** Checks that all four replicas have exactly these values, in equal versions. */
async function expectConverged(
  cluster: LocalCluster,
  client: ClusterClient,
  values: Record<string, string>,
): Promise<void> {
  const { code, stderr } = await cluster.client("wait", "converged", "--timeout", "30s");
  assertEquals(code, 0, stderr);
  for (const held of await holdings(client, ALL_IDS)) assertEquals(held, values);
  const inspected = JSON.parse((await cluster.client("--json", "inspect", "--differs")).stdout);
  assertEquals([inspected.unreachable, inspected.keys], [{}, []]);
}

clusterTest(
  "With two of four replicas dead, TWO works and QUORUM is refused at once; with three dead, ONE works",
  // A put that waited for its level would take a minute.
  { settings: { ...PATIENT_PEERS, request_timeout_ms: 60_000 } },
  async (cluster) => {
    using client = new ClusterClient(cluster);
    assertEquals((await cluster.client("put", "7", "before", "ALL")).code, 0);
    await killSeenBy(cluster, client, "r1", ["r3", "r4"]);

    const two = await cluster.client("put", "8", "with two", "TWO");
    assertEquals(two.code, 0, two.stderr);
    assertStringIncludes(two.stderr, "acked r1 r2 (TWO of 4)  owed r3 (down) r4 (down)");
    assertEquals((await cluster.client("get", "8", "TWO")).stdout, "with two\n");

    const refused = await cluster.client("--json", "put", "7", "refused", "QUORUM");
    const { error, required, live, definite } = JSON.parse(refused.stdout);
    assertEquals([refused.code, error, required, live, definite], [5, "unavailable", 3, 2, true]);
    const said = await cluster.client("put", "7", "refused");
    assertEquals(said.code, 5);
    assertStringIncludes(
      said.stderr,
      'unavailable: QUORUM needs 3 of the 4 replicas of "main"; 2 are live (r1 r2); start the missing replicas or ask for a lower level',
    );
    assertEquals((await cluster.client("get", "7", "THREE")).code, 5);

    await killSeenBy(cluster, client, "r1", ["r2"]);
    assertEquals((await cluster.client("put", "9", "with one", "ONE")).code, 0);
    assertEquals((await cluster.client("get", "9", "ONE")).stdout, "with one\n");
    assertEquals((await cluster.client("put", "7", "refused", "TWO")).code, 5);
    const alone = await cluster.client("get", "8", "TWO");
    assertEquals(alone.code, 5);
    assertStringIncludes(alone.stderr, "unavailable: TWO needs 2 of the 4 replicas");
    const shown = await cluster.client("inspect");
    assertEquals(shown.code, 0);
    assertStringIncludes(shown.stderr, "r2 did not answer: connection refused by");

    await cluster.startAll();
    await expectConverged(cluster, client, { 7: "before", 8: "with two", 9: "with one" });
    await eventually(
      async () => /^equal to {2}r1[^]*^r1 {8,}- .* ago/m.test((await cluster.client("status")).stdout),
      {
        withinMs: 20_000,
        what: "status shows when the copies were equal",
      },
    );
  },
);

/** The values that are written while two replicas are down, and then while three are. */
const MISSED = Object.fromEntries(Array.from({ length: 20 }, (_, key) => [String(key), `missed ${key}`]));

/** Writes `MISSED` through r1: the first half while r3 and r4 are down, the rest while r2 is down too. */
async function writeDuringOutage(cluster: LocalCluster, client: ClusterClient): Promise<void> {
  for (const key of Object.keys(MISSED)) {
    await client.expect("r1", { op: "put", key, value: "before", level: "ALL" });
  }
  await killSeenBy(cluster, client, "r1", ["r3", "r4"]);
  for (const [key, value] of Object.entries(MISSED).slice(0, 10)) {
    await client.expect("r1", { op: "put", key, value, level: "TWO" });
  }
  await client.expect("r1", { op: "delete", key: 10, level: "TWO" });
  await killSeenBy(cluster, client, "r1", ["r2"]);
  for (const [key, value] of Object.entries(MISSED).slice(10)) {
    await client.expect("r1", { op: "put", key, value, level: "ONE" });
  }
}

clusterTest("Without any repair, copies stay different, and inspect --differs lists them", {
  keyspace: { hinted_handoff: false, read_repair: "off", anti_entropy: false },
  settings: PATIENT_PEERS,
}, async (cluster) => {
  using client = new ClusterClient(cluster);
  await writeDuringOutage(cluster, client);
  await client.expect("r1", { op: "put", key: 99, value: "the same everywhere", level: "ONE" });
  await cluster.startAll();
  await client.expect("r2", { op: "put", key: 99, value: "the same everywhere", level: "ALL" });
  for (const [key, value] of Object.entries(MISSED)) {
    const { stdout } = await cluster.client("get", key, "ALL");
    assertEquals(stdout, `${value}\n`, "the newest version is returned, but not copied");
  }
  // Why: on a busy machine, the timeout may pass before the replicas have answered.
  const waited = await eventually(async () => {
    const result = await cluster.client("wait", "converged", "--timeout", "1s");
    assertStringIncludes(result.stderr, "20 keys of main differ: 0 1 2 3 4 5 6 7 …");
    return result;
  }, { withinMs: 10_000, what: "wait names the keys that differ" });
  assertEquals(waited.code, 6);
  const { stdout, stderr } = await cluster.client("inspect", "--differs");
  assertStringIncludes(stderr, "21 keys, 20 differ");
  const rows = stdout.trimEnd().split("\n").slice(1);
  assertEquals(rows.map((row) => row.split(" ")[0]), Object.keys(MISSED));
  assertEquals((await client.values("r3"))["19"], "before");
  assertEquals((await client.values("r1"))["19"], "missed 19");
});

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
    "no answer from r3 within 1000 ms (stopped or paused?); the put may have happened",
  );

  const fresh = await cluster.client("--timeout", "500ms", "--coordinator", "r3", "put", "2", "refused");
  assertEquals(fresh.code, 5, fresh.stderr);
  assertMatch(
    fresh.stderr,
    /^unavailable: no answer from .* within \d+ ms \(stopped or paused\?\); .*nothing was sent/i,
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
