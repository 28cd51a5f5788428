/** Conditions on numbers, through the library. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import type { Condition } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETUP = { replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } };

Deno.test("24 writers keep a quota exactly, with one request for each job", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const writers = await Promise.all(Array.from({ length: 24 }, () => cluster.connect()));
  let added = 0;
  await Promise.all(writers.map(async (kv, writer) => {
    for (let job = 0; job < 5; job++) {
      const { succeeded } = await kv.transaction({
        if: [{ key: "used", less: 100 }],
        then: [
          { op: "increment", key: "used", by: 1 },
          { op: "put", key: `job/${writer}/${job}`, value: "" },
        ],
      });
      if (succeeded) added++;
    }
  }));
  const kv = writers[0]!;
  assertEquals([added, await kv.get("used"), await kv.count("job/")], [100, "100", 100]);
});

Deno.test("A comparison needs one safe integer, and a counter", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  await kv.put("text", "many");
  const codeOf = async (condition: object): Promise<string> =>
    (await assertRejects(() => kv.transaction({ if: [condition as Condition] }), QuartetError)).code;
  for (const less of ["5", 1.5, 2 ** 53, NaN, null, undefined]) {
    assertEquals(await codeOf({ key: "n", less }), "malformed_request", String(less));
  }
  assertEquals(await codeOf({ key: "n", less: 5, greater: 1 }), "malformed_request");
  assertEquals(await codeOf({ key: "text", greater: 1 }), "conflict");
});
