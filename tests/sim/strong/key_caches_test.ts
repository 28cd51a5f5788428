/** Tests of the memory that the key caches of all groups of a replica take together. @module */
import { assert, assertMatch } from "@std/assert";
import { heapBytes } from "../../harness/heap.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

for (const keyspaces of [["main"], ["main", "a", "b"]]) {
  Deno.test(`The key caches shrink before puts are refused for lack of memory: ${keyspaces}`, () => {
    const strong = { mode: "strong", keys: "text" };
    const cluster = new StagedCluster({ memberCount: 1, main: strong, others: { a: strong, b: strong } });
    cluster.tick(1000);
    const stage = cluster.stage("r1");
    const put = stage.put("kept", "value", "LINEARIZABLE");
    for (const keyspace of keyspaces) {
      for (let batch = 0; batch < 125; batch++) {
        const keys = Array.from({ length: 128 }, (_, i) => `${batch} ${i}`.padEnd(500, "k"));
        stage.request({ op: "get_many", keyspace, keys });
        cluster.tick();
      }
    }
    cluster.tick(500);
    assertMatch(stage.outcome(put), /^written/);
    const bytesBefore = heapBytes();
    stage.memory = { kind: "memory", limitBytes: 1e9, usedBytes: 0.69e9 };
    cluster.tick(500);
    const freedBytes = bytesBefore - heapBytes();
    assert(freedBytes > 5e6, `${freedBytes} bytes were freed`);
    const get = stage.get("kept", "LINEARIZABLE");
    cluster.tick(100);
    assertMatch(stage.outcome(get), /^value value/);
  });
}
