/** Tests of keyspaces that are dropped and created again: `src/placement/changes.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { afterChange } from "../../../src/placement/changes.ts";
import { KNOWN } from "../../../src/messages/configuration.ts";
import type { Agreed } from "../../../src/protocol/agreed.ts";
import { acceptLoss } from "../../../src/protocol/remedy.ts";
import { remediesOf } from "../../../src/view/remedies.ts";
import { ChangingCluster, handingOver, settled } from "../../harness/changing_cluster.ts";

const KEYS = Array.from({ length: 40 }, (_, index) => `key ${index}`);
const MAIN = { keys: "text", replication: 3 };
const RING = { keys: "text", partitioner: "consistent-hash", replication: 2 };
const STRONG = { keys: "text", mode: "strong", replication: 3 };

/** A cluster file with these replicas, and the keyspace `carts` if it is given. */
function table(ids: string, carts?: ClusterTable): ClusterTable {
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ids.split(" ").map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: MAIN, ...(carts && { carts }) },
    settings: {},
  };
}

/** The keys of `carts` whose value is not found. */
function lost(changing: ChangingCluster, through: string): string[] {
  return KEYS.filter((key) =>
    !changing.ask(through, { op: "get", keyspace: "carts", key }).startsWith("value a ")
  );
}

for (const [name, carts] of Object.entries({ "an eventual": RING, "a strong": STRONG })) {
  Deno.test(`H26: ${name} keyspace that is created again has its keys, though most members are new`, () => {
    const changing = new ChangingCluster(table("r4 r5 r6", carts));
    for (const key of KEYS) {
      assert(changing.ask("r4", { op: "put", keyspace: "carts", key, value: "a" }).startsWith("written"));
    }
    changing.change(table("r4 r5 r6"));
    changing.change(table("r1 r2 r3 r4 r5 r6 r7"));
    changing.begin(table("r1 r2 r3 r4 r5 r6 r7", carts));
    assertEquals(lost(changing, "r4"), []);
    changing.end();
    assertEquals([lost(changing, "r1"), lost(changing, "r7"), changing.agreed.dropped], [[], [], undefined]);
  });
}

Deno.test("H28: while a dropped keyspace is created again, no request waits for a member that is down", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", MAIN));
  for (const key of KEYS) changing.ask("r1", { op: "put", keyspace: "carts", key, value: "a" });
  changing.change(table("r1 r2 r3"));
  changing.change(table("r1 r2 r3 r4"));
  changing.begin(table("r1 r2 r3 r4", MAIN), ["r3"]);
  assert(changing.ask("r4", { op: "put", key: "a", value: "b", level: "QUORUM" }).startsWith("written"));
  assertEquals(lost(changing, "r1"), []);
});

Deno.test("H26: a dropped keyspace has its keys though one of its replicas has left, but not after two", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", MAIN));
  for (const key of KEYS) changing.ask("r1", { op: "put", keyspace: "carts", key, value: "a" });
  changing.change(table("r1 r2 r3"));
  changing.change(table("r1 r2 r4"));
  const { agreed } = changing;
  changing.change(table("r1 r2 r4", MAIN));
  assertEquals([lost(changing, "r1"), lost(changing, "r4")], [[], []]);
  const fewer = afterChange(agreed, { content: table("r1 r3 r4") });
  assert(fewer.ok);
  assertEquals(
    problemOf(settled(fewer.value), table("r1 r3 r4", MAIN)),
    'keyspace "carts" was dropped, and replicas with its data have left the cluster: r2 r3; ' +
      "get the rest back with quartet client keyspace create and --accept-loss, or " +
      "delete that data with quartet client keyspace drop carts --purge",
  );
});

Deno.test("H26: a keyspace that is dropped again before its keys have moved still has them", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", MAIN));
  for (const key of KEYS) changing.ask("r1", { op: "put", keyspace: "carts", key, value: "a" });
  changing.change(table("r1 r2 r3"));
  changing.change(table("r1 r2 r4"));
  const { dropped } = changing.agreed;
  assertEquals(changing.begin(table("r1 r2 r4", MAIN)), undefined);
  changing.change(table("r1 r2 r4"));
  assertEquals(changing.agreed.dropped, dropped);
  changing.change(table("r1 r2 r4", MAIN));
  assertEquals([lost(changing, "r1"), lost(changing, "r4")], [[], []]);
});

