/** Tests of the floors of a replica that has lost keys with a damaged table. @module */
import { assert, assertEquals } from "@std/assert";
import { type ByteString, decodeText } from "../../../src/base/bytes.ts";
import { writesForLost } from "../../../src/placement/lost_keys.ts";
import { dataRange, FLOORS_KEY } from "../../../src/placement/store_keys.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

Deno.test("A replica whose local floor was reset below the common floor starts, and gets its keys back", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { keys: "text", replication: 3 } });
  const pass = (seconds: number): void => {
    for (let count = 0; count < seconds; count++) cluster.tick(1000);
  };
  pass(1);
  cluster.stage("r1").request({ op: "put", key: "kept", value: "v", level: "ALL" });
  cluster.stage("r1").request({ op: "delete", key: "gone", level: "ALL" });
  cluster.carry();
  pass(120);
  const { disk, config } = cluster.stage("r1");
  const writes = writesForLost([dataRange("main")], disk.reader, { config, selfId: "r1" })!;
  const { own, proven } =
    JSON.parse(decodeText(writes.find(({ key }) => key === FLOORS_KEY)!.value!)).keyspaces.main;
  assert(own < proven, `the local floor is ${own}, and the common floor is ${proven}`);
  for (const key of disk.keys("dmain")) disk.entries.delete(key as ByteString);
  for (const { key, value } of writes) disk.plant(key, value);
  cluster.crash("r1");
  cluster.start("r1");
  cluster.stage("r1").invariants();
  pass(10);
  assertEquals(cluster.stage("r1").values("kept"), ["v"]);
});
