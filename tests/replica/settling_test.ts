/** The start of a replica without peers, on a disk that is slow or full. @module */
import { assert, assertEquals } from "@std/assert";
import { ReplicaStage } from "../harness/replica_stage.ts";

const FILE = {
  cluster: "test",
  default_keyspace: "main",
  replica: [{ id: "r1", address: "127.0.0.1:7001" }],
  keyspace: { main: { replication: 1 } },
};

Deno.test("A new replica without peers has settled only when it counts, and has stored its vote", () => {
  const stage = new ReplicaStage({ file: FILE });
  stage.disk.isHeld = true;
  stage.tick();
  for (let syncs = 0; stage.isSettling; syncs++) {
    assert(syncs < 20, "it never settles");
    stage.disk.sync(1);
    stage.tick();
  }
  assertEquals([stage.status().recovering, stage.stored?.mayFound], [false, undefined]);
});

Deno.test("A full disk does not keep a replica without peers from settling", () => {
  const stage = new ReplicaStage({ file: FILE });
  stage.disk.roomBytes = 0;
  stage.tick(100);
  // A real disk answers after the tick, so the next attempt is always under way.
  stage.disk.isHeld = true;
  stage.tick();
  assertEquals([stage.status().recovering, stage.isSettling], [true, false]);
});
