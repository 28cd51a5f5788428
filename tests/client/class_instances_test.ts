/** The library takes instances of classes where it takes plain objects. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../src/sim/sim_cluster.ts";

/** Like an instance with getters and `toJSON`, it has no fields of its own. */
function instance<const T extends object>(fields: T): T {
  return Object.create({ ...fields, toJSON: () => fields });
}

Deno.test("Conditions, operations and expectations may be instances with getters and toJSON", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { ledger: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  await kv.batch([instance({ op: "put", key: "a", value: "1" })]);
  await kv.transaction({
    if: [instance({ key: "a", value: "1" })],
    then: [
      instance({ op: "put", key: "a", value: "2" }),
      instance({ op: "put", key: "b", value: "2", ttl: "1s" }),
    ],
  });
  assert(await kv.cas("a", instance({ value: "2" }), "3"));
  assertEquals([await kv.get("a"), await kv.get("b")], ["3", "2"]);
  await cluster.advance(2000);
  assertEquals(await kv.get("b"), undefined);
});
