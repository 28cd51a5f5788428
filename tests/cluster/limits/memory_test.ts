/** Stores more data in real replicas than fits into their memory. @module */
import { assert, assertEquals } from "@std/assert";
import { attempt } from "../../../src/base/attempt.ts";
import { print } from "../../../scripts/print.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { requiredInCi, unless } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { MemoryGroups, whyNoMemoryGroup } from "../../harness/memory_groups.ts";
import { clusterTest, LocalCluster, withLogs } from "../../harness/processes.ts";
import { sized } from "../../harness/sized.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const MIB = 2 ** 20;

/** The amount of data that clients try to store. `QUARTET_FULL=1 QUARTET_STORE_MIB=2048` makes the long run. */
const STORE_MIB = Number(Deno.env.get("QUARTET_STORE_MIB") ?? 290);

/** The memory limit of each replica. */
const LIMIT_MIB = Number(Deno.env.get("QUARTET_LIMIT_MIB") ?? 256);

/**
 * The sizes of the values in bytes. Each size is used four times as often as the next one. `QUARTET_SIZES=10`
 * uses only tiny values.
 */
const SIZES = (Deno.env.get("QUARTET_SIZES") ?? "10,1000,100000,1000000").split(",").map(Number);

// `/tmp` may be a tmpfs, whose files count as the memory of the replica that wrote them.
if (Deno.build.os === "linux") Deno.env.set("TMPDIR", "/var/tmp");

const REPLICAS = sized(1, 4);
const CLIENTS = sized(8, 64);

/** The estimated memory for each key, which counts as stored data. */
const KEY_BYTES = 1000;

/** The value of a key, which depends only on its name, such as `1000-7-12`. */
function valueOf(key: string): string {
  return `${key} `.padEnd(Number(key.split("-")[0]), key);
}

function sizeOf(number: number): number {
  let index = 0;
  while (index < SIZES.length - 1 && number % 4 ** (index + 1) === 0) index++;
  return SIZES[index]!;
}

/** The peak memory of a replica since its start. */
function peakMib(cluster: LocalCluster, id: string): number {
  if (!cluster.isRunning(id)) return 0;
  const status = attempt(() => Deno.readTextFileSync(`/proc/${cluster.pid(id)}/status`)) ?? "";
  // A process that has just been killed has no such line.
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1024);
}

Deno.test({
  ...requiredInCi(
    await whyNoMemoryGroup(),
    "Replicas store more data than fits into their memory, and lose none of it",
  ),
  fn: async () => {
    await using groups = await MemoryGroups.make(REPLICAS, LIMIT_MIB * MIB);
    await using cluster = await LocalCluster.start({
      replicas: REPLICAS,
      keyspaces: { main: { keys: "text" } },
      settings: PATIENT,
      launcher: groups.launcher,
    });
    const { ids } = cluster;
    using client = new ClusterClient(cluster, 20_000);
    const taken: string[] = [];
    const counts: Record<string, number> = {};
    const count = (what: string): void => void (counts[what] = (counts[what] ?? 0) + 1);
    const look = async (key: string, id: string): Promise<void> => {
      const got = await client.ask(id, { op: "get", key });
      count(got.ok ? "get" : `get: ${got.failure.code}`);
      if (!got.ok) return assertEquals(got.failure.code, "overloaded", `${key}: ${JSON.stringify(got)}`);
      assertEquals(got.value.kind === "value" && got.value.value, valueOf(key));
    };
    const store = async (number: number): Promise<void> => {
      let leftBytes = STORE_MIB * MIB / CLIENTS;
      for (let i = 1; leftBytes > 0; i++) {
        const key = `${sizeOf(i + number)}-${number}-${i}`;
        const value = valueOf(key);
        leftBytes -= value.length + KEY_BYTES;
        const put = await client.ask(ids[i % ids.length]!, { op: "put", key, value });
        count(put.ok ? "put" : `put: ${put.failure.code}`);
        if (put.ok) taken.push(key);
        assertEquals(cluster.deaths, []);
        if (i % 16 === 0) await look(taken[i * 7919 % taken.length]!, ids[(i >> 4) % ids.length]!);
      }
    };
    const show = (what: string): void =>
      print(
        `${what} ${JSON.stringify(counts)}; peaks in MiB: ${ids.map((id) => peakMib(cluster, id)).join(" ")}`,
      );
    const showing = setInterval(() => show("so far"), 10_000);
    try {
      await Promise.all(Array.from({ length: CLIENTS }, (_, number) => store(number)));
      const bytes = taken.reduce((sum, key) => sum + valueOf(key).length, 0);
      show(`${taken.length} keys with ${Math.round(bytes / MIB)} MiB were stored;`);
      assert(bytes > LIMIT_MIB * MIB, "the values fit into memory");
      assert(
        taken.length > 0 && (counts["put"] ?? 0) > 10 * (counts["put: memory_full"] ?? 0),
        "most puts were refused",
      );

      await Promise.all(ids.map((id) => cluster.kill9(id)));
      // The replicas start one after another. Why: each start reads all data of the replica, and has a time
      // limit.
      for (const id of ids) await cluster.start(id);
      await cluster.waitUp();
      show("restarted;");
      let next = 0;
      await Promise.all(Array.from({ length: CLIENTS }, async () => {
        while (next < taken.length) await look(taken[next++]!, ids[next % ids.length]!);
      }));
      show("all values were read;");

      assertEquals(cluster.deaths, []);
    } finally {
      clearInterval(showing);
    }
  },
});

