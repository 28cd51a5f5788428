/** Watches in simulated clusters, under faults. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { WatchOptions } from "../../../src/client/watch.ts";
import type { Command } from "../../../src/messages/command.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { Watcher } from "../../harness/watcher.ts";
import { sized } from "../../harness/sized.ts";
import { attemptFault } from "../../harness/random_fault.ts";

const STRONG = { keyspace: { main: { mode: "strong", keys: "text", replication: 3 } } };
const RING = { keyspace: { main: { keys: "text", partitioner: "consistent-hash", replication: 3 } } };

function watcherOf(
  cluster: SimCluster,
  options: WatchOptions & { readonly through?: string },
): Watcher {
  return new Watcher((signal) => cluster.watch({ ...options, signal }));
}

async function begun(cluster: SimCluster, watchers: readonly Watcher[]): Promise<void> {
  await cluster.until(() => watchers.every(({ next }) => next !== ""), { what: "the watches have begun" });
}

Deno.test("A watch reports each change of a strong keyspace once, through any replica", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 4, ...STRONG });
  const watchers = ["r1", "r2", "r3", "r4"].map((through) => watcherOf(cluster, { prefix: "a", through }));
  await begun(cluster, watchers);
  await cluster.put("a1", "x");
  await cluster.put("b", "other");
  await cluster.put("a2", "y");
  await cluster.put("a1", "z");
  await cluster.delete("a1");
  await cluster.advance(1000);
  for (const { changes } of watchers) {
    assertEquals(changes.map(({ key, value }) => [key, value]), [
      ["a1", "x"],
      ["a2", "y"],
      ["a1", "z"],
      ["a1", undefined],
    ]);
  }
  await Promise.all(watchers.map((watcher) => watcher.end()));
});

Deno.test("A watch reports no put that had ended before it began, whichever replica is asked", async () => {
  for (const replicas of [3, 6]) {
    const main = { ...STRONG.keyspace.main, replication: Math.min(replicas, 5) };
    await using cluster = await SimCluster.start({ seed: 1, replicas, keyspace: { main } });
    for (let number = 1; number <= replicas; number++) {
      const through = `r${number}`;
      await cluster.put("k", "before", { through });
      const watcher = watcherOf(cluster, { through });
      await begun(cluster, [watcher]);
      await cluster.put("k", "after", { through });
      await cluster.advance(1000);
      assertEquals(watcher.changes.map(({ value }) => value), ["after"], `${through} of ${replicas}`);
      await watcher.end();
    }
  }
});

Deno.test("A watch that begins while the leader is silent misses no change", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 3, ...STRONG });
  const reply = await cluster.request({ op: "put", key: "k", value: "before" });
  assert(reply.ok && reply.value.kind === "written");
  const leader = reply.value.receipt.coordinator;
  const through = leader === "r1" ? "r2" : "r1";
  await cluster.advance(1000);
  cluster.fault({ kind: "pause", replicas: [leader] });
  const asked = cluster.request({ op: "watch" }, { through });
  await cluster.advance(5000);
  const first = await asked;
  assert(first.ok && first.value.kind === "changes");
  await cluster.put("k", "after", { through });
  const watcher = watcherOf(cluster, { through, after: first.value.changes.next });
  await cluster.advance(1000);
  assertEquals(watcher.changes.map(({ value }) => value), ["after"]);
  await watcher.end();
});

Deno.test("A watch from the cursor 0 begins with the current values, even if all changes are kept", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 4, ...STRONG });
  for (const value of ["x", "y"]) await cluster.put("a", value);
  const watchers = ["r1", "r4"].map((through) => watcherOf(cluster, { after: "0", through }));
  await begun(cluster, watchers);
  for (const { changes, resetCount } of watchers) {
    assertEquals([resetCount, changes.map(({ key, value }) => [key, value])], [1, [["a", "y"]]]);
  }
  await Promise.all(watchers.map((watcher) => watcher.end()));
});

Deno.test("A restarted replica gets old changes of a strong keyspace from another one", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 4, ...STRONG });
  const first = watcherOf(cluster, {});
  await begun(cluster, [first]);
  const after = first.next;
  for (let i = 0; i < 20; i++) await cluster.put("k", `v${i}`);
  await cluster.advance(2000);
  for (const through of ["r2", "r3"]) {
    cluster.fault({ kind: "kill", replicas: [through] });
    await cluster.advance(1000);
    cluster.heal();
    await cluster.advance(3000);
    const watcher = watcherOf(cluster, { through, after });
    await cluster.until(() => watcher.changes.length === 20, { what: "all changes came" });
    assertEquals(watcher.resetCount, 0);
    assertEquals(watcher.changes, first.changes);
    await watcher.end();
  }
  cluster.fault({ kind: "kill", replicas: ["r1"] });
  await cluster.advance(1000);
  cluster.heal();
  await cluster.advance(3000);
  const late = watcherOf(cluster, { through: "r1", after });
  await cluster.until(() => late.next !== "", { what: "the late watch has begun" });
  assertEquals([late.resetCount, [...late.known]], [1, [["k", "v19"]]], "now no replica has the changes");
  await Promise.all([first.end(), late.end()]);
});

Deno.test("A transaction is reported in one piece, and a value that expires as a delete", async () => {
  const keyspaces = { ledger: { mode: "strong", keys: "text" }, items: { keys: "text" } };
  await using cluster = await SimCluster.start({ seed: 1, replicas: 3, keyspace: keyspaces });
  const batches: string[][] = [];
  const end = new AbortController();
  const read = async (): Promise<void> => {
    for await (const { changes } of cluster.watch({ keyspace: "ledger", signal: end.signal })) {
      batches.push(changes.map(({ key, value = "deleted" }) => `${key} ${value}`));
    }
  };
  const reading = read();
  const items = watcherOf(cluster, { keyspace: "items" });
  await cluster.until(() => batches.length === 1 && items.next !== "");
  const put = { op: "put", key: "a", value: "1", ttl_ms: 3000 } as const;
  const increment = { op: "increment", key: "n", by: 2 } as const;
  assert(
    (await cluster.request({ op: "txn", keyspace: "ledger", if: [], then: [put, increment], else: [] })).ok,
  );
  assert((await cluster.request({ ...put, keyspace: "items" })).ok);
  await cluster.until(() => batches.flat().includes("a deleted") && items.changes.length === 2, {
    withinMs: 60_000,
    what: "the values have expired",
  });
  assertEquals(batches.filter((batch) => batch.length > 0), [["a 1", "n 2"], ["a deleted"]]);
  assertEquals(items.changes.map(({ value }) => value), ["1", undefined]);
  end.abort();
  await Promise.all([reading, items.end()]);
});

Deno.test("A watcher is told when its replica loses the leader, and when it finds one", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 3, ...STRONG });
  const watcher = watcherOf(cluster, { through: "r3" });
  await begun(cluster, [watcher]);
  cluster.partition(["r3"]);
  await cluster.until(() => watcher.isStale, { withinMs: 5000, what: "the watcher is told" });
  cluster.heal();
  await cluster.until(() => !watcher.isStale, { withinMs: 5000, what: "the leader is back" });
  await watcher.end();
});

Deno.test("A watch of a ring reports the keys that its replica does not have", async () => {
  await using cluster = await SimCluster.start({ seed: 1, replicas: 5, ...RING });
  for (let i = 0; i < 20; i++) await cluster.put(`old${i}`, "before");
  const watchers = [
    watcherOf(cluster, { through: "r1" }),
    watcherOf(cluster, { through: "r2", after: "0" }),
  ];
  await begun(cluster, watchers);
  for (let i = 0; i < 20; i++) await cluster.put(`k${i}`, `v${i}`);
  await cluster.advance(1000);
  assertEquals(watchers[0]!.known.size, 20);
  assertEquals(watchers[1]!.known.size, 40);
  assertEquals(watchers[0]!.changes.length, 20, "each key has one replica that reports it");
  await Promise.all(watchers.map((watcher) => watcher.end()));
});

Deno.test("The state of each byte key can be read for a watch, through any replica", async () => {
  for (const replication of [1, 2]) {
    const main = { keys: "byte", partitioner: "byte-ordered", replication };
    await using cluster = await SimCluster.start({ seed: 1, replicas: 3, keyspace: { main } });
    for (const through of ["r1", "r2", "r3"]) {
      const begun = await cluster.request({ op: "watch" }, { through });
      assert(begun.ok && begun.value.kind === "changes");
      const { next: watch } = begun.value.changes;
      for (const after of [undefined, 99, 199]) {
        const page = await cluster.request({ op: "scan", after, limit: 1, level: "ONE", watch }, { through });
        assert(page.ok, `${replication} copies, ${through}, after ${after}: ${JSON.stringify(page)}`);
      }
    }
  }
});

/** Kills, pauses and cuts off one replica after another while clients write, then heals everything. */
async function disturb(
  cluster: SimCluster,
  random: Random,
  { rounds }: { readonly rounds: number },
): Promise<void> {
  const replicas = ["r1", "r2", "r3", "r4"];
  let isOver = false;
  let count = 0;
  const write = async (client: number): Promise<void> => {
    while (!isOver) {
      const key = `k${random.below(8)}`;
      const options = { through: random.pick(replicas) };
      const wrote = random.below(5) === 0
        ? cluster.delete(key, options)
        : cluster.put(key, `${client}-${++count}`, options);
      // A failure is an outcome too.
      await wrote.catch(() => {});
      await cluster.advance(random.below(100));
    }
  };
  const writers = [1, 2, 3].map(write);
  for (let round = 0; round < rounds; round++) {
    const victim = random.pick(replicas);
    const kind = random.pick(["kill", "partition", "pause"] as const);
    attemptFault(cluster, { kind, replicas: [victim] });
    await cluster.advance(200 + random.below(3000));
    cluster.heal();
    await cluster.advance(random.below(2000));
  }
  isOver = true;
  await Promise.all(writers);
  await cluster.advance(5000);
}

