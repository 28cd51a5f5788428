/** Reads and writes whole keyspaces of simulated clusters: `src/backup/read.ts` and `write.ts`. @module */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { Cluster } from "../../../src/backup/cluster.ts";
import type { BackupEntry } from "../../../src/backup/entry.ts";
import { compared, writePart, type Written } from "../../../src/backup/write.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SCAN_SNAPSHOT_IDLE_MS, SCAN_SNAPSHOTS_MAX } from "../../../src/protocol/limits.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { copyOf, jobCluster, keyspaceOf, runBackups, SMALL_PAGES } from "../../harness/backups.ts";
import { sized } from "../../harness/sized.ts";

const IDS = ["r1", "r2", "r3"];
const TABLES = {
  main: { keys: "text", hinted_handoff: false, anti_entropy: false },
  carts: { keys: "text", siblings: true },
  ledger: { keys: "text", mode: "strong" },
};
const [MAIN, CARTS, LEDGER] = Object.entries(TABLES).map(([name, table]) => keyspaceOf(name, table, IDS));

function start(seed = 1): Promise<SimCluster> {
  return SimCluster.start({ seed, replicas: IDS.length, keyspace: TABLES, settings: SMALL_PAGES });
}

/** A client that sends its calls to r1 first. */
async function clientOfR1(cluster: SimCluster, timeout_ms?: number): Promise<Cluster["client"]> {
  for (;;) {
    const client = await cluster.connect({ keyspace: "carts", timeout_ms });
    if ((await client.delete("none")).coordinator === "r1") return client;
  }
}

function entry(key: string, ...texts: string[]): BackupEntry {
  return { key, values: texts.map((value) => ({ value, expires_ms: undefined })) };
}

async function* batches(entries: readonly BackupEntry[]): AsyncGenerator<BackupEntry[]> {
  for (let at = 0; at < entries.length; at += 7) yield entries.slice(at, at + 7);
}

async function write(
  job: Cluster,
  part: Parameters<typeof writePart>[1],
  entries: readonly BackupEntry[],
): Promise<Written> {
  const counts = { written: 0, deleted: 0, expired: 0 };
  await writePart(job, part, { entries: batches(entries), counts });
  return counts;
}

Deno.test("H22: a backup under faults has every acknowledged write, and no torn transaction", async () => {
  let repeats = 0;
  for (const seed of sized([1, 2], [1, 2, 3, 4, 5, 6, 7, 8])) {
    const run = await runBackups(seed);
    assertEquals(run.complaints, [], `seed ${seed}`);
    repeats += run.repeats;
  }
  assert(repeats > 0, "no leader failed during a backup");
});

Deno.test("A backup fails while a replica is away, or else says what it may lack", async () => {
  await using cluster = await start();
  const job = await jobCluster(cluster, IDS, 2000);
  for (const { name } of [MAIN!, LEDGER!]) await job.client.keyspace(name).put("a", "1");
  await cluster.advance(1000);
  cluster.fault({ kind: "kill", replicas: ["r2"] });
  await assertRejects(() => copyOf(job, { keyspace: MAIN! }), QuartetError, "ALL needs 3");
  const main = await copyOf(job, { keyspace: MAIN!, acceptsDoubt: true });
  assertMatch(main.doubt!, /^was read at TWO, and may lack writes that only 1 of 3 copies have: .*r1 r3/);
  cluster.fault({ kind: "kill", replicas: ["r3"] });
  const ledger = await copyOf(job, { keyspace: LEDGER!, acceptsDoubt: true });
  assertMatch(ledger.doubt!, /^is the copy of one replica/);
  assertEquals([main.entries, ledger.entries], [[entry("a", "1")], [entry("a", "1")]]);
});