Deno.test("H7: a wiped replica of a dropped keyspace copies its keys, though most members never had it", () => {
  const joined = "r1 r2 r3 r4 r5 r6 r7";
  const changing = new ChangingCluster(table("r1 r2 r3", MAIN));
  for (const key of KEYS) changing.ask("r1", { op: "put", keyspace: "carts", key, value: "a" });
  changing.change(table("r1 r2 r3"));
  changing.change(table("r1 r2 r4"));
  changing.change(table(joined));
  assertEquals(changing.begin(table(joined, MAIN), ["r1", "r2"]), undefined);
  assert(changing.cluster.stage("r3").status().recovering);
  for (const id of ["r1", "r2"]) changing.cluster.start(id);
  changing.end();
  assertEquals(lost(changing, "r3"), []);
});

for (const ids of ["r1 r2 r3", "r2 r3 r4"]) {
  Deno.test(`A strong keyspace that lost the disk of r2 while it was dropped comes back on ${ids}`, () => {
    const changing = new ChangingCluster(table("r1 r2 r3", STRONG));
    const { cluster } = changing;
    for (const key of KEYS) changing.ask("r1", { op: "put", keyspace: "carts", key, value: "a" });
    cluster.tick(1000);
    changing.change(table("r1 r2 r3"));
    if (!ids.includes("r1")) changing.change(table(ids));
    cluster.add("r2", { file: table(ids), joined: changing.known });
    cluster.start("r2");
    cluster.tick(1000);
    assertEquals(changing.begin(table(ids, STRONG)), undefined);
    // Without r1, the only copy is no majority.
    if (!ids.includes("r1")) {
      cluster.tick(3000);
      const [remedy] = remediesOf(ids.split(" "), ids.split(" ").map((id) => cluster.stage(id).status()));
      assertEquals(remedy, acceptLoss("r3", "carts"));
      cluster.crash("r3");
      cluster.stage("r3").restart({ acceptLoss: ["carts"] });
      cluster.start("r3");
    }
    changing.end();
    assertEquals(lost(changing, "r2"), []);
  });
}

Deno.test("H26: while a keyspace that is created again hands over its writes, its keys cannot move again", () => {
  let agreed: Agreed = { content: table("r1 r2 r3", MAIN) };
  for (const content of [table("r1 r2 r3"), table("r1 r2 r4"), table("r1 r2 r4", MAIN)]) {
    const next = afterChange(settled(agreed), { content });
    assert(next.ok);
    agreed = next.value;
  }
  assertEquals(agreed.step, "copy");
  const problem = problemOf(handingOver(agreed), table("r1 r4 r5", MAIN));
  assert(problem?.startsWith("the last move has not ended"), problem);
});

Deno.test("H26: a keyspace cannot be dropped while former replicas hand over its writes", () => {
  const moving = afterChange({ content: table("r1 r2 r3", MAIN) }, { content: table("r4 r5 r6", MAIN) });
  assert(moving.ok);
  assertEquals(problemOf(moving.value, table("r4 r5 r6")), undefined);
  const problem = problemOf(handingOver(moving.value), table("r4 r5 r6"));
  assert(problem?.startsWith('the former replicas of keyspace "carts" are still handing it over'), problem);
  // The keys of the other keyspace move, but not those of this one.
  const joining = afterChange(
    { content: table("r1 r2 r3", STRONG) },
    { content: table("r1 r2 r3 r4", STRONG) },
  );
  assert(joining.ok);
  assertEquals(problemOf(handingOver(joining.value), table("r1 r2 r3 r4")), undefined);
});