for (const seed of sized([1], [1, 2])) {
  Deno.test(`Under faults, watches of a strong keyspace have no gap and no repetition (seed ${seed})`, async () => {
    const random = new Random(seed);
    const committed: Command[] = [];
    const meter = {
      onSent: () => {},
      onCommitted: (_: string, command: Command) => void committed.push(command),
    };
    await using cluster = await SimCluster.start({ seed, replicas: 4, ...STRONG, meter });
    const watchers = ["r1", "r2", "r3", "r4"].map((through) => watcherOf(cluster, { through }));
    await begun(cluster, watchers);
    await disturb(cluster, random, { rounds: 8 });
    const expected = appliedOf(committed);
    assert(expected.length > 100, `only ${expected.length} changes`);
    for (const { changes, resetCount } of watchers) {
      assertEquals(resetCount, 0);
      assertEquals<unknown>(changes.map(({ key, value, version }) => [key, value, version?.stamp]), expected);
    }
    await Promise.all(watchers.map((watcher) => watcher.end()));
  });
}

for (const seed of sized([1], [1, 2])) {
  Deno.test(`Under faults, watches of a ring end with the stored values (seed ${seed})`, async () => {
    const random = new Random(seed);
    await using cluster = await SimCluster.start({ seed, replicas: 4, ...RING });
    const watchers = ["r1", "r2", "r3", "r4"].map((through) => watcherOf(cluster, { through, after: "0" }));
    await begun(cluster, watchers);
    await disturb(cluster, random, { rounds: 8 });
    await cluster.assertConverged({ withinMs: 60_000 });
    await cluster.advance(20_000);
    const stored = new Map<string, string>();
    for (const replica of ["r1", "r2", "r3", "r4"]) {
      for (const [key, held] of cluster.held(replica)) {
        if (typeof held.value === "string") stored.set(key, held.value);
      }
    }
    assert(stored.size > 0);
    for (const { known } of watchers) assertEquals(new Map([...known].sort()), new Map([...stored].sort()));
    await Promise.all(watchers.map((watcher) => watcher.end()));
  });
}

/** The changes that the log makes, without writes that it repeats and deletes of missing keys. */
function appliedOf(commands: readonly Command[]): [key: unknown, value: string | undefined, stamp: number][] {
  const seen = new Set<string>();
  const held = new Set<unknown>();
  return commands.flatMap((command): ReturnType<typeof appliedOf> => {
    if (command.op !== "write") return [];
    const { key, value, stamp, once } = command;
    const name = once === undefined ? `${stamp}` : `${once.client} ${once.sequence}`;
    if (seen.has(name)) return [];
    seen.add(name);
    if (value === undefined && !held.delete(key)) return [];
    if (value !== undefined) held.add(key);
    return [[key, value, stamp]];
  });
}