Deno.test("With doubt, a backup has the newest copies of the live replicas, although some keys have none", async () => {
  const [ids, table] = [[...IDS, "r4"], { ...TABLES.main, partitioner: "consistent-hash", replication: 2 }];
  await using cluster = await SimCluster.start({ replicas: ids.length, keyspace: { main: table } });
  const keys = Array.from({ length: 60 }, (_, at) => `k${100 + at}`);
  const job = { ...await jobCluster(cluster, ids, 1000), live: ["r1", "r2"] };
  await job.client.batch(keys.map((key) => ({ op: "put", key, value: "old" })), { level: "ALL" });
  const [changed, deleted] = keys.filter((key) => job.live.every((id) => cluster.held(id).has(key)));
  const left = keys.filter((key) => key !== deleted && job.live.some((id) => cluster.held(id).has(key)));
  cluster.partition(["r1"], ["r2"]);
  await cluster.put(changed!, "new", { level: "ONE", through: "r2" });
  await cluster.delete(deleted!, { level: "ONE", through: "r1" });
  cluster.fault({ kind: "kill", replicas: ["r3", "r4"] });
  const { entries, doubt } = await copyOf(job, {
    keyspace: keyspaceOf("main", table, ids),
    acceptsDoubt: true,
  });
  assertMatch(doubt!, /^has only what r1 r2 had on disk/);
  assertEquals(entries, left.map((key) => entry(key, key === changed ? "new" : "old")));
});

Deno.test("A replica keeps few snapshots, and only while they are read", async () => {
  await using cluster = await start();
  const ledger = await cluster.connect({ keyspace: "ledger" });
  await ledger.batch(["a", "b"].map((key) => ({ op: "put", key, value: "old" })));
  const scan = async (snapshot: string, after?: string, keyspace = "ledger"): Promise<unknown> => {
    const result = await cluster.request({ op: "scan", keyspace, snapshot, after, limit: 1 });
    return result.ok
      ? result.value.kind === "page" && result.value.page.entries[0]!.value
      : result.failure.code;
  };
  for (let count = 0; count < SCAN_SNAPSHOTS_MAX; count++) assertEquals(await scan(`s${count}`), "old");
  await ledger.put("b", "new");
  assertEquals(
    [await scan("one more"), await scan("s0", "a"), await scan("s0", "a")],
    ["overloaded", "old", "compacted"],
  );
  await cluster.advance(SCAN_SNAPSHOT_IDLE_MS + 500);
  assertEquals(
    [await scan("s1", "a"), await scan("s1", undefined, "main")],
    ["compacted", "malformed_request"],
  );
});

Deno.test("Pages of two snapshots, or of none, are never taken for one state", async () => {
  await using cluster = await start();
  const job = await jobCluster(cluster, IDS);
  await write(
    job,
    { keyspace: LEDGER!, replaces: false },
    [..."abcdefgh"].map((key) => entry(key, "x".repeat(2000))),
  );
  const withIndexes = (indexOf: (count: number) => number | undefined): Cluster => {
    let count = 0;
    const send: Cluster["send"] = async (request) => {
      const result = await job.send(request);
      if (result.ok && result.value.kind === "page") {
        Object.assign(result.value.page, { index: indexOf(count++) });
      }
      return result;
    };
    return { ...job, send };
  };
  const { attempts, index } = await copyOf(withIndexes((count) => count === 0 ? 5 : 6), {
    keyspace: LEDGER!,
  });
  assertEquals([attempts, index], [2, 6]);
});

for (const keyspace of [MAIN!, CARTS!, LEDGER!]) {
  Deno.test(`Writing ${keyspace.name} under faults, and then again, gives exactly the entries`, async () => {
    await using cluster = await start(3);
    const job = await jobCluster(cluster, IDS);
    const keys = Array.from({ length: 40 }, (_, at) => `k${100 + at}`);
    const wanted = keys.map((key, at) =>
      keyspace.siblings && at % 2 === 0 ? entry(key, "a", "b", "a") : entry(key, key)
    );
    await write(job, { keyspace, replaces: false }, [
      entry("j", "kept"),
      entry("k100", "old"),
      entry("k1005", "surplus"),
    ]);
    const part = { keyspace, prefix: "k", replaces: true };
    const counts = (await Array.fromAsync(compared(job, part, batches(wanted)))).at(-1);
    assertEquals(counts, { new: 39, changed: 1, equal: 0, surplus: 1, expired: 0 });
    for (
      const [id, kind, afterMs] of [["r1", "kill", 30], ["r2", "pause", 40], ["r3", "power", 60]] as const
    ) {
      const fault = cluster.advance(afterMs).then(() => cluster.fault({ kind, replicas: [id], forMs: 6000 }));
      assertEquals((await write(job, part, wanted)).written, keys.length);
      await fault;
      await cluster.advance(8000);
      assertEquals((await copyOf(job, { keyspace })).entries, [entry("j", "kept"), ...wanted], kind);
    }
  });
}

