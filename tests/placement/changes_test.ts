/** Tests of `src/placement/changes.ts`: the steps from one agreed configuration to the next. @module */
import { assert, assertEquals } from "@std/assert";
import { type ClusterTable, configOf, membersOf, votersOf } from "../../src/config/agreed.ts";
import { afterChange, afterForce, type Change } from "../../src/placement/changes.ts";
import type { Agreed } from "../../src/protocol/agreed.ts";
import { layoutNameOf } from "../../src/replica/tombstones/collected_space.ts";
import { handingOver, settled } from "../harness/changing_cluster.ts";

/** A cluster file with these replicas, and one keyspace of each mode. */
function table(ids: string, { copies = 2, ledger = 3, settings = {} } = {}): ClusterTable {
  return {
    cluster: "moves",
    replica: ids.split(" ").map((id) => ({ id, address: `127.0.0.1:74${id.slice(1).padStart(2, "0")}` })),
    keyspace: {
      main: { keys: "text", partitioner: "consistent-hash", replication: copies },
      ledger: { keys: "text", mode: "strong", replication: ledger },
    },
    default_keyspace: "main",
    settings,
  };
}

function changed(agreed: Agreed, change: Change): Agreed {
  const next = afterChange(agreed, change);
  assert(next.ok, JSON.stringify(next));
  return next.value;
}

const THREE = { content: table("r1 r2 r3") };

Deno.test("H14: in each step of a move, reports from other steps are no proof for tombstone collection", () => {
  const copying = changed(THREE, { content: table("r1 r2 r3", { copies: 3 }) });
  const names = [THREE, copying, handingOver(copying), settled(copying)].map((agreed) => {
    const config = configOf(agreed);
    assert(config.ok);
    return layoutNameOf(config.value);
  });
  assertEquals(new Set(names).size, names.length);
});

Deno.test("A keyspace that is created with a move begins on the former members, and moves like the others", () => {
  const grown = table("r1 r2 r3 r4");
  const keyspace = { ...grown.keyspace as ClusterTable, carts: { keys: "text", replication: 3 } };
  const { step, former } = changed(THREE, { content: { ...grown, keyspace } });
  assertEquals([step, former!.replica], ["copy", THREE.content.replica]);
  assertEquals(former!.keyspace, keyspace);
});

Deno.test("A replica that never returns stays forgotten after later changes, and is not copied from", () => {
  const replaced = changed(THREE, { content: table("r1 r2 r4"), gone: ["r3"] });
  assertEquals([replaced.step, replaced.gone], ["copy", ["r3"]]);
  assertEquals(membersOf(replaced), ["r1", "r2", "r4"]);
  const later = changed(replaced, { content: table("r1 r2 r4", { settings: { hints_per_second: 7 } }) });
  assertEquals([later.step, later.gone], ["copy", ["r3"]]);
  const last = changed(handingOver(later), { content: later.content, gone: ["r2"] });
  assertEquals(last.gone, ["r3"], "r2 is in the new content, so it is not gone");
  const config = configOf(last);
  assertEquals(config.ok && config.value.members.map(({ id }) => id), ["r1", "r2", "r4"]);
});

Deno.test("Changes that are forced by clocks that are behind get numbers that no other branch has", () => {
  const value = { content: table("r1 r2 r3") };
  const [after, wallMs] = [1_750_000_020_000, 1_750_000_000_000];
  const forced = ["r1", "r2", "r3"].map((by) => afterForce(after, value, { by, wallMs }).number);
  // Each branch goes on with the steps of a move.
  const numbers = [after, ...forced].flatMap((number) => [0, 1, 2, 3, 4].map((step) => number + step));
  assertEquals(new Set(numbers).size, numbers.length);
});

Deno.test("H28: a new replica has no vote until it runs, even if no keys move, so that it or a lost one can be removed", () => {
  const strong = (ids: string): ClusterTable => {
    const { keyspace: { ledger }, ...rest } = table(ids) as { keyspace: Record<string, ClusterTable> };
    return { ...rest, keyspace: { ledger: { ...ledger, replication: 1 } }, default_keyspace: "ledger" };
  };
  for (const [before, after] of [["r1", "r1 r2"], ["r1", "r2"], ["r1 r2 r3", "r1 r2 r3 r4"]] as const) {
    const voters = votersOf(changed({ content: strong(before) }, { content: strong(after) }));
    assertEquals(voters, before.split(" "), after);
  }
});

Deno.test("H28: a move waits for a replica that was gone, and is added again with a new directory", () => {
  const removed = changed(THREE, { content: table("r1 r2 r4"), gone: ["r3"] });
  const added = changed(removed, { content: table("r1 r3 r4") });
  assertEquals([added.step, added.gone, membersOf(added)], ["copy", undefined, ["r1", "r2", "r3", "r4"]]);
});

Deno.test("The copies of a cancelled move are deleted, and another move can begin before that", () => {
  const copying = changed(THREE, { content: table("r1 r2 r3", { copies: 3 }) });
  const cancelled = changed(copying, { content: THREE.content });
  assertEquals(cancelled, { content: THREE.content, former: THREE.content, step: "hand over" });
  assertEquals(settled(cancelled), { content: THREE.content, moved: ["main", "ledger"] });
  const again = changed(cancelled, { content: table("r1 r2 r3 r4") });
  assertEquals([again.step, again.former], ["copy", THREE.content]);
  const refused = afterChange(handingOver(again), { content: THREE.content });
  assert(!refused.ok && refused.failure.startsWith("the last move has not ended"));
});

Deno.test("Former replicas keep the keys of a keyspace that is dropped and created again", () => {
  const { keyspace: { main, ledger }, ...rest } = THREE.content as { keyspace: Record<string, ClusterTable> };
  const moved: Agreed = { ...THREE, moved: ["main", "ledger"] };
  const dropped = changed(moved, { content: { ...rest, keyspace: { main } } });
  const created = changed(dropped, { content: { ...rest, keyspace: { main, ledger } } });
  assertEquals([dropped.moved, created.moved], [["main"], ["main"]]);
});