Deno.test({
  ...requiredInCi(await whyNoMemoryGroup(), "A strong keyspace of many small keys fits into little memory"),
  fn: async () => {
    const keys = sized(200_000, 2_000_000);
    const keyAt = (at: number): string => `item/${at * 7919 % keys}`;
    await using groups = await MemoryGroups.make(1, LIMIT_MIB * MIB);
    await using cluster = await LocalCluster.start({
      replicas: 1,
      keyspaces: { main: { keys: "text", mode: "strong", replication: 1 } },
      settings: PATIENT,
      launcher: groups.launcher,
    });
    await withLogs(cluster, async () => {
      await using kv = await connect({ config: cluster.config, timeout_ms: 60_000 });
      const restart = async (): Promise<void> => {
        print(`peak: ${peakMib(cluster, "r1")} MiB`);
        await cluster.kill9("r1");
        await cluster.start("r1");
      };
      for (let first = 0; first < keys; first += 10_000) {
        await Promise.all(
          Array.from({ length: 10_000 }, (_, at) => kv.put(keyAt(first + at), "v".repeat(20))),
        );
      }
      // Overwrites fill the log but not the memtable, so a restart may have to replay many of them.
      for (let count = 0; count < sized(50, 500); count++) await kv.put("hot", `${count}`.padEnd(1_000_000));
      await restart();
      assertEquals(await kv.count("item/"), keys);
      assertEquals(await kv.get(keyAt(12_345)), "v".repeat(20));
      assertEquals(await kv.deletePrefix("item/"), keys);
      await restart();
      assertEquals(await Array.fromAsync(kv.keys()), ["hot"]);
      assertEquals(cluster.deaths, []);
    });
  },
});

clusterTest(
  unless(
    Deno.build.os === "linux" ? undefined : "needs /proc",
    "One put of 1 MB costs little memory, however many clients watch it",
  ),
  { replicas: 1, keyspaces: { main: { keys: "text" } }, settings: PATIENT, http: true },
  async (cluster) => {
    const value = "x".repeat(1_000_000);
    using clients = new DisposableStack();
    const writer = clients.use(new ClusterClient(cluster, 20_000));
    const watch = { op: "watch", keyspace: "main", key: "config" } as const;
    const begun = await writer.expect("r1", watch);
    assert(begun.kind === "changes");
    const pollers = Array.from({ length: 150 }, () => clients.use(new ClusterClient(cluster, 20_000)));
    for (const poller of pollers) await poller.expect("r1", watch);
    const { host, httpPort } = cluster.places[0]!;
    const url = `http://${host}:${httpPort}/v1/keyspaces/main/watch?key=config`;
    const streams = await Promise.all(Array.from({ length: 150 }, () => fetch(url)));
    const beforeMib = peakMib(cluster, "r1");
    const polls = pollers.map((poller) => poller.expect("r1", { ...watch, after: begun.changes.next }));
    await writer.expect("r1", { op: "put", keyspace: "main", key: "config", value });
    for (const reply of await Promise.all(polls)) {
      assert(reply.kind === "changes" && reply.changes.changes[0]?.value === value);
    }
    for (const { body } of streams) {
      let bytes = 0;
      for await (const piece of body!) {
        bytes += piece.length;
        if (bytes > value.length) break;
      }
      assert(bytes > value.length, "a stream has ended early");
    }
    const grownMib = peakMib(cluster, "r1") - beforeMib;
    assert(grownMib < 120, `the replica has grown by ${grownMib} MiB`);
  },
);
