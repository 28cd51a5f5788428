/** Puts and deletes that race `expire`, in simulated time. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { changeExpiry } from "../../../src/client/expire.ts";
import { QuartetError } from "../../../src/client/library/exports.ts";
import type { KeyRequest } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const CHANGE = { keyspace: "main", key: "k", ttlMs: 3_600_000, level: undefined };
const STRONG = { mode: "strong" };
const EVENTUAL = { eventual: {}, "with siblings": { siblings: true } };

function start(main: Record<string, unknown>): Promise<SimCluster> {
  // Small log files make the start cheap.
  const settings = { segment_bytes: 65_536, value_bytes_max: 1024 };
  return SimCluster.start({
    seed: 1,
    replicas: 3,
    settings,
    keyspace: { main: { keys: "text", replication: 3, ...main } },
  });
}

for (const [kind, main] of Object.entries({ strong: STRONG, ...EVENTUAL })) {
  for (const value of [undefined, "new"]) {
    const write: KeyRequest = value === undefined
      ? { op: "delete", key: "k" }
      : { op: "put", key: "k", value };
    Deno.test(`expire does not undo a ${write.op} that is still on its way: ${kind}`, async () => {
      await using cluster = await start(main);
      await cluster.put("k", "old");
      const found = await cluster.request({ op: "get", key: "k", session: "" });
      const context = found.ok && found.value.kind === "value" ? found.value.receipt.context : undefined;
      cluster.fault({ kind: "slow_link", replicas: ["r1"], delayMs: 30 });
      const written = cluster.request({ ...write, context }, { through: "r1" });
      await cluster.advance(5);
      await changeExpiry((request) => cluster.request(request, { through: "r2" }), CHANGE);
      assert((await written).ok);
      await cluster.advance(1000);
      assertEquals(await cluster.get("k"), value);
    });
  }
}

for (const [kind, main] of Object.entries(EVENTUAL)) {
  Deno.test(`expire asks for a strong keyspace: ${kind}`, async () => {
    await using cluster = await start(main);
    await using kv = await cluster.connect();
    const { version } = await kv.put("k", "old");
    for (const key of ["k", "missing"]) {
      const error = await assertRejects(() => kv.expire(key, "1h"), QuartetError, 'mode = "strong"');
      assertEquals([error.code, error.definite], ["malformed_request", true]);
    }
    assertEquals((await kv.entry("k"))!.version.stamp, version!.stamp);
  });
}

Deno.test("expire does not blame a strong keyspace for an invalid key", async () => {
  await using cluster = await start({ ...STRONG, keys: "byte" });
  await using kv = await cluster.connect();
  await assertRejects(() => kv.expire("word", "1h"), QuartetError, "255");
});

Deno.test("expire does not bring back a value that expires after its get", async () => {
  await using cluster = await start(STRONG);
  await cluster.request({ op: "put", key: "k", value: "old", ttl_ms: 200 });
  const result = await changeExpiry(async (request) => {
    if (request.op === "put") await cluster.advance(1000);
    return await cluster.request(request);
  }, CHANGE);
  assertEquals(result.ok || result.failure.code, "not_found");
});

Deno.test("Concurrent calls of expire for one key succeed, and undo no put", async () => {
  await using cluster = await start(STRONG);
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
  }, CHANGE);
  assertEquals([result.ok, await kv.get("k")], [true, "second"]);
});
