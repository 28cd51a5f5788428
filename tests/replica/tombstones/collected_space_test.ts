/** Tests of `src/replica/tombstones/collected_space.ts`. @module */
import { assertEquals } from "@std/assert";
import { layoutNameOf } from "../../../src/replica/tombstones/collected_space.ts";
import { LOST, table } from "../../harness/member_stage.ts";
import { configOf, type StageOptions } from "../../harness/replica_stage.ts";
import { at, FloorStage } from "../feed/floor_stage.ts";

const PEERS = ["r2", "r3", "r4"];

function allBut(peer: string): string[] {
  return PEERS.filter((id) => id !== peer);
}

/** Each key has two copies on four members. The holders have any keys, and the sharers have keys of r1. */
const PLACEMENTS = [
  { partitioner: "all", holders: ["r2"], sharers: ["r2"] },
  { partitioner: "byte-ordered", holders: ["r2", "r3", "r4"], sharers: ["r2", "r4"] },
];

for (const { partitioner, holders, sharers } of PLACEMENTS) {
  const file = table("r1 r2 r3 r4", { partitioner, replication: 2 });

  Deno.test(`H14: a new directory needs the floors of exactly the peers with any keys: ${partitioner}`, () => {
    const isNeeded = (peer: string): boolean => {
      const others = allBut(peer);
      return new FloorStage(file).told(others.join(" "), LOST).report(others[0]) === undefined;
    };
    assertEquals(PEERS.filter(isNeeded), holders);
  });

  Deno.test(`H14: a gap closes after passes with exactly the peers that share keys: ${partitioner}`, () => {
    const isNeeded = (peer: string): boolean => {
      const r1 = FloorStage.founded(file).withTombstone().compared(60, allBut(peer));
      r1.told("r2 r3 r4", { feed: { after: at(70), until: at(100) } }).settle();
      return r1.floors.own < 60;
    };
    assertEquals(PEERS.filter(isNeeded), sharers);
  });
}

Deno.test("H14: other members, another placement and each step of a move give another layout", () => {
  const main = { replication: 2 };
  const cases: Record<string, StageOptions> = {
    "two copies on four members": { main },
    "three members": { main, memberCount: 3 },
    "three copies": { main: { replication: 3 } },
    "no anti-entropy": { main: { ...main, anti_entropy: false } },
    "a move that copies": { main, moving: { from: {}, step: "copy" } },
    "a move that hands over": { main, moving: { from: {}, step: "hand over" } },
  };
  const seen = new Map<string, string>();
  for (const [name, options] of Object.entries(cases)) {
    const layout = layoutNameOf(configOf(options));
    assertEquals(seen.get(layout), undefined, `"${name}" has the layout of another case`);
    seen.set(layout, name);
  }
});
