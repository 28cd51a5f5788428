/** Tests of moves during which a replica dies. @module */
import type { StageOptions } from "../../harness/replica_stage.ts";
import { writesForLost } from "../../../src/placement/lost_keys.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { dataRange } from "../../../src/placement/store_keys.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import { assertEquals, assertMatch } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";

const KEYS = Array.from({ length: 50 }, (_, index) => `key ${index}`);
function ring(length: number): ClusterTable {
  const replica = Array.from({ length }, (_, at) => ({ id: `r${at + 1}`, address: `stage:${at + 1}` }));
  const main = { keys: "text", partitioner: "consistent-hash", replication: 3 };
  return { cluster: "stage", default_keyspace: "main", replica, keyspace: { main } };
}

for (const dead of ["r2", "r5"]) {
  Deno.test(`H28: r5 leaves a ring with three copies, and ${dead} dies meanwhile: the others answer`, () => {
    for (const step of ["copy", "hand over"] as const) {
      const changing = new ChangingCluster(ring(5));
      for (const key of KEYS) {
        assertMatch(changing.ask("r1", { op: "put", key, value: "a", level: "QUORUM" }), /^written/);
      }
      assertEquals(changing.begin(ring(4)), undefined);
      changing.advance(step);
      changing.cluster.crash(dead);
      changing.cluster.tick(5000);
      assertEquals(changing.phase, step);
      for (const key of KEYS) {
        assertMatch(changing.ask("r1", { op: "get", key, level: "QUORUM" }), /^value a/);
      }
    }
  });
}

Deno.test("H7: during a change of the placement, a copy that was lost with a damaged table proves nothing", () => {
  const about = (partitioner: string): StageOptions => ({
    memberCount: 6,
    main: { keys: "byte", partitioner, replication: 3 },
  });
  const before = new StagedCluster(about("consistent-hash"));
  before.tick(1000);
  const placeOf = (cluster: StagedCluster, key: number): readonly string[] =>
    keyspacesOf(cluster.stage("r1").config).get("main")!.replicasOfPlace(key);
  const keys = Array.from({ length: 256 }, (_, key) => key)
    .filter((key) => placeOf(before, key).join() === "r1,r2,r3");
  const request = (cluster: StagedCluster, id: string, op: "put" | "get", key: number): string => {
    const stage = cluster.stage(id);
    const asked = stage.request(
      op === "put" ? { op, key, value: "a", level: "QUORUM" } : { op, key, level: "QUORUM" },
    );
    cluster.carry();
    return stage.outcome(asked);
  };
  before.crash("r1");
  before.tick(100);
  for (const key of keys) assertEquals(request(before, "r2", "put", key).slice(0, 7), "written");
  before.tick(2000);
  const { disk, config } = before.stage("r2");
  for (const [key] of [...disk.entries]) if (key.startsWith("dmain")) disk.entries.delete(key);
  for (const { key, value } of writesForLost([dataRange("main")], disk.reader, { config, selfId: "r2" })!) {
    disk.entries.set(key, value);
  }
  // r3, which has the only copies, is down.
  const up = ["r1", "r2", "r4", "r5", "r6"];
  const after = new StagedCluster(about("byte-ordered"), { before, up });
  after.tick(30_000);
  const missed = keys.filter((key) => {
    const id = placeOf(after, key).find((each) => each !== "r3")!;
    return request(after, id, "get", key).startsWith("not_found");
  });
  assertEquals([keys.length > 0, missed], [true, []]);
});
