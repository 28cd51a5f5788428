/** Uses real processes as the test of an application does, through `quartet-kv/testing`. @module */
import assert from "node:assert/strict";
import { RealCluster } from "quartet-kv/testing";

Deno.test("A replica that was killed and missed a write has it when it is back", async () => {
  await using cluster = await RealCluster.start({ replicas: 3 });
  await cluster.kill("r3");
  await cluster.put(7, "hello", { through: "r1" });
  await cluster.restart("r3");
  await cluster.until(async () => (await cluster.held("r3")).get("7")?.value === "hello");
  await cluster.assertConverged();
  assert.equal(await cluster.get(7, { level: "ONE", through: "r3" }), "hello");
});