Deno.test("A purged keyspace leaves no data, and can be created again with other keys", () => {
  for (const carts of [RING, STRONG]) {
    const changing = new ChangingCluster(table("r1 r2 r3", carts));
    for (const key of KEYS) changing.ask("r1", { op: "put", keyspace: "carts", key, value: "a" });
    assertEquals(changing.propose({ content: table("r1 r2 r3"), purge: ["carts"] }), undefined);
    changing.end();
    assertEquals([...changing.cluster.stages.values()].flatMap(({ disk }) => disk.keys("dcarts")), []);
    changing.change(table("r1 r2 r3", { keys: "byte" }));
    assert(changing.ask("r2", { op: "put", keyspace: "carts", key: 7, value: "b" }).startsWith("written"));
  }
});

Deno.test("A wiped replica whose file has a keyspace from before its purge takes the new one", () => {
  const changing = new ChangingCluster(table("r1 r2 r3", STRONG));
  assertEquals(changing.propose({ content: table("r1 r2 r3"), purge: ["carts"] }), undefined);
  changing.end();
  changing.change(table("r1 r2 r3", { keys: "byte" }));
  changing.ask("r1", { op: "put", keyspace: "carts", key: 7, value: "b", level: "ALL" });
  changing.cluster.crash("r3");
  changing.cluster.start("r3", { epoch: "e3b" });
  changing.cluster.tick(5000);
  const answer = changing.ask("r3", { op: "get", keyspace: "carts", key: 7, level: "ALL" });
  assertEquals(answer, "value b answered=r1,r2,r3");
});

Deno.test("A member without data of a dropped keyspace can leave", () => {
  const dropped = afterChange(
    { content: table("r1 r2 r3 r4", { ...STRONG, replication: 1 }) },
    { content: table("r1 r2 r3 r4") },
  );
  assert(dropped.ok);
  const fewer = afterChange(dropped.value, { content: table("r1 r3 r4") });
  assert(fewer.ok);
  assertEquals(
    problemOf(settled(fewer.value), table("r1 r3 r4", { ...STRONG, replication: 1 })),
    undefined,
  );
});

Deno.test("A dropped keyspace is created again only with its kind of keys, also after a move", () => {
  const dropped = afterChange({ content: table("r1 r2 r3", RING) }, { content: table("r1 r2 r3") });
  assert(dropped.ok);
  const joining = afterChange(dropped.value, { content: table("r1 r2 r3 r4") });
  assert(joining.ok);
  const moved = settled(joining.value);
  assertEquals(moved.dropped, dropped.value.dropped);
  assertEquals(
    problemOf(moved, table("r1 r2 r3 r4", { keys: "byte" })),
    'keyspace "carts" was dropped, and the replicas still have its data with keys = "text"; ' +
      "create it with these settings, or delete that data with quartet client keyspace drop carts --purge",
  );
});

Deno.test("The refusal to create a dropped keyspace in another mode names the mode of its data", () => {
  const dropped = afterChange({ content: table("r1 r2 r3", MAIN) }, { content: table("r1 r2 r3") });
  assert(dropped.ok);
  const refusal = (carts: ClusterTable): string => problemOf(dropped.value, table("r1 r2 r3", carts))!;
  assertStringIncludes(refusal(STRONG), 'with mode = "eventual" and keys = "text";');
  assertStringIncludes(refusal({ ...MAIN, siblings: true }), 'with keys = "text" and siblings = false;');
});

Deno.test("A configuration is malformed if a dropped keyspace has more copies than replicas, or none", () => {
  const agreedWith = (replication: number): Agreed => ({
    content: table("r1 r2 r3", MAIN),
    former: table("r1 r2 r3"),
    step: "copy",
    dropped: { carts: { partitioner: "all", replication, on: ["r1", "r2"], kind: "text single" } },
  });
  assertEquals([0, 1, 2, 3].map((count) => KNOWN.is({ number: 1, value: agreedWith(count) })), [
    false,
    true,
    true,
    false,
  ]);
});

/** The reason why a change is refused. */
function problemOf(agreed: Agreed, content: ClusterTable): string | undefined {
  const next = afterChange(agreed, { content });
  return next.ok ? undefined : next.failure;
}
