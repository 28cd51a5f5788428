/** Batches and range deletes in a strong keyspace, while real replicas are killed or their disks are full. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { print } from "../../../scripts/print.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless, whyNoMount } from "../../harness/abilities.ts";
import { clusterTest, LocalCluster, runQuartet, withLogs } from "../../harness/processes.ts";
import { sized } from "../../harness/sized.ts";
import { SmallDisks } from "../../harness/small_disks.ts";

const MIB = 2 ** 20;
const KILLS = sized(10, 100);
const KEYS_PER_LOAD = 2000;

/** The memtables are small, so that kills meet flushes and compactions. */
const OPTIONS = {
  replicas: 3,
  keyspaces: { main: { keys: "text", mode: "strong", replication: 3 } },
  settings: { store_memory_bytes: 4 * MIB },
};

type Outcome = "done" | "unknown" | "refused";

/** The puts of the keys under one prefix, and the range delete that may have followed them. */
interface Load {
  readonly prefix: string;
  /** By key. */
  readonly puts: ReadonlyMap<string, Outcome>;
  deletion?: Outcome;
}

function valueOf(key: string): string {
  return key.padEnd(100, ".");
}

async function outcomeOf(write: Promise<unknown>): Promise<Outcome> {
  try {
    await write;
    return "done";
  } catch (error) {
    if (!(error instanceof QuartetError)) throw error;
    return error.definite ? "refused" : "unknown";
  }
}

/** Starts all puts at once, so that the library joins them into batches. */
async function load(kv: KvClient, prefix: string): Promise<Load> {
  const keys = Array.from({ length: KEYS_PER_LOAD }, (_, at) => `${prefix}${at}`);
  const puts = keys.map(async (key) => [key, await outcomeOf(kv.put(key, valueOf(key)))] as const);
  return { prefix, puts: new Map(await Promise.all(puts)) };
}

function keysWith({ puts }: Load, outcome: Outcome): Set<string> {
  return new Set(puts.keys().filter((key) => puts.get(key) === outcome));
}

function writtenIn(loads: readonly Load[]): number {
  return loads.reduce((sum, each) => sum + keysWith(each, "done").size, 0);
}

/** Checks that the keyspace has what the outcomes allow, and that each range was deleted whole or not at all. */
async function expectStored(kv: KvClient, loads: readonly Load[]): Promise<void> {
  for (const each of loads) {
    const { prefix, deletion } = each;
    const found = new Set<string>();
    for await (const { key, value } of kv.scan(prefix)) {
      assertEquals(value, valueOf(String(key)));
      found.add(String(key));
    }
    assertEquals(await kv.count(prefix), found.size, `the count of ${prefix}`);
    if (deletion === "done") assertEquals(found.size, 0, `keys of ${prefix} have returned`);
    const mayBeDeleted = deletion === "done" || deletion === "unknown";
    if (mayBeDeleted && found.size === 0) continue;
    assertEquals([...keysWith(each, "done").difference(found)], [], "acknowledged keys are missing");
    assertEquals([...keysWith(each, "refused").intersection(found)], [], "refused keys exist");
  }
}

/** Checks that the replicas agree, and that their directories pass `verify`. Stops the replicas. */
async function expectSound(cluster: LocalCluster): Promise<void> {
  await cluster.expectExit("wait converged --timeout 60s");
  await cluster.expectExit("status");
  assertEquals(cluster.deaths, []);
  for (const id of cluster.ids) {
    await cluster.stop(id);
    const verified = await runQuartet(["replica", "verify", "--data", cluster.dataDirectory(id)]);
    assertEquals(verified.code, 0, verified.stdout + verified.stderr);
  }
}

clusterTest(
  "Kills during loads and range deletes lose no key, and bring none back",
  OPTIONS,
  async (cluster) => {
    await using kv = await connect({ config: cluster.config });
    const loads: Load[] = [];
    let isOver = false;
    // Each writer keeps every fourth of its loads, and deletes the others two loads later.
    const writers = ["a", "b"].map(async (writer) => {
      const own: Load[] = [];
      for (let round = 0; !isOver; round++) {
        own.push(await load(kv, `${writer}/${round}/`));
        loads.push(own[round]!);
        const old = own[round - 2];
        if (old && round % 4 !== 0) old.deletion = await outcomeOf(kv.deletePrefix(old.prefix));
      }
    });
    try {
      let kills = 0;
      for (let turn = 0; kills < KILLS; turn++) {
        const goal = loads.length + 3;
        await eventually(() => loads.length >= goal, { withinMs: 120_000, what: "the loads go on" });
        const victims = turn % 4 === 3 ? cluster.ids : [cluster.ids[turn % 4]!];
        await Promise.all(victims.map((id) => cluster.kill9(id)));
        kills += victims.length;
        await cluster.startAll();
      }
    } finally {
      isOver = true;
      await Promise.all(writers);
    }
    await expectStored(kv, loads);
    const written = writtenIn(loads);
    const deleted = loads.filter(({ deletion }) => deletion === "done").length;
    assert(written > loads.length * KEYS_PER_LOAD / 2 && deleted > 0, "most writes must succeed");
    print(
      `${written} of ${loads.length * KEYS_PER_LOAD} puts and ${deleted} range deletes were acknowledged`,
    );
    await expectSound(cluster);
  },
);

Deno.test({
  ...unless(await whyNoMount(), "Full disks refuse loads, and a range delete makes room for new ones"),
  fn: async () => {
    await using disks = await SmallDisks.mount(3, 24 * MIB);
    await using cluster = await LocalCluster.create({
      ...OPTIONS,
      settings: { ...OPTIONS.settings, segment_bytes: 256 * 1024, value_bytes_max: 64 * 1024 },
    });
    await disks.carry(cluster);
    await cluster.startAll();
    await withLogs(cluster, async () => {
      await using kv = await connect({ config: cluster.config });
      const kept = await load(kv, "kept/");
      const old: Load[] = [];
      do {
        assert(old.length < 500, "the disks do not fill");
        old.push(await load(kv, `old/${old.length}/`));
      } while (keysWith(old.at(-1)!, "done").size > 0);
      assertMatch(await cluster.log("r1"), /puts are refused/);
      await expectStored(kv, [kept, ...old]);

      await kv.deletePrefix("old/");
      for (const each of old) each.deletion = "done";
      const added: Load[] = [];
      await eventually(async () => {
        added.push(await load(kv, `new/${added.length}/`));
        return writtenIn(added) > writtenIn(old) / 2;
      }, { withinMs: 120_000, what: "new keys take half of the space of the deleted ones" });
      await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
      await cluster.startAll();
      await expectStored(kv, [kept, ...old, ...added]);
      await expectSound(cluster);
    });
  },
});
