/** A new replica that the cluster has not added, or has removed before its first start. @module */
import { assert } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";

function table(memberCount: number, settings = {}): ClusterTable {
  const numbers = Array.from({ length: memberCount }, (_, at) => at + 1);
  const replica = numbers.map((number) => ({ id: `r${number}`, address: `stage:${number}` }));
  return { cluster: "stage", replica, keyspace: { main: {} }, settings };
}

Deno.test("A replica that is no member seldom asks for its vote once the members have a newer configuration", () => {
  const members = new ChangingCluster(table(3));
  members.change(table(3, { hints_per_second: 100 }));
  const r4 = new ReplicaStage({ id: "r4", epoch: "e4", file: table(4) });
  r4.tick();
  for (const peer of r4.peers()) r4.linkUp(peer);
  let askedCount = 0;
  for (let ms = 0; ms < 20_000; ms += 100) {
    r4.tick(100);
    for (const { to, message: { round } } of r4.takeSent("vote")) {
      askedCount++;
      r4.deliver(to, { type: "voted", round, answer: { chosen: members.known, isGranted: false } });
    }
  }
  assert(askedCount > 0 && askedCount <= 9, `it asked ${askedCount} times`);
});
