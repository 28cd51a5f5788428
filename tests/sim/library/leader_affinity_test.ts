/** Which clients move to the leader of a strong keyspace. In simulated time. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { Caller } from "../../../src/client/caller.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { SimSockets } from "../../../src/sim/world/sim_sockets.ts";

const STRONG = { keys: "text", mode: "strong" };
const KEYSPACE = { ledger: STRONG, other: STRONG, items: { keys: "text" } };

type Step = (kv: KvClient, index: number) => Promise<unknown>;

/** The replicas that get the calls of a program, which begins at neither leader. */
async function pathOf(step: Step): Promise<string[]> {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
  const kv = await cluster.connect({ keyspace: "ledger" });
  const path: string[] = [];
  const { attempt } = SimSockets.prototype;
  using _ = { [Symbol.dispose]: () => void (SimSockets.prototype.attempt = attempt) };
  SimSockets.prototype.attempt = function (sent, done): void {
    if (sent.request.op !== "status" && sent.replica !== path.at(-1)) path.push(sent.replica);
    attempt.call(this, sent, done);
  };
  await kv.get("k");
  const [leader, other] = ["r1", "r2", "r3"].filter((id) => id !== path[0]);
  // The transfer is refused if that replica leads already.
  await cluster.request({ op: "transfer", keyspace: "ledger", to: leader }).catch(() => {});
  await cluster.request({ op: "transfer", keyspace: "other", to: other }).catch(() => {});
  for (let index = 0; index < 60; index++) await Promise.all([step(kv, index), cluster.advance(40)]);
  return path.map((id) => id === leader ? "leader" : "follower");
}

const MOVING: Record<string, Step> = {
  "puts": (kv) => kv.put("k", "v"),
  "puts, and is then refused a get at QUORUM,": async (kv, index) => {
    if (index < 55) return kv.put("k", "v");
    await assertRejects(() => kv.get("k", { level: "QUORUM" }), Error, "does not support the level QUORUM");
  },
  "gets a missing key": (kv) => kv.get("k"),
  "gets many keys": (kv) => Promise.all(["a", "b"].map((key) => kv.get(key, { level: "LINEARIZABLE" }))),
  "needs two leaders in phases": (kv, index) => {
    const keyspace = kv.keyspace(index < 20 ? "ledger" : "other");
    return Promise.all([keyspace.put("a", "v"), keyspace.put("b", "v")]);
  },
  "increments and seldom reads at ONE": async (kv, index) => {
    const sums = await Promise.all(Array.from({ length: 12 }, () => kv.increment("n")));
    assertEquals(await kv.get("n", { level: index < 5 ? "LINEARIZABLE" : "ONE" }), String(Math.max(...sums)));
  },
};

const STAYING: Record<string, Step> = {
  "often reads at ONE": (kv, index) => kv.get("k", { level: index % 4 ? "LINEARIZABLE" : "ONE" }),
  "needs two leaders": (kv, index) => kv.keyspace(index % 2 ? "ledger" : "other").put("k", "v"),
  "has made an eventual write": (kv, index) => kv.keyspace(index ? "ledger" : "items").put("k", "v"),
};

for (const [name, step] of Object.entries(MOVING)) {
  Deno.test(`A client that ${name} moves to the leader`, async () => {
    assertEquals(await pathOf(step), ["follower", "leader"]);
  });
}

for (const [name, step] of Object.entries(STAYING)) {
  Deno.test(`A client that ${name} stays at its replica`, async () => {
    assertEquals(await pathOf(step), ["follower"]);
  });
}

Deno.test("A closed client stops looking for the leader", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const read = (name: string): Promise<unknown>[] =>
    [..."abcdefgh"].map((key) => kv.keyspace(name).get(key, { level: "LINEARIZABLE" }));
  await Promise.all(["ledger", "other"].flatMap(read));
  kv.close();
  const sent: string[] = [];
  const { send } = Caller.prototype;
  using _ = { [Symbol.dispose]: () => void (Caller.prototype.send = send) };
  Caller.prototype.send = ({ op }) => void sent.push(op);
  await cluster.advance(100);
  assertEquals(sent, []);
});
