/** A log whose first entry is still on disk, because no flush has made its removal durable. @module */
import { assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

Deno.test("Crashes of one member after the other cost a young keyspace no snapshot", async () => {
  let partCount = 0;
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
    meter: {
      onSent(message): void {
        if (message.type === "group" && message.body.kind === "snapshot") partCount++;
      },
      onCommitted(): void {},
    },
  });
  await cluster.put("k", "v");
  await cluster.advance(3000);
  const leader = cluster.leader!;
  partCount = 0;
  for (const id of [...["r1", "r2", "r3"].filter((id) => id !== leader), leader]) {
    cluster.fault({ kind: "kill", replicas: [id], forMs: 3000 });
    await cluster.advance(6000);
  }
  await cluster.assertConverged();
  assertEquals(partCount, 0);
});
