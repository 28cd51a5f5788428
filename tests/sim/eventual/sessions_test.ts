/** Sessions on simulated clusters. @module */
import { assert, assertEquals } from "@std/assert";
import type { Receipt } from "../../../src/protocol/reply.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

interface Answer {
  readonly receipt: Receipt;
  readonly siblings?: readonly { readonly value?: string }[];
}

async function ask(cluster: SimCluster, through: string, request: Request): Promise<Answer> {
  const result = await cluster.request(request, { through });
  assert(result.ok && "receipt" in result.value, JSON.stringify(result));
  return result.value as Answer;
}

Deno.test("The first get of a session shows a sibling only together with those that its writer had seen (H12)", async () => {
  const main = { siblings: true, hinted_handoff: false, anti_entropy: false, read_repair: "off" };
  await using cluster = await SimCluster.start({
    replicas: 2,
    keyspace: { main: { replication: 2, ...main } },
  });
  cluster.partition(["r1"], ["r2"]);
  await cluster.advance(2000);
  const put = { op: "put", key: 7, level: "ONE" } as const;
  const { session } = (await ask(cluster, "r2", { ...put, value: "question", session: "" })).receipt;
  await ask(cluster, "r1", { ...put, value: "answer", session });
  const get = { op: "get", key: 7, level: "ONE", session: "" } as const;
  assert((await ask(cluster, "r1", get)).receipt.maybe_stale);
  cluster.heal();
  await cluster.advance(2000);
  assertEquals((await ask(cluster, "r1", get)).siblings?.map(({ value }) => value), ["answer", "question"]);
});
