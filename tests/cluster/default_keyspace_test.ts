/** Tests of applications that run while `default_keyspace` changes. @module */
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/library/connect.ts";
import { clusterTest, type LocalCluster } from "../harness/processes.ts";
import { eventually } from "../../src/testing/eventually.ts";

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
