/** Tests of deletes that share a `put_many`, on whole replicas. @module */
import { assert, assertEquals, assertLess, assertRejects } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const keyspace = { main: { keys: "text", default_level: "QUORUM" } };

function fill(kv: KvClient, count: number): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, at) => kv.put(`k/${at}`, "v")));
}

async function fillDisks(cluster: SimCluster, kv: KvClient, replicas: string[]): Promise<void> {
  cluster.fault({ kind: "full_disk", replicas, growthBytes: 800_000, bytes: 1e12, forMs: 1e7 });
  await cluster.advance(2000);
  const error = await assertRejects(async () => {
    for (let at = 0; at < 256; at++) await kv.put(`k/${at}`, "x".repeat(8000));
  }, QuartetError);
  assertEquals(error.code, "disk_full");
}

const settings = { segment_bytes: 65_536, value_bytes_max: 8192, store_memory_bytes: 1_048_576 };
const strong = { main: { keys: "text", mode: "strong" } };

Deno.test("Concurrent puts and deletes of a key take effect in the order of their calls", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { ...keyspace, ledger: strong.main },
  });
  for (const name of ["main", "ledger"]) {
    const kv = await cluster.connect({ keyspace: name });
    await fill(kv, 2);
    await Promise.all([kv.put("k/0", "x"), kv.delete("k/0"), kv.delete("k/1"), kv.put("k/1", "y")]);
    assertEquals([await kv.get("k/0"), await kv.get("k/1")], [undefined, "y"]);
  }
});

Deno.test("Concurrent strong deletes share entries of the log, also on a full disk", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: strong, settings });
  const kv = await cluster.connect();
  await fill(kv, 200);
  await fillDisks(cluster, kv, ["r1"]);
  const receipts = await Promise.all(Array.from({ length: 256 }, (_, at) => kv.delete(`k/${at}`)));
  assertLess(new Set(receipts.map(({ version }) => version!.stamp)).size, 20);
  assertEquals(await kv.count("k/"), 0);
});

Deno.test("A delete by prefix empties full disks", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace, settings });
  const kv = await cluster.connect();
  await fillDisks(cluster, kv, ["r1", "r2", "r3"]);
  assert(await kv.deletePrefix("k/") > 35);
  assertEquals(await kv.count("k/"), 0);
});
