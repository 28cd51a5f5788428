/** Which replicas count towards the level of gets that travel together. @module */
import { assertEquals } from "@std/assert";
import { StagedCluster } from "../../harness/staged_cluster.ts";

Deno.test("A coordinator without a copy does not count towards the level of a get_many", () => {
  const cluster = new StagedCluster({ memberCount: 4, main: { replication: 3 } });
  cluster.isCarried = ({ to, message }) => to !== "r1" || message.type !== "write";
  cluster.stage("r2").put(1, "new", "QUORUM");
  cluster.carry();
  // r1 has missed the put, and answers first.
  const id = cluster.stage("r4").request({ op: "get_many", keys: [1], level: "QUORUM" });
  cluster.carry();
  assertEquals(cluster.stage("r4").reply(id), { ok: true, value: { kind: "values", values: ["new"] } });
});
