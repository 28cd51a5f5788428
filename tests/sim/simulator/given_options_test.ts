/** The methods of the clusters for tests use each of their options, or fail. @module */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { planFault } from "../../../src/testing/real_fault.ts";

Deno.test("A simulated cluster refuses an option that it would not use", async () => {
  await using cluster = await SimCluster.start({ replicas: 1 });
  const get = { op: "get", keyspace: "main", key: 7 } as const;
  const calls: [() => Promise<unknown>, string][] = [
    [() => cluster.ask(get, { level: "ONE" } as object), '"level"'],
    [() => cluster.request(get, { keyspace: "other" } as object), '"keyspace"'],
    [() => cluster.watch({ after: "0", filter: "a" } as object).next(), '"filter"'],
    [() => cluster.get(7, { keyspace: undefined }), "keyspace is undefined"],
    [() => cluster.assertConverged(Promise.resolve({}) as object), "Promise"],
  ];
  for (const [call, name] of calls) await assertRejects(call, TypeError, name);
  assertEquals(await cluster.get(7, { other: undefined } as object), undefined);
});

Deno.test("A fault is refused if its kind would not use one of its fields", async () => {
  await using cluster = await SimCluster.start({ replicas: 2 });
  const replicas = ["r1"];
  for (const field of [{ atMs: 500 }, { onAck: true }, { peers: ["r2"] }, { delayMs: 5 }]) {
    const name = `"${Object.keys(field)}"`;
    assertThrows(() => cluster.fault({ kind: "pause", replicas, ...field }), TypeError, name);
    assertThrows(() => planFault({ kind: "pause", replicas, ...field }, ["r1", "r2"]), TypeError, name);
  }
  assertThrows(() => cluster.fault({ kind: "clock", replicas, skewMs: 5, forMs: 9 }), TypeError, '"forMs"');
  cluster.fault({ kind: "pause", replicas, forMs: undefined, peers: undefined, delayMs: 0 });
});
