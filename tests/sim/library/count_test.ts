/** Tests of the requests that the library's `count` sends. @module */
import { assertEquals, assertLess, assertRejects } from "@std/assert";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

Deno.test("The library counts a strong keyspace with one request, also as its first call, and folders by pages", async () => {
  const forwarded: string[] = [];
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text" }, loose: { keys: "text" } },
    meter: {
      onSent: (message) => void (message.type === "forward" && forwarded.push(message.request.op)),
      onCommitted: () => {},
    },
  });
  const writer = await cluster.connect();
  for (const key of ["a/1", "a/2", "b/1"]) {
    for (const keyspace of ["main", "loose"]) await writer.keyspace(keyspace).put(key, "v");
  }
  await cluster.advance(500);
  forwarded.length = 0;
  // Clients begin with different replicas, so some of them ask a follower.
  for (let count = 0; count < 6; count++) {
    const kv = await cluster.connect({ keyspace: "main", lazy: true });
    assertEquals(await kv.count("a/"), 2);
  }
  assertEquals(new Set(forwarded), new Set(["count"]));
  const reader = await cluster.connect({ keyspace: "main" });
  assertEquals(await reader.count({ separator: "/" }), 2);
  assertEquals(await reader.keyspace("loose").count({ after: "a/1" }), 2);
});

Deno.test("The timeout_ms of a count limits all its requests together, and without it a count goes on", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text" } },
    network: { sites: ["a", "b", "c"], distance_ms: 70, far_ms: 2 },
  });
  const kv = await cluster.connect({ timeout_ms: 1500 });
  await kv.put("first", "");
  const dueMs = cluster.nowMs + 8000;
  for (let first = 0; first < 16_000; first += 2000) {
    const puts = Array.from(
      { length: 2000 },
      (_, at) => ({ op: "put", key: `a/${first + at}`, value: "" } as const),
    );
    await kv.batch(puts, { ttl_ms: Math.round(dueMs - cluster.nowMs) });
  }
  await cluster.advance(dueMs + 800 - cluster.nowMs);
  const beganMs = cluster.nowMs;
  const patient = kv.count("a/");
  const error = await assertRejects(() => kv.count("a/", { timeout_ms: 1000 }), QuartetError);
  assertEquals([error.code, /the count was not complete/.test(error.message)], ["timeout", true]);
  assertLess(cluster.nowMs - beganMs, 1100);
  assertEquals(await patient, 0);
  assertLess(1500, cluster.nowMs - beganMs);
});

Deno.test("A count of keys that keep expiring does not wait for the expiry of other keys", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text" } },
    network: { sites: ["a", "b", "c"], distance_ms: 70, far_ms: 2 },
    settings: { request_timeout_ms: 600 },
  });
  const kv = await cluster.connect();
  await kv.put("first", "");
  const dueMs = cluster.nowMs + 8000;
  const fill = (prefix: string, count: number, laterMs: (at: number) => number): Promise<unknown> => {
    const leftMs = Math.round(dueMs - cluster.nowMs);
    return kv.batch(Array.from({ length: count }, (_, at) => {
      return { op: "put", key: prefix + at, value: "", ttl_ms: leftMs + laterMs(at) } as const;
    }));
  };
  await fill("a/", 12_000, (at) => 5 * (at * 7919 % 12_000));
  await fill("b/", 16_000, () => 0);
  await cluster.advance(dueMs + 1000 - cluster.nowMs);
  assertLess(await kv.count("a/"), 12_000);
  assertLess(4000, await (await cluster.connect()).count("b/", { level: "ONE" }));
});
