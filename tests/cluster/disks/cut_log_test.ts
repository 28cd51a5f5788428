/** A log file is truncated on a real disk, while another replica is down. @module */
import { assertEquals, assertMatch, assertNotEquals, assertRejects } from "@std/assert";
import { basename } from "@std/path";
import { StartError } from "../../../src/cli/local/replica_process.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { copyDirectory, newestLog } from "../../harness/damage.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest } from "../../harness/processes.ts";
import { sized } from "../../harness/sized.ts";

/** `tests/sim/disks/damaged_log_test.ts` cuts at every page. */
const CUT_COUNT = sized(2, 10);
const KEYSPACES = ["main", "carts", "ledger"];

clusterTest("H29: a replica whose log was truncated does not start, and no acknowledged write is lost", {
  replicas: 3,
  keyspaces: {
    main: { keys: "text" },
    carts: { keys: "text", siblings: true },
    ledger: { keys: "text", mode: "strong", replication: 3 },
  },
}, async (cluster) => {
  using client = new ClusterClient(cluster);
  await cluster.kill9("r3");
  for (const keyspace of KEYSPACES) {
    const level = keyspace === "ledger" ? "LINEARIZABLE" : "QUORUM";
    for (let i = 0; i < 20; i++) {
      // A put may fail at first. Why: it needs both live replicas, and r3 may have been the leader.
      const put = { op: "put", keyspace, key: `k${i}`, value: `${i}`, level } as const;
      await eventually(() => client.expect("r1", put), { withinMs: 20_000, what: `k${i} is in ${keyspace}` });
    }
  }
  await cluster.stop("r1");
  await cluster.stop("r2");
  await cluster.start("r3");
  const directory = cluster.dataDirectory("r1");
  const whole = `${directory}.whole`;
  await copyDirectory(directory, whole);
  const { path } = await newestLog(directory);
  const { size } = await Deno.stat(path);
  for (let i = 0; i < CUT_COUNT; i++) {
    const end = Math.floor(i * size / CUT_COUNT);
    await Deno.truncate(path, end);
    const failure = await assertRejects(() => cluster.start("r1"), StartError);
    assertMatch(failure.message, /exit code 9/);
    assertMatch(
      failure.message,
      new RegExp(`${basename(path)} is damaged at byte ${end}: expected ${size} bytes`),
    );
    await Deno.copyFile(`${whole}/${basename(path)}`, path);
  }
  await Deno.truncate(path, 4096);
  await cluster.start("r1", "--rebuild");
  for (const keyspace of KEYSPACES) {
    const { code, stdout } = await cluster.client("--keyspace", keyspace, "get", "k19");
    assertNotEquals(code, 0, `${keyspace} answers ${stdout} without a replica that has the write`);
  }
  await cluster.start("r2");
  for (const keyspace of KEYSPACES) {
    for (const replica of ["r1", "r2", "r3"]) {
      const get = { op: "get", keyspace, key: "k19", level: "ONE" } as const;
      await eventually(async () => {
        const result = await client.ask(replica, get);
        return result.ok && result.value.kind === "value" && result.value.value === "19";
      }, { withinMs: 20_000, what: `${replica} has k19 of ${keyspace}` });
    }
  }
  assertEquals((await cluster.client("wait", "converged", "--timeout", "20s")).code, 0);
});
