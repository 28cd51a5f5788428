/** Tests of the requests that the library's `count` sends. @module */
import { assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

Deno.test("The library counts a strong keyspace with one request, also as its first call, and folders by pages", async () => {
  const forwarded: string[] = [];
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text" }, loose: { keys: "text" } },
    meter: {
      onSent: (message) => void (message.type === "forward" && forwarded.push(message.request.op)),
      onCommitted: () => {},
    },
  });
  const writer = await cluster.connect();
  for (const key of ["a/1", "a/2", "b/1"]) {
    for (const keyspace of ["main", "loose"]) await writer.keyspace(keyspace).put(key, "v");
  }
  await cluster.advance(500);
  forwarded.length = 0;
  // Clients begin with different replicas, so some of them ask a follower.
  for (let count = 0; count < 6; count++) {
    const kv = await cluster.connect({ keyspace: "main", lazy: true });
    assertEquals(await kv.count("a/"), 2);
  }
  assertEquals(new Set(forwarded), new Set(["count"]));
  const reader = await cluster.connect({ keyspace: "main" });
  assertEquals(await reader.count({ separator: "/" }), 2);
  assertEquals(await reader.keyspace("loose").count({ after: "a/1" }), 2);
});
