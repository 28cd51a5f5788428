/** A replica that was paused has heard nobody, which says nothing about its peers. @module */
import { assert, assertEquals } from "@std/assert";
import type { PeerStatus } from "../../../src/protocol/status.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

async function peersOfR1(cluster: SimCluster, test: (peer: PeerStatus) => boolean): Promise<string[]> {
  const reply = await cluster.request({ op: "status" }, { through: "r1" });
  assert(reply.ok && reply.value.kind === "status");
  return reply.value.status.peers.filter(test).map(({ id }) => id);
}

for (const ids of [["r1", "r2", "r3"], ["r1", "r2", "r3", "r4", "r5"]]) {
  Deno.test(`When the machine of ${ids.length} replicas has stood still, none has counted as dead`, async () => {
    await using cluster = await SimCluster.start({ seed: 1, replicas: ids.length });
    await cluster.advance(1000);
    cluster.fault({ kind: "pause", replicas: ids, forMs: 1300 });
    await cluster.advance(3000);
    assertEquals(await peersOfR1(cluster, (peer) => !peer.alive || peer.changed_ms_ago! < 3000), []);
  });
}

Deno.test("Pauses neither revive a dead peer nor keep a silent one alive", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 3 });
  const dead = (): Promise<string[]> => peersOfR1(cluster, ({ alive }) => !alive);
  const stutter = async (): Promise<void> => {
    cluster.fault({ kind: "pause", replicas: ["r1"], forMs: 1200 });
    await cluster.advance(1500);
  };
  cluster.fault({ kind: "pause", replicas: ["r2"] });
  await cluster.advance(1500);
  cluster.fault({ kind: "pause", replicas: ["r3"] });
  await stutter();
  assertEquals(await dead(), ["r2"]);
  for (let i = 0; i < 3; i++) await stutter();
  assertEquals(await dead(), ["r2", "r3"]);
});
