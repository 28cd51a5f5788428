/** Tests of `src/client/library/connect.ts` with real replicas. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { connect } from "../../../src/client/library/connect.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const secret = "a secret of the lab";

clusterTest(
  "one address and the secret are enough to find all replicas, and a key can expire",
  { replicas: 3, inProcess: true, settings: PATIENT, top: { secret } },
  async (cluster) => {
    const [{ host, port }] = cluster.places as [typeof cluster.places[number]];
    const addresses = `${host}:${port}`;
    const error = await assertRejects(
      () => connect({ addresses }),
      QuartetError,
      "pass it to connect as `secret`",
    );
    assertEquals([error.code, error.definite], ["unauthorized", true]);
    for (const text of [`${secret}\n`, `\ufeff ${secret}\r\n`, `"${secret}"\n`]) {
      await (await connect({ addresses, secret: text })).close();
    }
    await using kv = await connect({ addresses, secret, level: "TWO" });
    assertEquals((await kv.put(7, "hello")).coordinator, "r1");
    await kv.put(8, "long", { ttl_ms: 60_000 });
    assertEquals(typeof (await kv.entry(8))?.version.expires_ms, "number");
    await kv.put(8, "short", { ttl_ms: 50 });
    await eventually(async () => await kv.get(8) === undefined, { withinMs: 10_000, what: "key 8 expires" });
    await cluster.stop("r1");
    assertEquals(await kv.get(7), "hello");
  },
);
