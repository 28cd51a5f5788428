/** A batch rejects if any of its operations fails. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type Operation, QuartetError } from "../../../src/client/library/exports.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const KEYSPACE = { ledger: { keys: "text", mode: "strong" }, bytes: { keys: "byte" } };
const PUT = { op: "put", key: "a", value: "1" } as const;

Deno.test("A batch with a failed operation rejects, and is definite only if it has written nothing", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const cases: [Operation, boolean][] = [
    [{ op: "get", key: "a" }, true],
    [PUT, false],
    [{ op: "delete", key: "a" }, false],
    [{ op: "increment", key: "a", by: 1 }, false],
  ];
  const invalid = [{ op: "put", key: "b", value: {} }, { op: "increment", key: "b", by: null }, null];
  for (const [valid, isDefinite] of cases) {
    for (const operation of invalid) {
      const error = await assertRejects(() => kv.batch([valid, operation as Operation]), QuartetError);
      assertEquals([error.code, error.definite], ["malformed_request", isDefinite], valid.op);
      assertEquals(error.results?.map(({ error }) => error?.code), [undefined, "malformed_request"]);
      assertStringIncludes(error.message, "1 of 2 operations");
    }
  }
  assertEquals(await kv.batch([]), []);
});

Deno.test("A batch is not definite if the outcome of any write is unknown", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  await kv.put("a", "0");
  cluster.fault({ kind: "pause", replicas: ["r1"] });
  const refused = { op: "PUT", key: "b" } as never;
  const error = await assertRejects(() => kv.batch([refused, PUT], { timeout_ms: 300 }), QuartetError);
  assertEquals(error.results?.map(({ error }) => error?.definite), [true, false]);
  assert(!error.definite);
});

Deno.test("A batch keeps the order of the operations on a byte key, however they spell it", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect({ keyspace: "bytes" });
  const [, read] = await kv.batch([{ ...PUT, key: "007" }, { op: "get", key: 7 }]);
  assertEquals(read!.value, "1");
});
