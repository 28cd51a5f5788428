/** Tests of `src/replica/configuration/mover.ts`: what the steps of a move wait for. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";

const RING = { keys: "text", partitioner: "consistent-hash", replication: 3 };
const STRONG = { keys: "text", mode: "strong", replication: 3 };

function table(ids: string, main: ClusterTable, others = {}): ClusterTable {
  const replica = ids.split(" ").map((id) => ({ id, address: `stage:${id.slice(1)}` }));
  return { cluster: "stage", default_keyspace: "main", replica, keyspace: { main, ...others } };
}

/** What the move still waits for after some time, as a replica tells it. */
function awaited(changing: ChangingCluster, id: string): string {
  changing.release();
  changing.cluster.tick(5000);
  return `${changing.phase}: ${changing.status(id).waits_for}`;
}

Deno.test("H17: a move waits until no replica knows a former member of a group", () => {
  const changing = new ChangingCluster(table("r1 r2 r3 r4", { ...STRONG, replication: 4 }));
  changing.cluster.tick(2000);
  changing.isCarried = ({ message }) => message.type !== "group";
  assertEquals(changing.begin(table("r1 r2 r3 r4", STRONG)), undefined);
  assertEquals(awaited(changing, "r1"), "hand over: r4 is still a member of the group of main");
  changing.isCarried = () => true;
  changing.end();
});

Deno.test("H17: a move that replaces a whole group waits while the new replicas have no log", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", STRONG));
  assertMatch(changing.ask("r1", { op: "put", key: "k", value: "a" }), /^written/);
  changing.isCarried = ({ to, message }) => message.type !== "group" || to < "r4";
  assertEquals(changing.begin(table("r4 r5 r6", STRONG)), undefined);
  assertEquals(awaited(changing, "r4"), "hand over: r4 is not a member of the group of main yet");
  changing.isCarried = () => true;
  changing.end();
  assertMatch(changing.ask("r4", { op: "get", key: "k" }), /^value a /);
});

Deno.test("H26: a step ends once all replicas run with its configuration and have compared all copies", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", RING));
  assertEquals(changing.begin(table("r1 r2 r3 r4", RING), ["r4"]), undefined);
  assertEquals(
    awaited(changing, "r1"),
    "copy: waits for r4, which is down or does not use this configuration yet; start it, or remove it if it never returns",
  );
  changing.isCarried = ({ from, to, message }) => `${from} ${to} ${message.type}` !== "r3 r2 compared";
  changing.cluster.start("r4");
  assertEquals(awaited(changing, "r1"), "copy: the copies of r2 and r3 are not equal yet");
  changing.isCarried = () => true;
  changing.end();
});

Deno.test("H26: the joint step is given up while a new replica is down", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", RING));
  assertEquals(changing.begin(table("r1 r2 r3 r4", RING)), undefined);
  changing.advance("joint");
  changing.cluster.crash("r4");
  assertMatch(awaited(changing, "r1"), /^copy: waits for r4/);
  for (const key of "abcdefgh") {
    assertMatch(changing.ask("r1", { op: "put", key, value: "a", level: "ALL" }), /^written/);
  }
});

Deno.test("H28: a move waits for no replica that is gone, until it is added again with a new directory", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", RING));
  assertMatch(changing.ask("r1", { op: "put", key: "k", value: "a", level: "ALL" }), /^written/);
  assertEquals(changing.begin(table("r1 r2 r4", RING), ["r3"], ["r3"]), undefined);
  changing.end();
  changing.isCarried = ({ to, message }) => to !== "r3" || message.type !== "filled";
  assertEquals(changing.begin(table("r1 r3 r4", RING)), undefined);
  assertEquals(awaited(changing, "r1"), "copy: r3 copies its keys");
  changing.isCarried = () => true;
  changing.end();
  assertEquals(["r3", "r4"].map((id) => changing.cluster.stage(id).values("k")), [["a"], ["a"]]);
});

Deno.test("A move goes on if a keyspace is created meanwhile", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", RING));
  assertEquals(changing.begin(table("r2 r3 r4", RING)), undefined);
  assertEquals(changing.begin(table("r2 r3 r4", RING, { orders: STRONG })), undefined);
  assertMatch(changing.ask("r2", { op: "put", keyspace: "orders", key: "k", value: "a" }), /^written/);
  changing.end();
  assertMatch(changing.ask("r4", { op: "get", keyspace: "orders", key: "k" }), /^value a /);
  assert(!changing.cluster.isUp("r1"));
});

Deno.test("The hand over waits until the hints for the replicas that stay are delivered", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", RING));
  assertEquals(changing.begin(table("r1 r2 r3 r4", { ...RING, replication: 4 })), undefined);
  changing.advance("hand over");
  changing.isCarried = ({ from, to, message }) => `${from} ${to}` !== "r1 r3" || "configuration" in message;
  assertMatch(changing.ask("r1", { op: "put", key: "k", value: "a", level: "ONE" }), /^written/);
  changing.cluster.tick(5000);
  assertEquals(awaited(changing, "r1"), "hand over: r1 has hints for r3");
  changing.isCarried = () => true;
  changing.end();
});

Deno.test("A replica takes no writes from a member that has missed a move", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", { ...RING, replication: 2 }));
  changing.change(table("r1 r2 r3", RING));
  const put = (): string => changing.ask("r2", { op: "put", key: "k", value: "a", level: "ALL" });
  assertMatch(put(), /^written/);
  changing.isCarried = ({ from, message }) => {
    if (from === "r2" && "configuration" in message) Object.assign(message.configuration!, { running: 0 });
    return true;
  };
  changing.cluster.tick(2000);
  assertMatch(put(), /^timeout .*acked=r2$/);
});

Deno.test("A leaving replica finishes its clients' writes before the members stop listening to it", () => {
  const changing = new ChangingCluster(table("r1 r2 r3 r4", RING));
  assertEquals(changing.begin(table("r1 r2 r3", RING)), undefined);
  changing.advance("hand over");
  changing.isCarried = ({ message }) => message.type !== "forward";
  const leaving = changing.cluster.stage("r4");
  const put = { op: "put", key: "k", value: "a" } as const;
  leaving.request(put);
  changing.release();
  changing.cluster.tick(1000);
  assertEquals(changing.status("r1").waits_for, "r4 finishes its clients' requests");
  assert(leaving.failure(leaving.request(put)).elsewhere);
  changing.end();
});

Deno.test("A leaving replica serves its clients again if the move does not end", () => {
  const changing = new ChangingCluster(table("r1 r2 r3 r4", RING));
  assertEquals(changing.begin(table("r1 r2 r3", RING)), undefined);
  changing.advance("hand over");
  const put = (): string => changing.ask("r4", { op: "put", key: "k", value: "a" });
  assertMatch(put(), /^written/);
  changing.isCarried = ({ message }) => message.type !== "vote";
  changing.release();
  changing.cluster.tick(1000);
  assertMatch(put(), /^unavailable/);
  changing.cluster.tick(5000);
  assertMatch(put(), /^written/);
  // After a member was down, the move gets another chance to end.
  changing.cluster.crash("r2");
  changing.cluster.tick(2000);
  changing.cluster.start("r2");
  changing.cluster.tick(2000);
  assertMatch(put(), /^unavailable/);
});
