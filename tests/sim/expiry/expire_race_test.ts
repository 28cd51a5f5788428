/** Puts and deletes that race `expire` in eventual keyspaces, in simulated time. @module */
import { assert, assertEquals } from "@std/assert";
import type { Result } from "../../../src/base/failure.ts";
import { Random } from "../../../src/base/random.ts";
import { changeExpiry } from "../../../src/client/expire.ts";
import { type Failure, isDefinite } from "../../../src/protocol/failure.ts";
import type { Level } from "../../../src/protocol/level.ts";
import type { Receipt, Reply } from "../../../src/protocol/reply.ts";
import type { KeyRequest } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { compareVersions } from "../../../src/versions/version.ts";
import { sized } from "../../harness/sized.ts";

/** `QUARTET_EXPIRE_SEEDS=500` makes the long run. */
const SEED_COUNT = Number(Deno.env.get("QUARTET_EXPIRE_SEEDS") ?? sized(5, 500));
const CHANGE = { keyspace: "main", mode: "eventual", key: "k", ttlMs: 3_600_000, level: "QUORUM" } as const;

type Answer = Result<Reply, Failure>;

function start(main: Record<string, unknown> = {}, { seed = 1, replicas = 3 } = {}): Promise<SimCluster> {
  // Small log files make the start cheap.
  const settings = { segment_bytes: 65_536, value_bytes_max: 1024 };
  return SimCluster.start({
    seed,
    replicas,
    settings,
    keyspace: { main: { keys: "text", replication: 3, ...main } },
  });
}

/** Runs `expire` through r1, and `between` after its first get. `edit` changes each request. */
async function expireAround(
  cluster: SimCluster,
  between: (put: KeyRequest) => Promise<unknown>,
  edit = (request: KeyRequest): KeyRequest => request,
): Promise<string> {
  let count = 0;
  const result = await changeExpiry(async (request) => {
    if (++count === 2) await between(request);
    return await cluster.request(edit(request), { through: "r1" });
  }, CHANGE);
  return result.ok ? "ok" : result.failure.code;
}

for (const siblings of [false, true]) {
  Deno.test(`expire keeps a put or delete that follows its get; siblings: ${siblings}`, async () => {
    await using cluster = await start({ siblings });
    await cluster.put("k", "old", { level: "ALL" });
    const write = (what: { op: "delete" } | { op: "put"; value: string }): Promise<string> =>
      expireAround(cluster, ({ context }) => cluster.request({ ...what, key: "k", level: "ALL", context }));
    assertEquals([await write({ op: "put", value: "new" }), await cluster.get("k")], ["ok", "new"]);
    assertEquals([await write({ op: "delete" }), await cluster.get("k")], ["not_found", undefined]);
  });
}

Deno.test("H14: expire keeps a delete whose tombstone is removed before its put arrives", async () => {
  await using cluster = await start();
  await cluster.put("k", "old", { level: "ALL" });
  const outcome = await expireAround(cluster, async () => {
    await cluster.delete("k", { level: "ALL" });
    await cluster.until(() => cluster.held("r1").size === 0, { withinMs: 120_000 });
  });
  assertEquals(outcome, "not_found");
});

Deno.test("expire does not bring back a value that expires after its get", async () => {
  await using cluster = await start();
  await cluster.request({ op: "put", key: "k", value: "old", ttl_ms: 200, level: "ALL" });
  assertEquals(await expireAround(cluster, () => cluster.advance(400)), "not_found");
});

Deno.test("Many calls of expire for one key all succeed", async () => {
  await using cluster = await start();
  await cluster.put("k", "old", { level: "ALL" });
  const calls = Array.from({ length: 50 }, () => expireAround(cluster, () => Promise.resolve()));
  assertEquals(new Set(await Promise.all(calls)), new Set(["ok"]));
});

Deno.test("Concurrent calls of expire for one strong key succeed, and undo no put", async () => {
  await using cluster = await start({ mode: "strong" });
  await using kv = await cluster.connect();
  // The long value cannot be its own condition within `value_bytes_max`.
  for (const [value, count] of [["x".repeat(1000), 3], ["old", 30]] as const) {
    await kv.put("k", value);
    await Promise.all(Array.from({ length: count }, () => kv.expire("k", "1h")));
  }
  const rivals = ["first", "second"];
  const result = await changeExpiry(async (request) => {
    if (request.op === "put" && rivals.length > 0) await kv.put("k", rivals.shift()!);
    return await cluster.request(request);
  }, { ...CHANGE, mode: "strong", level: undefined });
  assertEquals([result.ok, await kv.get("k")], [true, "second"]);
});

