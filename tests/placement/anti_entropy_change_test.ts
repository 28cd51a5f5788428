/** Tests of keyspaces whose anti-entropy is turned off and on, after tombstones were collected. @module */
import { assertEquals } from "@std/assert";
import type { ClusterTable } from "../../src/config/agreed.ts";
import { ChangingCluster } from "../harness/changing_cluster.ts";
import { table } from "../harness/member_stage.ts";

function content(ids: string, anti_entropy: "on" | "off"): ClusterTable {
  return table(ids, { anti_entropy: anti_entropy === "on" });
}

Deno.test("H14: a member that joined without anti-entropy counts when it is turned on again", () => {
  const changing = new ChangingCluster(content("r1 r2 r3", "on"));
  const { cluster } = changing;
  changing.ask("r1", { op: "put", key: 1, value: "kept", level: "ALL" });
  changing.ask("r1", { op: "delete", key: 2, level: "ALL" });
  changing.until(() =>
    [...cluster.stages.values()].every((stage) => stage.counter("tombstones_collected") > 0)
  );
  changing.change(content("r1 r2 r3", "off"));
  changing.change(content("r1 r2 r3 r4", "off"));
  cluster.restart("r4");
  cluster.tick(1000);
  changing.change(content("r1 r2 r3 r4", "on"));
  cluster.tick(3000);
  assertEquals(changing.ask("r1", { op: "get", key: 1, level: "ALL" }), "value kept answered=r1,r2,r3,r4");
});

Deno.test("Writes go on when anti-entropy is first turned on while a member is down", () => {
  const changing = new ChangingCluster(content("r1 r2 r3", "off"));
  assertEquals(changing.begin(content("r1 r2 r3", "on"), ["r3"]), undefined);
  assertEquals(
    changing.ask("r1", { op: "put", key: 1, value: "a", level: "QUORUM" }),
    "written acked=r1,r2 owed=r3",
  );
});
