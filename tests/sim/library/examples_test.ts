/**
 * Runs each `@example` in the doc comments of the library.
 *
 * An example is a block of TypeScript. Each of its comments `// => TEXT` claims one line of its output, in order.
 * The example of a method finds a client in `kv`, for an empty strong keyspace with text keys. The examples
 * share the eventual keyspace `carts`, so each uses a key of its own there.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { format } from "node:util";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { clusterTest } from "../../harness/processes.ts";
import { EXAMPLES, moduleOf } from "../../client/library/doc_examples.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const KEYSPACES = { ledger: { mode: "strong", keys: "text", replication: 3 } };
const CARTS = { keys: "text", siblings: true, replication: 3 };

async function assertPrintsItsClaims(code: string, kv?: KvClient): Promise<void> {
  const claimed = Array.from(code.matchAll(/\/\/ => (.*)/g), ([, line]) => line);
  assert(claimed.length > 0, "the example shows no result");
  const printed: string[] = [];
  const { default: run } = await import(`data:application/typescript,${encodeURIComponent(moduleOf(code))}`);
  await run(kv, { log: (...values: unknown[]) => printed.push(format(...values)) });
  assertEquals(printed, claimed);
}

Deno.test("The example of each method prints what its comments claim", async (test) => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: { ...KEYSPACES, carts: CARTS } });
  for (const { name, code } of EXAMPLES.filter(({ name }) => name !== "connect")) {
    await test.step(name, async () => {
      await using kv = await cluster.connect({ keyspace: "ledger" });
      await kv.deleteRange({ all: true });
      await assertPrintsItsClaims(code, kv);
    });
  }
});

// `connect` opens sockets, so its example needs real replicas. Their addresses replace the default ones.
clusterTest(
  "The example of connect prints what its comments claim",
  { replicas: 3, inProcess: true, keyspaces: KEYSPACES, settings: PATIENT },
  async ({ places }) => {
    const { code } = EXAMPLES.find(({ name }) => name === "connect")!;
    await assertPrintsItsClaims(code.replaceAll(/127\.0\.0\.1:741(\d)/g, (_, number) => {
      const { host, port } = places[number - 1]!;
      return `${host}:${port}`;
    }));
  },
);
