/** Tests that a strong keyspace keeps its majority in a move, although one of its voters is dead. @module */
import { assertEquals, assertMatch } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";

function fileOf(...ids: readonly string[]): ClusterTable {
  const replica = ids.map((id) => ({ id, address: `stage:${id.slice(1)}` }));
  return { cluster: "stage", replica, keyspace: { main: { keys: "text", mode: "strong" } } };
}

/** A cluster of r1, r2 and r3, which all have the whole log. r1 leads. */
function started(): ChangingCluster {
  const changing = new ChangingCluster(fileOf("r1", "r2", "r3"));
  changing.cluster.tick(2000);
  assertWrites(changing, "r1");
  changing.cluster.tick(1000);
  return changing;
}

function assertWrites(changing: ChangingCluster, through: string): void {
  assertMatch(changing.ask(through, { op: "put", key: "a", value: "v" }), /^written/);
}

for (const staying of [["r1"], ["r1", "r4"], ["r4", "r5"]]) {
  for (const lags of [false, true]) {
    Deno.test(`A move to ${staying} ends although r3 is lost with ${lags ? "an old" : "the whole"} log`, () => {
      const changing = started();
      changing.cluster.crash("r3");
      if (lags) assertWrites(changing, "r1");
      assertEquals(changing.begin(fileOf(...staying), ["r3"], ["r3"]), undefined);
      changing.end();
      assertWrites(changing, staying[0]!);
    });
  }
}

Deno.test("A leaving voter that has fallen silent is removed first, before it is known to be dead", () => {
  const changing = started();
  assertEquals(changing.begin(fileOf("r1")), undefined);
  changing.advance("joint");
  changing.isCarried = ({ from, message }) => from !== "r3" || "configuration" in message;
  changing.advance("hand over");
  assertWrites(changing, "r1");
});

Deno.test("A leaving voter keeps its vote while the voters that stay have no majority without it", () => {
  const changing = started();
  assertEquals(changing.begin(fileOf("r1", "r3")), undefined);
  changing.advance("joint");
  changing.isCarried = ({ from, message }) => from !== "r3" || "configuration" in message;
  changing.cluster.tick(2000);
  changing.advance("hand over");
  assertWrites(changing, "r1");
  changing.isCarried = () => true;
  changing.end();
  assertWrites(changing, "r3");
});

Deno.test("A leaving leader is removed before a healthy voter, so that its full disk stops no write", () => {
  const changing = started();
  assertEquals(changing.begin(fileOf("r3", "r4")), undefined);
  changing.advance("joint");
  changing.release();
  const leader = changing.cluster.stage("r1");
  while (leader.stored?.vote.chosen.value.step !== "hand over") changing.cluster.tick(50);
  leader.disk.roomBytes = 0;
  changing.cluster.tick(5000);
  assertWrites(changing, "r3");
});
