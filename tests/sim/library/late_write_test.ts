/** What a client can do after a strong write has timed out, while that write is still on its way. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { parseTransactionFile } from "../../../src/cli/verbs/data/transaction_text.ts";
import { type KvClient, QuartetError } from "../../../src/client/library/exports.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { unknownOutcomeAdvice } from "../../../src/protocol/failure.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const REPLICAS = ["r1", "r2", "r3"];
const INCREMENT = { op: "increment", keyspace: "ledger", key: "sold", by: 1 } as const;

/** A cluster in which the counter `sold` is 0. */
async function start(): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" } } as const;
  const cluster = await SimCluster.start({ seed: 1, replicas: 3, keyspace });
  await cluster.put("sold", "0");
  return cluster;
}

/**
 * Sends `request` through a follower whose links are slow, so that it times out. A linearizable get then finds
 * no trace of it. Sends it again through the leader, unless `resends` is false, and returns the final count.
 */
async function countAfterTimeout(
  cluster: SimCluster,
  request: Request,
  { resends = true } = {},
): Promise<string | undefined> {
  const leader = cluster.leader!;
  const follower = REPLICAS.find((id) => id !== leader)!;
  const peers = REPLICAS.filter((id) => id !== follower);
  // The first write through a follower takes an extra round trip.
  await cluster.request({ ...INCREMENT, key: "other" }, { through: follower });
  cluster.fault({ kind: "slow_link", replicas: [follower], peers, delayMs: 3000, forMs: 3000 });
  const first = await cluster.request(request, { through: follower });
  assert(!first.ok, "the first attempt times out");
  assertStringIncludes(first.failure.message, unknownOutcomeAdvice(request.op));
  assertEquals(await cluster.get("sold", { through: leader }), "0");
  if (resends) {
    assert((await cluster.request(request, { through: leader })).ok, "the second attempt succeeds");
  }
  await cluster.advance(4000);
  return await cluster.get("sold");
}

Deno.test("H19: a read does not settle a timeout, and an increment that is repeated after it counts twice", async () => {
  await using cluster = await start();
  assertEquals(await countAfterTimeout(cluster, INCREMENT), "2");
});

Deno.test("H19: an increment that is resent with the same once counts once, although the first arrives late", async () => {
  for (const resends of [false, true]) {
    await using cluster = await start();
    await cluster.request({ op: "register", keyspace: "ledger", client: "shop" });
    const once = { client: "shop", sequence: 0, acked_below: 0 };
    assertEquals(await countAfterTimeout(cluster, { ...INCREMENT, once }, { resends }), "1");
  }
});

Deno.test("H19: an increment that is resent with a condition on a version or a marker counts once", async () => {
  for (const guard of ["version", "marker"]) {
    for (const resends of [false, true]) {
      await using cluster = await start();
      const { stamp } = (await (await cluster.connect()).entry("sold"))!.version;
      const request: Request = {
        op: "txn",
        keyspace: "ledger",
        if: [guard === "version" ? { key: "sold", version: stamp } : { key: "done", absent: true }],
        then: [{ op: "put", key: "done", value: "yes" }, { op: "increment", key: "sold", by: 1 }],
        else: [],
      };
      assertEquals(
        await countAfterTimeout(cluster, request, { resends }),
        "1",
        `${guard}, resends: ${resends}`,
      );
    }
  }
});

function countOnceOf(kv: KvClient): (key: string, id: string) => Promise<string> {
  const [source] = /^async function countOnce[^]*?^}$/m.exec(manualPage("failures")!)!;
  return new Function("kv", "QuartetError", "console", `return ${source}`)(kv, QuartetError, {
    error: () => {},
  });
}

Deno.test("The manual's countOnce and its form for the command line count an event once between them", async () => {
  await using cluster = await start();
  const [, lines] = /^quartet client txn .*<<END\n([^]*?)^END$/m.exec(manualPage("failures")!)!;
  const command = await parseTransactionFile(lines!, () => {});
  for (let run = 0; run < 2; run++) assert((await cluster.request(command)).ok);
  assertEquals(await cluster.get("sold"), "1");
  assertEquals(await countOnceOf(await cluster.connect())("sold", "order-18"), "counted");
  assertEquals(await cluster.get("sold"), "1");
});

Deno.test("H19: the manual's countOnce counts once, although calls that have timed out happen later", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ timeout_ms: 500 });
  await kv.increment("other");
  const countOnce = countOnceOf(kv);
  const peers = REPLICAS.filter((id) => id !== cluster.leader);
  cluster.fault({ kind: "slow_link", replicas: [cluster.leader!], peers, delayMs: 2000, forMs: 2000 });
  cluster.fault({ kind: "slow_link", replicas: [peers[0]!], peers: [peers[1]!], delayMs: 2000, forMs: 2000 });
  assertEquals(await countOnce("sold", "order-17"), "unknown");
  await cluster.advance(4000);
  assertEquals(await cluster.get("sold"), "1");
  assertEquals(await countOnce("sold", "order-17"), "counted");
  assertEquals(await cluster.get("sold"), "1");
  assertEquals(await countOnce("paid", "order-17"), "counted");
  assertEquals(await cluster.get("paid"), "1");
  cluster.fault({ kind: "kill", replicas: REPLICAS, forMs: 60_000 });
  await cluster.advance(1000);
  assertEquals(await countOnce("sold", "order-17"), "unknown");
});