Deno.test("A replica that ignores `renews` sets the expiry time, and may undo a delete", async () => {
  await using cluster = await start();
  await cluster.put("k", "old", { level: "ALL" });
  const ignore = (request: KeyRequest): KeyRequest =>
    request.op === "put" ? { ...request, renews: undefined } : request;
  assertEquals(await expireAround(cluster, () => cluster.delete("k"), ignore), "ok");
  const found = await cluster.request({ op: "get", key: "k", level: "ALL" });
  assert(found.ok && found.value.kind === "value" && found.value.receipt.version?.expires_ms !== undefined);
});

/** A put, delete or expire. `value` and `sentMs` belong to its last request. */
interface Call {
  readonly op: "put" | "delete" | "expire";
  readonly value: string | undefined;
  readonly beginMs: number;
  readonly sentMs: number;
  readonly endMs: number;
  readonly result: Answer;
}

type Write = Call & Receipt;

async function call(
  cluster: SimCluster,
  { op, key, level, through }: { op: Call["op"]; key: string; level: Level; through: string },
): Promise<Call> {
  const beginMs = cluster.nowMs;
  let last!: Pick<Call, "value" | "sentMs">;
  const ask = (request: KeyRequest): Promise<Answer> => {
    last = { value: request.op === "put" ? request.value : undefined, sentMs: cluster.nowMs };
    return cluster.request(request, { through });
  };
  const result = op === "expire"
    ? await changeExpiry(ask, { ...CHANGE, key, level })
    : await ask(op === "put" ? { op, key, level, value: `${beginMs}` } : { op, key, level });
  return { op, beginMs, ...last, endMs: cluster.nowMs, result };
}

/** Why the manual forbids that `expire` undoes `write`; undefined if it may. */
function promiseFor(write: Write, expire: Write): string | undefined {
  if (write.coordinator === expire.coordinator) return "both have one coordinator";
  if (write.endMs < expire.sentMs && write.acked.includes(expire.coordinator)) {
    return "its coordinator had it";
  }
  const overlaps = write.required + expire.required > write.copies;
  return overlaps && write.endMs < expire.beginMs ? "its get had to see it" : undefined;
}

Deno.test("expire undoes no write that its get must see or that has reached its coordinator", async (t) => {
  const counts = { keys: 0, unjudged: 0, renewed: 0, gaveUp: 0, excused: 0 };
  for (let seed = 0; seed < SEED_COUNT; seed++) {
    const random = new Random(seed);
    const ids = ["r1", "r2", "r3", "r4"].slice(0, 3 + seed % 2);
    const main = seed % 3 === 2 ? { coordination: "spread" } : {};
    await using cluster = await start(main, { seed, replicas: ids.length });
    const keys = [..."abcdef"];
    await Promise.all(keys.map((key) => cluster.put(key, "first", { level: "ALL" })));
    if (seed % 5 === 4) cluster.partition([random.pick(ids)]);
    const races = Promise.all(keys.map((key) => {
      const level = random.pick(["ONE", "QUORUM", "QUORUM", "ALL"] as const);
      const stepMs = random.pick([0.05, 0.2, 1]);
      return Promise.all((["put", "delete", "expire", "expire", "expire"] as const).map(async (op) => {
        await cluster.advance(stepMs * random.below(50));
        return await call(cluster, { op, key, level, through: random.pick(ids) });
      }));
    }));
    await cluster.advance(100);
    cluster.heal();
    const ended = await races;
    await cluster.assertConverged();
    for (const [index, calls] of ended.entries()) {
      counts.keys++;
      counts.gaveUp += calls.filter(({ result }) => !result.ok && result.failure.code === "conflict").length;
      // A write with an unknown outcome may lie between any two others.
      if (calls.some(({ result }) => !result.ok && !isDefinite(result.failure))) {
        counts.unjudged++;
        continue;
      }
      const writes = calls.flatMap((each): Write[] =>
        each.result.ok && each.result.value.kind === "written"
          ? [{ ...each, ...each.result.value.receipt }]
          : []
      ).sort((a, b) => compareVersions(a.version!, b.version!));
      const where = `seed ${seed}, key ${keys[index]}`;
      for (const [i, write] of writes.entries()) {
        if (write.op !== "expire") continue;
        counts.renewed++;
        assert(write.version!.expires_ms !== undefined, `${where}: no expiry time`);
        const before = writes[i - 1];
        if (before === undefined || before.value === write.value) continue;
        const promise = promiseFor(before, write);
        assert(promise === undefined, `${where}: expire undid a ${before.op}, although ${promise}`);
        counts.excused++;
      }
      const { value } = writes.at(-1) ?? { value: "first" };
      assertEquals(await cluster.get(keys[index]!, { level: "ONE" }), value, where);
    }
  }
  await t.step(JSON.stringify(counts), () => {});
  assert(counts.renewed > counts.keys / 2 && counts.unjudged < counts.keys / 4, "H24: too little was judged");
});
