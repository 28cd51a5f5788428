/** The example of a verdict in src/manual/proving.md. @module */
import assert from "node:assert/strict";
import { SimCluster } from "quartet-kv/testing";

async function checkRoleAt(level: "ONE" | "QUORUM"): Promise<string> {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
  const kv = await cluster.connect();
  const { coordinator } = await kv.put("role/ann", "admin", { level: "ALL" });
  cluster.partition([coordinator]);
  await cluster.put("role/ann", "guest", { through: coordinator === "r1" ? "r2" : "r1" });
  await kv.get("role/ann", { level }); // The application checks what Ann may do.
  return cluster.verdict("linearizable").outcome;
}

Deno.test("A role that was revoked is gone", async () => {
  assert.equal(await checkRoleAt("ONE"), "violated"); // The bug: Ann is still an admin.
  assert.equal(await checkRoleAt("QUORUM"), "ok"); // The fix.
});
