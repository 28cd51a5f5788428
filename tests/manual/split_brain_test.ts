/** Plays the story of the leader that is cut off, in `concepts.md`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { StagedCluster } from "../harness/staged_cluster.ts";

Deno.test("A leader that is cut off lets a put time out, refuses the next one, and loses its entry", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  const putThroughR1 = (value: string): string => {
    const put = cluster.stage("r1").put("x", value, "LINEARIZABLE");
    cluster.tick(3000);
    return cluster.stage("r1").outcome(put);
  };
  cluster.tick(2000);
  putThroughR1("old");
  assertEquals(cluster.stage("r1").status().groups![0]!.role, "leader");
  cluster.isCarried = ({ from, to }) => from !== "r1" && to !== "r1";
  assertMatch(putThroughR1("lost"), /^timeout/);
  assertEquals(putThroughR1("refused"), "no_leader definite");
  cluster.isCarried = () => true;
  cluster.tick(3000);
  assertEquals(cluster.values("x"), ["r1=old", "r2=old", "r3=old"]);
});
