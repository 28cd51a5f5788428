/**
 * Tests of `src/placement/keyspace.ts` in replicas: each request goes only to the replicas of its key.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../src/base/bytes.ts";
import { Keyspace, keyspacesOf } from "../../src/placement/keyspace.ts";
import { dataKey } from "../../src/placement/store_keys.ts";
import { leavesOf } from "../../src/replica/merkle/leaves.ts";
import { encodeRecord } from "../../src/versions/record.ts";
import { configOf, ReplicaStage } from "../harness/replica_stage.ts";

/** r1 of four, with ranges of 64 bytes and two copies: 0–63 on r1 and r2, 64–127 on r2 and r3, and so on. */
function stage(): ReplicaStage {
  return ReplicaStage.whole({ memberCount: 4, main: { partitioner: "byte-ordered", replication: 2 } });
}

Deno.test("A put is stored only on the replicas of its key, and coordinated by one of them", () => {
  const r1 = stage();
  r1.put(10, "own", "ALL");
  assertEquals(r1.takeSent("write").map(({ to }) => to), ["r2"]);
  r1.put(100, "other", "ALL");
  assertEquals(r1.takeAll().map(({ to, message }) => [to, message.type]), [["r2", "forward"]]);
  r1.put(200, "wrapped", "ALL");
  assertEquals(r1.takeSent("write").map(({ to }) => to), ["r4"]);
  assertEquals([r1.values(10), r1.values(100), r1.values(200)], [["own"], [], ["wrapped"]]);
});

Deno.test("A get is refused if the replicas of its key cannot meet the level, even if other replicas are live", () => {
  const r1 = stage();
  r1.get(100, "TWO");
  assertEquals(r1.takeSent("read").map(({ to }) => to), ["r2", "r3"]);
  r1.get(10, "TWO");
  assertEquals(r1.takeSent("read").map(({ to }) => to), ["r2"]);
  r1.lose("r3");
  assertEquals(r1.outcome(r1.get(100, "TWO")), "unavailable definite");
  assertEquals(r1.outcome(r1.put(10, "x", "TWO")), "waiting");
});

Deno.test("Keyspaces with equal placement share its caches, and an empty keyspace has no Merkle leaves", () => {
  const ring = { keys: "text", partitioner: "consistent-hash", replication: 2 };
  const config = configOf({ others: { a: ring, b: ring } });
  const [a, b] = ["a", "b"].map((name) => keyspacesOf(config).get(name)!);
  assert(a!.cellsSharedBy("r1", "r2") === b!.cellsSharedBy("r2", "r1"));
  assert(a!.foreignCellsOf("r1") === b!.foreignCellsOf("r1"));

  const leaves = leavesOf(config, { write: () => {} });
  leaves.onChanged(
    dataKey("a", "k" as ByteString),
    undefined,
    encodeRecord([{ stamp: 1, origin: "r1.e1" }]),
    () => {},
  );
  assertEquals([leaves.of("a").isBlank, leaves.of("b").isBlank], [false, true]);
});

Deno.test("Moves that differ only in their members share no cached placement", () => {
  const main = configOf({ main: { replication: 2 } }).keyspaces.get("main")!;
  const moving = { ...main, next: { partitioner: "all", replication: 1, on: ["r1", "r2"] } } as const;
  const cache = new Map();
  const holdersAmong = (...ids: string[]): readonly string[] =>
    new Keyspace(moving, ids.map((id) => ({ id })), cache).holdersOf("k" as ByteString);
  assertEquals(holdersAmong("r1", "r2", "r3"), ["r1", "r2"]);
  assertEquals(holdersAmong("r1", "r3"), ["r1", "r3"]);
});
