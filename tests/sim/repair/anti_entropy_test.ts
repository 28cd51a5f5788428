/** Tests of anti-entropy in simulated clusters, without read repair and hints. @module */
import { assert, assertEquals } from "@std/assert";
import { drawFor } from "../../../scripts/planted/bugs.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { simulate } from "../../../src/sim/simulation.ts";
import { sized } from "../../harness/sized.ts";

/** Copies are repaired only by anti-entropy. */
const ALONE = { read_repair: "off", hinted_handoff: false };

for (const network of [{}, { loss_per_mille: 20, near_ms: 40, far_ms: 120, straggler_per_mille: 20 }]) {
  const quality = Object.keys(network).length === 0 ? "good" : "bad";
  Deno.test(`On a ${quality} network copies are equal within 10 s of a heal, with anti-entropy alone`, async () => {
    for (let seed = 0; seed < sized(1, 4); seed++) {
      await using cluster = await SimCluster.start({
        seed,
        keyspace: { main: { ...ALONE, keys: "text" } },
        network,
      });
      cluster.partition(["r1", "r2"], ["r3", "r4"]);
      await cluster.advance(2000);
      for (const through of ["r1", "r3"]) {
        const keys = Array.from({ length: 120 }, (_, key) => `key ${seed} ${key}`);
        // On a bad network the outcome of some puts is unknown. A value on any disk must reach all.
        await Promise.all(
          keys.map((key) => cluster.put(key, `from ${through}`, { level: "ONE", through }).catch(() => {})),
        );
      }
      cluster.heal();
      await cluster.assertConverged({ withinMs: 10_000 });
      assert(cluster.held("r2").size > 100);
    }
  });
}

Deno.test("Copies are equal before the last reads, with anti-entropy alone", async () => {
  for (let seed = 0; seed < sized(2, 6); seed++) {
    const { findings } = await simulate(seed, drawFor("skip_merkle_bucket"));
    assertEquals(findings, [], `seed ${seed}`);
  }
});
