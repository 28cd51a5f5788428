/** Tests of `src/placement/changes.ts`: the steps from one agreed configuration to the next. @module */
import { assert, assertEquals } from "@std/assert";
import { type Agreed, type ClusterTable, configOf, votersOf } from "../../src/config/agreed.ts";
import { afterChange, afterStep, type Change, stepProblem } from "../../src/placement/changes.ts";
import type { Status } from "../../src/protocol/reply.ts";
import { layoutNameOf } from "../../src/replica/tombstones/collected_space.ts";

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

/** The problem of a step in which all replicas are up and equal, and know these members of the group. */
function problemOf(agreed: Agreed, members: string, recovering: readonly string[] = []): string | undefined {
  const config = configOf(agreed);
  assert(config.ok);
  const known = members.split(" ").filter((id) => id !== "");
  const statuses = config.value.members.map(({ id }) => {
    const voter = known.includes(id);
    const group = { keyspace: "ledger", role: "follower", voter, members: known.map((id) => ({ id })) };
    const status = { id, recovering: recovering.includes(id), peers: [], groups: [group] };
    return [id, status as unknown as Status] as const;
  });
  return stepProblem(agreed, config.value, new Map(statuses));
}

const THREE = { content: table("r1 r2 r3") };

Deno.test("H17: a move waits until no replica knows a former member of a group, even without a leader", () => {
  const fewer = changed({ content: table("r1 r2 r3 r4 r5", { ledger: 5 }) }, {
    content: table("r1 r2 r3 r4 r5"),
  });
  assertEquals(fewer.step, "hand over");
  assertEquals(problemOf(fewer, "r1 r2 r3 r4"), "r4 is still a member of the group of ledger");
  assertEquals(problemOf(fewer, "r1 r2 r3"), undefined);
});

Deno.test("H17: a move that replaces a whole group waits while the new replicas have no log", () => {
  const handingOver = afterStep(changed(THREE, { content: table("r4 r5 r6") }));
  assertEquals(problemOf(handingOver, ""), "r4 has no vote in the group of ledger yet");
  assertEquals(problemOf(handingOver, "r4 r5 r6"), undefined);
});

Deno.test("A step goes on if a replica has meanwhile changed to a configuration with another keyspace", () => {
  const copying = changed(THREE, { content: table("r1 r2 r3 r4") });
  const config = configOf(copying);
  assert(config.ok);
  const groups = [{ keyspace: "orders", role: "follower", members: [] }];
  const statuses = config.value.members.map(({ id }) =>
    [id, { id, peers: [], groups } as unknown as Status] as const
  );
  assertEquals(
    stepProblem(copying, config.value, new Map(statuses)),
    "r1 already uses a newer configuration",
  );
});

Deno.test("H26: a step ends once all replicas run with its configuration and have compared all copies", () => {
  const copying = changed(THREE, { content: table("r1 r2 r3 r4") });
  const config = configOf(copying);
  assert(config.ok);
  const ids = config.value.members.map(({ id }) => id);
  const problem = (missing: string, [asker, asked]: readonly string[] = []): string | undefined => {
    const statuses = ids.filter((id) => id !== missing).map((id) => {
      const peers = ids.filter((peer) => peer !== id).map((peer) => ({
        id: peer,
        hints: 0,
        ...(id === asker && peer === asked ? {} : { agreed_ms_ago: 1 }),
      }));
      return [id, { id, peers } as unknown as Status] as const;
    });
    return stepProblem(copying, config.value, new Map(statuses));
  };
  assertEquals(problem(""), undefined);
  for (const id of ids) {
    assertEquals(problem(id), `waits for ${id}, which is down or does not use this configuration yet`);
    for (const other of ids.filter((each) => each !== id)) {
      assertEquals(problem("", [id, other]), `the copies of ${id} and ${other} are not equal yet`);
    }
  }
});

Deno.test("H14: in each step of a move, reports from other steps are no proof for tombstone collection", () => {
  const copying = changed(THREE, { content: table("r1 r2 r3", { copies: 3 }) });
  const handingOver = afterStep(copying);
  const names = [THREE, copying, handingOver, afterStep(handingOver)].map((agreed) => {
    const config = configOf(agreed);
    assert(config.ok);
    return layoutNameOf(config.value);
  });
  assertEquals(new Set(names).size, names.length);
});

Deno.test("A replica that never returns stays forgotten after later changes, and is not copied from", () => {
  const replaced = changed(THREE, { content: table("r1 r2 r4"), gone: ["r3"] });
  assertEquals([replaced.step, replaced.gone], ["copy", ["r3"]]);
  assertEquals(problemOf(replaced, "r1 r2 r3", ["r4"]), undefined);
  const later = changed(replaced, { content: table("r1 r2 r4", { settings: { hints_per_second: 7 } }) });
  assertEquals([later.step, later.gone], ["copy", ["r3"]]);
  const handingOver = changed(afterStep(later), { content: later.content, gone: ["r2"] });
  assertEquals(handingOver.gone, ["r3", "r2"]);
  const config = configOf(handingOver);
  assertEquals(config.ok && config.value.members.map(({ id }) => id), ["r1", "r2", "r4"]);
  assertEquals(problemOf(handingOver, "r1 r2 r4", ["r4"]), "r4 copies its keys");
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
  assertEquals([added.step, problemOf(added, "r1 r2 r3", ["r3"])], ["copy", "r3 copies its keys"]);
});

Deno.test("The copies of a cancelled move are deleted, and another move can begin before that", () => {
  const copying = changed(THREE, { content: table("r1 r2 r3", { copies: 3 }) });
  const cancelled = changed(copying, { content: THREE.content });
  assertEquals(cancelled, { content: THREE.content, former: THREE.content, step: "hand over" });
  assertEquals(afterStep(cancelled), { content: THREE.content, moved: ["main", "ledger"] });
  const again = changed(cancelled, { content: table("r1 r2 r3 r4") });
  assertEquals([again.step, again.former], ["copy", THREE.content]);
  const refused = afterChange(afterStep(again), { content: THREE.content });
  assert(!refused.ok && refused.failure.startsWith("the last move has not ended"));
});

Deno.test("Former replicas keep the keys of a keyspace that is dropped and created again", () => {
  const { keyspace: { main, ledger }, ...rest } = THREE.content as { keyspace: Record<string, ClusterTable> };
  const moved: Agreed = { ...THREE, moved: ["main", "ledger"] };
  const dropped = changed(moved, { content: { ...rest, keyspace: { main } } });
  const created = changed(dropped, { content: { ...rest, keyspace: { main, ledger } } });
  assertEquals([dropped.moved, created.moved], [["main"], ["main"]]);
});
