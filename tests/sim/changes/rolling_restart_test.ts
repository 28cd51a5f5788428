/** The order in which replicas restart for a new setting, while the first of them has lost its directory. @module */
import { assert, assertEquals } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const MAIN = { keys: "text", partitioner: "consistent-hash", replication: 3 };
/** So large that the keys fill several pages, and a wiped replica needs anti-entropy to fetch them. */
const VALUE = "v".repeat(100_000);

/**
 * Changes a setting that needs a restart, together with the keyspaces, while r1 is recovering from a wipe.
 * Returns the restarts of the others within 8 s, and whether r1 counted towards levels when r2 restarted.
 */
async function restartsAfterWipe(keyspace: ClusterTable): Promise<{ order: string[]; hasWaited: boolean }> {
  const order: string[] = [];
  let isRecovering = false;
  let hasWaited = false;
  const onTrace = (_atMs: number, line: string): void => {
    if (line.startsWith("r1>") && line.includes('"recovering"')) {
      isRecovering = line.includes('"recovering":true');
    }
    const id = line.match(/^(r[2-4]) restarts/)?.[1];
    if (id === "r2") hasWaited = !isRecovering;
    if (id !== undefined) order.push(id);
  };
  await using cluster = await SimCluster.start({ replicas: 4, keyspace: { main: MAIN }, onTrace });
  for (let key = 0; key < 20; key++) await cluster.put(`k${key}`, VALUE, { level: "ALL" });
  cluster.fault({ kind: "wipe", replicas: ["r1"], forMs: 100 });
  // Cut r1 off from r4, so that it cannot fetch all its keys before the change.
  cluster.partition(["r1"], ["r4"]);
  await cluster.advance(2000);
  const shown = await cluster.request({ op: "config" });
  assert(shown.ok && shown.value.kind === "config");
  const { number, content } = shown.value.config;
  const settings = { ...content.settings as ClusterTable, bloom_bits_per_key: 12 };
  const change = { op: "configure", number, content: { ...content, keyspace, settings } } as const;
  assert((await cluster.request(change, { through: "r2" })).ok);
  await cluster.advance(300);
  cluster.heal();
  await cluster.advance(8000);
  return { order, hasWaited };
}

const CHANGES = {
  "moves keys": { main: { ...MAIN, replication: 4 } },
  "adds a keyspace": { main: MAIN, carts: MAIN },
};

for (const [name, keyspace] of Object.entries(CHANGES)) {
  Deno.test(`If a change also ${name}, replicas restart in turn although a wiped member needs them`, async () => {
    assertEquals((await restartsAfterWipe(keyspace)).order, ["r2", "r3", "r4"]);
  });
}

Deno.test("Replicas restart only after a wiped member has fetched its keys, if it can fetch them", async () => {
  assertEquals(await restartsAfterWipe({ main: MAIN }), { order: ["r2", "r3", "r4"], hasWaited: true });
});
