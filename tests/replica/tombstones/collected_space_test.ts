/** Tests of `src/replica/tombstones/collected_space.ts`. @module */
import { assertEquals } from "@std/assert";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { CollectedSpace, layoutNameOf } from "../../../src/replica/tombstones/collected_space.ts";
import { configOf, type StageOptions } from "../../harness/replica_stage.ts";

/** The keyspace on r1 of four members. */
function spaceOf(main = {}): CollectedSpace {
  const keyspace = keyspacesOf(configOf({ main })).get("main")!;
  const leaves = undefined as never;
  return new CollectedSpace({ keyspace, leaves, members: ["r1", "r2", "r3", "r4"], selfId: "r1" });
}

Deno.test("H14: the holders are the peers with any keys, and the sharers those with keys of this replica", () => {
  const peers = ["all", "byte-ordered"].map((partitioner) => {
    const { holders, sharers } = spaceOf({ partitioner, replication: 2 });
    return `${holders} ${sharers}`;
  });
  assertEquals(peers, ["r2 r2", "r2,r3,r4 r2,r4"]);
});

Deno.test("H14: other members, another placement and each step of a move give another layout", () => {
  const main = { replication: 2 };
  const layouts: StageOptions[] = [
    { main },
    { main, memberCount: 3 },
    { main: { replication: 3 } },
    { main: { ...main, anti_entropy: false } },
    { main, moving: { from: {}, step: "copy" } },
    { main, moving: { from: {}, step: "hand over" } },
  ];
  assertEquals(new Set(layouts.map((options) => layoutNameOf(configOf(options)))).size, layouts.length);
});
