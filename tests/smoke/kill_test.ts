/** Kills all replicas in the middle of writes, with their directories on a real disk. @module */
import { assertEquals } from "@std/assert";
import { eventually } from "../../src/testing/eventually.ts";
import { ClusterClient } from "../harness/cluster_client.ts";
import { clusterTest } from "../harness/processes.ts";
import { PATIENT } from "../harness/cluster_file.ts";

// `/tmp` may be in memory.
if (Deno.build.os === "linux") Deno.env.set("TMPDIR", "/var/tmp");

const KEYSPACES = {
  items: { keys: "text", partitioner: "all", replication: 3, default_level: "QUORUM" },
  ledger: { keys: "text", mode: "strong", replication: 3 },
};

clusterTest(
  "Every acknowledged write is there after all replicas were killed while they wrote",
  { replicas: 3, keyspaces: KEYSPACES, settings: PATIENT },
  async (cluster) => {
    using client = new ClusterClient(cluster, 60_000);
    const acknowledged = Object.keys(KEYSPACES).map((keyspace) => ({ keyspace, keys: [] as string[] }));
    let isKilled = false;
    const writers = acknowledged.flatMap(({ keyspace, keys }) =>
      cluster.ids.map(async (id) => {
        for (let count = 0; !isKilled; count++) {
          const key = `${id}/${count}`;
          if ((await client.ask(id, { op: "put", keyspace, key, value: key })).ok) keys.push(key);
        }
      })
    );
    try {
      await eventually(() => acknowledged.every(({ keys }) => keys.length >= 30), {
        withinMs: 60_000,
        what: "30 writes to each keyspace are acknowledged",
      });
      await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
    } finally {
      isKilled = true;
    }
    await Promise.all(writers);
    await cluster.startAll();
    for (const { keyspace, keys } of acknowledged) {
      for (const key of keys) {
        const reply = await client.expect("r1", { op: "get", keyspace, key });
        assertEquals(reply.kind === "value" && reply.value, key);
      }
    }
  },
);
