/**
 * Measures the bytes that anti-entropy sends to make two replicas equal. `QUARTET_DIFFERING=100000` makes the long run.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { print } from "../../../scripts/print.ts";
import { unless } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { NamespaceCluster, whyNoNamespaces } from "../../harness/namespaces.ts";

const VALUE = "v".repeat(128);
/** Puts in flight while keys are written. */
const LANES = 64;
const DIFFERING = Number(Deno.env.get("QUARTET_DIFFERING") ?? 1000);

/** Writes `count` keys through one replica. */
async function putMany(
  client: ClusterClient,
  { through, count, level, prefix = "key" }: {
    readonly through: string;
    readonly count: number;
    readonly level: "ONE" | "ALL";
    readonly prefix?: string;
  },
): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) {
      await client.expect(through, { op: "put", key: `${prefix} ${next++}`, value: VALUE, level });
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
}

for (const differing of [1, DIFFERING]) {
  Deno.test({
    ...unless(
      await whyNoNamespaces(),
      `A replica that lacks ${differing} keys gets them with at most 128 KiB, 400 bytes for each key, and the values`,
    ),
    fn: async () => {
      await using cluster = await NamespaceCluster.start({
        replicas: 2,
        keyspace: { keys: "text", default_level: "ONE", hinted_handoff: false, read_repair: "off" },
      });
      using client = new ClusterClient({ places: cluster.places.slice(0, 1) });
      await putMany(client, { through: "r1", count: 100, level: "ALL", prefix: "both" });
      await cluster.cut();
      await eventually(async () => (await client.status("r1")).peers.every(({ alive }) => !alive), {
        withinMs: 10_000,
        what: "r1 sees no live peer",
      });
      await putMany(client, { through: "r1", count: differing, level: "ONE" });
      const before = await cluster.cableBytes();
      await cluster.heal();
      const beginMs = performance.now();
      // Asks only r1. Why: requests to r2 would also use the cable.
      await eventually(async () => {
        const agreedMs = (await client.status("r1")).peers[0]?.agreed_ms_ago ?? Infinity;
        return agreedMs < performance.now() - beginMs;
      }, { withinMs: 10_000 + differing, what: "r1 and r2 have equal copies" });
      const tookMs = performance.now() - beginMs;
      const bytes = await cluster.cableBytes() - before;
      const budget = 128 * 1024 + differing * (400 + VALUE.length);
      print(
        `${differing} keys that differ: ${bytes} bytes on the cable, including headers and heartbeats; allowed: ${budget}; ` +
          `equal after ${Math.round(tookMs)} ms`,
      );
      assert(bytes <= budget, `${bytes} bytes, allowed ${budget}`);
      const waited = await cluster.client("r1", ["wait", "converged", "--timeout", "60s"]);
      assertEquals(waited.code, 0, waited.stderr);
    },
  });
}