Deno.test("A put that a paused coordinator carries out late doubles no sibling", async () => {
  await using cluster = await start();
  const job = await jobCluster(cluster, IDS);
  for (let afterMs = 0; afterMs < 24; afterMs += 3) {
    const [key, client] = [`k${afterMs}`, await clientOfR1(cluster, 400)];
    const fault = cluster.advance(afterMs).then(() =>
      cluster.fault({ kind: "pause", replicas: ["r1"], forMs: 700 })
    );
    await write({ ...job, client }, { keyspace: CARTS!, replaces: false }, [entry(key, "a", "b")]);
    await fault;
    await cluster.advance(2000);
    assertEquals((await copyOf(job, { keyspace: CARTS!, prefix: key })).entries, [entry(key, "a", "b")]);
  }
});

Deno.test("A written value wins over one from a clock that is ahead, and keeps its expiry time", async () => {
  await using cluster = await start();
  const job = { ...await jobCluster(cluster, IDS), client: await clientOfR1(cluster) };
  const [past, future] = [job.wallMs() - 1, job.wallMs() + 3_600_000];
  // The coordinator r1 does not hear of the later version before it writes.
  cluster.partition(["r1"], ["r3"]);
  cluster.fault({ kind: "clock", replicas: ["r3"], skewMs: 8000 });
  await cluster.put("b", "ahead", { keyspace: "main", level: "TWO", through: "r3" });
  const counts = await write(job, { keyspace: MAIN!, replaces: false }, [
    { key: "a", values: [{ value: "gone", expires_ms: past }] },
    { key: "b", values: [{ value: "restored", expires_ms: future }] },
  ]);
  cluster.heal();
  const [found, ...others] = (await copyOf(job, { keyspace: MAIN! })).entries;
  assertEquals(
    [counts, found!.values[0]!.value, others],
    [{ written: 1, deleted: 0, expired: 1 }, "restored", []],
  );
  assert(Math.abs(found!.values[0]!.expires_ms! - future) < 10_000);
});

Deno.test("A large value may take longer to store than request_timeout_ms", async () => {
  const settings = { value_bytes_max: 4 * 2 ** 20, request_timeout_ms: 100 };
  await using cluster = await SimCluster.start({ replicas: IDS.length, keyspace: TABLES, settings });
  const job = await jobCluster(cluster, IDS, 10_000);
  const through = IDS.find((id) => id !== cluster.leader);
  await cluster.request({ op: "put", keyspace: "ledger", key: "a", value: "small" }, { through });
  const before = await copyOf(job, { keyspace: LEDGER! });
  cluster.fault({ kind: "slow_disk", replicas: IDS, firstMs: 700, lastMs: 700 });
  const value = "x".repeat(settings.value_bytes_max);
  assert((await cluster.request({ op: "put", keyspace: "ledger", key: "a", value }, { through })).ok);
  await cluster.advance(3000);
  assertEquals((await copyOf(job, { keyspace: LEDGER! })).index, before.index! + 1);
});

Deno.test("A write that replaces a keyspace ends while another client appends keys", async () => {
  await using cluster = await start();
  const job = await jobCluster(cluster, IDS);
  const kv = job.client.keyspace("main", { level: "ALL" });
  let count = 0;
  const append = (): Promise<unknown> => kv.put(`log/${String(count++).padStart(4, "0")}`, "x");
  for (let left = 3; left > 0; left--) await append();
  const outrun: Cluster = {
    ...job,
    async send(request): ReturnType<Cluster["send"]> {
      assert(count < 1000, "the write chases the other client");
      await Promise.all([append(), append()]);
      return await job.send(request.op === "scan" ? { ...request, limit: 1 } : request);
    },
  };
  await write(outrun, { keyspace: MAIN!, replaces: true }, [entry("a", "1")]);
  assertEquals(await Array.fromAsync(kv.keys({ before: "log/0003" })), ["a"]);
});
