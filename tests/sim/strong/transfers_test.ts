/** Tests of transactions under faults, in simulated clusters. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { runTransfers } from "../../harness/transfers.ts";
import { sized } from "../../harness/sized.ts";

for (let seed = 1; seed <= sized(1, 3); seed++) {
  Deno.test(`Transfers under faults keep the sum of all accounts, and happen once: seed ${seed}`, async () => {
    const { complaints, transferCount, auditCount } = await runTransfers(seed);
    assertEquals(complaints, []);
    assert(transferCount > 100 && auditCount > 20, `${transferCount} transfers, ${auditCount} audits`);
  });
}

Deno.test("The largest transactions and their results fit into the smallest segment of the log", async () => {
  const segmentBytes = 64 * 1024;
  const valueBytesMax = segmentBytes - 16 * 1024;
  await using cluster = await SimCluster.start({
    seed: 1,
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text" } },
    settings: { value_bytes_max: valueBytesMax, segment_bytes: segmentBytes },
  });
  const random = new Random(1);
  let refusedCount = 0;
  for (let i = 0; i < 100; i++) {
    // A control character takes six bytes in JSON.
    const [character, size] = random.pick([["x", 1], ["\u0001", 6]] as const);
    const getCount = random.below(3);
    const chars = Math.floor((valueBytesMax - random.below(6000)) / size / (getCount + 1));
    const put = { op: "put", key: `k${i % 10}`, value: character.repeat(chars) } as const;
    const gets = Array.from({ length: getCount }, () => ({ op: "get", key: put.key } as const));
    const small = Array.from(
      { length: random.below(20) },
      (_, at) => ({ op: "put", key: `s${at}`, value: "" }) as const,
    );
    const through = `r${1 + i % 3}`;
    const result = await cluster.request(
      { op: "txn", if: [], then: [put, ...gets, ...small], else: [] },
      { through },
    );
    if (result.ok) continue;
    assertEquals(result.failure.code, "too_large");
    refusedCount++;
  }
  assert(refusedCount > 20 && refusedCount < 80, `${refusedCount} were refused`);
  // The results of requests in flight are stored together.
  const large = { op: "put", key: "large", value: "x".repeat(valueBytesMax - 1000) } as const;
  const count = [{ op: "get", key: "large" }, { op: "increment", key: "n", by: 1 }] as const;
  await cluster.request({ op: "txn", if: [], then: [large], else: [] });
  const counted = await Promise.all(
    Array.from(
      { length: 12 },
      (_, i) => cluster.request({ op: "txn", if: [], then: count, else: [] }, { through: `r${1 + i % 3}` }),
    ),
  );
  assert(counted.every(({ ok }) => ok));
  cluster.fault({ kind: "power", replicas: ["r1", "r2", "r3"], forMs: 500 });
  await cluster.advance(3000);
  await cluster.assertConverged();
});
