/** Tests of strong keyspaces that are larger than the memory of the store, on a simulated cluster. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETTINGS = { store_memory_bytes: 65_536, value_bytes_max: 8192, segment_bytes: 65_536 };
const KEYS = 400;

Deno.test("A state larger than the store's memory is served, survives a restart, and is copied to a wiped replica", async () => {
  let partCount = 0;
  await using cluster = await SimCluster.start({
    seed: 3,
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text" } },
    settings: SETTINGS,
    onTrace: (_atMs, line) => void (partCount += line.includes('"kind":"snapshot",') ? 1 : 0),
  });
  const expected = new Map<string, string>();
  const write = async (from: number, to: number, tag: string): Promise<void> => {
    const keys = Array.from({ length: to - from }, (_, at) => `key ${from + at}`);
    for (const key of keys) expected.set(key, `${tag} ${key} `.padEnd(1000, "x"));
    await Promise.all(keys.map((key) => cluster.put(key, expected.get(key)!, { level: "LINEARIZABLE" })));
  };
  const check = async (): Promise<void> => {
    // Followers apply the last entries a little later.
    await cluster.advance(1000);
    for (const id of ["r1", "r2", "r3"]) {
      const keys = [...expected.keys()].filter((_, at) => at % 7 === 0);
      const got = await Promise.all(keys.map((key) => cluster.get(key, { level: "ONE", through: id })));
      const wrong = keys.filter((key, at) => got[at] !== expected.get(key));
      assertEquals(wrong, [], id);
    }
  };
  for (let from = 0; from < KEYS; from += 50) await write(from, from + 50, "old");
  await check();
  cluster.fault({ kind: "kill", replicas: ["r1", "r2", "r3"] });
  await cluster.advance(1000);
  cluster.heal();
  await cluster.advance(5000);
  await check();
  cluster.fault({ kind: "wipe", replicas: ["r3"] });
  await cluster.advance(500);
  cluster.heal();
  // These writes change the state while the snapshot is sent.
  for (let from = 0; from < 200; from += 20) await write(from, from + 20, "new");
  await cluster.advance(20_000);
  assert(partCount > 10, `a snapshot in ${partCount} parts`);
  await check();
  await cluster.assertConverged();
});
