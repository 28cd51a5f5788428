/** Correct programs on a healthy cluster get the verdict `ok`, and expiry excuses no stale read. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

type Program = (kv: KvClient, cluster: SimCluster) => Promise<unknown>;

const TTL = { ttl: "3s" };
const EXPIRED_MS = 4000;

const PROGRAMS: Record<string, Program> = {
  "cache": async (kv, cluster) => {
    for (let round = 0; round < 3; round++) {
      assertEquals(await kv.get("page"), undefined);
      await kv.put("page", "html", TTL);
      await Promise.all([kv.get("page"), kv.get("other")]);
      await cluster.advance(EXPIRED_MS);
      await Promise.all([kv.get("page"), kv.get("other"), kv.count()]);
    }
  },
  "listing after deletes": async (kv) => {
    for (const key of ["p/a", "p/b", "p/c"]) await kv.put(key, "1");
    await kv.delete("p/a");
    assertEquals(await kv.count("p/"), 2);
    await kv.put("p/a", "2");
    await kv.deletePrefix("p/");
    await Array.fromAsync(kv.scan());
  },
  "watch": async (kv, cluster) => {
    await kv.put("w/a", "1", TTL);
    for await (const _ of kv.watch("w/", { after: "0" })) break;
    await cluster.advance(EXPIRED_MS);
  },
};

const STRONG_PROGRAMS: Record<string, Program> = {
  "store of sessions": async (client, cluster) => {
    const kv = client.session();
    for (const key of ["s/a", "s/b", "s/c"]) await kv.put(key, "user", TTL);
    await kv.expire("s/a", "1h");
    await kv.delete("s/b");
    await cluster.advance(EXPIRED_MS);
    for (const key of ["s/a", "s/b", "s/c"]) await kv.get(key);
    assertEquals(await kv.count("s/"), 1);
  },
  "lock": async (kv, cluster) => {
    const [lock, next] = [await kv.lock("job", TTL), (await cluster.connect()).lock("job", TTL)];
    await cluster.advance(EXPIRED_MS);
    await lock.release();
    await (await next).release();
    await cluster.advance(EXPIRED_MS);
    await kv.count();
  },
  "registry": async (kv, cluster) => {
    const service = await cluster.connect();
    await service.register("up/a", "host", TTL);
    await cluster.advance(EXPIRED_MS);
    assertEquals(await kv.count("up/"), 1);
    service.close();
    await cluster.advance(EXPIRED_MS);
    assertEquals(await kv.count("up/"), 0);
  },
  "rate limiter": async (kv, cluster) => {
    for (let window = 0; window < 3; window++) {
      await Promise.all([1, 2, 3].map(() => kv.increment("hits", 1, TTL)));
      await cluster.advance(EXPIRED_MS);
    }
  },
  "update of an expiring key": async (kv, cluster) => {
    const clients = [kv, await cluster.connect()];
    await kv.put("n", "0", TTL);
    for (let round = 0; round < 5; round++) {
      await Promise.all(clients.map((each) => each.updateJson<number>("n", (n = 0) => n + 1)));
      await cluster.advance(1000);
    }
    await kv.update("n", () => null);
  },
  "reservation": async (kv, cluster) => {
    const then = [
      { op: "put", key: "seat", value: "ann", ...TTL },
      { op: "increment", key: "n", by: 1 },
    ] as const;
    for (let round = 0; round < 2; round++) {
      await kv.transaction({ if: [{ key: "seat", absent: true }], then });
      await kv.count();
      await cluster.advance(EXPIRED_MS);
    }
    assertEquals(await kv.cas("seat", "ann", "paid"), undefined);
  },
};

const KEYSPACES = { strong: { mode: "strong" }, eventual: {}, siblings: { siblings: true } };

function start(table: Record<string, unknown>): Promise<SimCluster> {
  return SimCluster.start({ seed: 1, replicas: 3, keyspace: { main: { keys: "text", ...table } } });
}

for (const [kind, table] of Object.entries(KEYSPACES)) {
  for (const [name, program] of Object.entries({ ...PROGRAMS, ...kind === "strong" && STRONG_PROGRAMS })) {
    Deno.test(`A correct ${name} gets the verdict ok (${kind})`, async () => {
      await using cluster = await start(table);
      await cluster.put("first", "1");
      await program(await cluster.connect(), cluster);
      await cluster.advance(2000);
      const models = (["linearizable", "quorum", "sessions", "causal"] as const).slice(
        kind === "siblings" ? 1 : 0,
      );
      const verdicts = models.map((model) => ({ model, ...cluster.verdict(model) }));
      const wrong = verdicts.filter(({ outcome }) => outcome !== "ok");
      assertEquals(wrong.map(({ model, outcome, sentence }) => `${model} ${outcome}: ${sentence}`), []);
    });
  }
}

/** Each program ends at a time when the key "k" must exist. */
const MISSED: Record<string, Program> = {
  "before its time is over": (kv) => kv.put("k", "1", { ttl: "1s" }),
  "that was renewed": async (kv, cluster) => {
    await kv.put("k", "1", TTL);
    await kv.put("k", "1", { ttl: "1h" });
    await cluster.advance(EXPIRED_MS);
  },
  "that was written again after concurrent puts expired": async (kv, cluster) => {
    await Promise.all([kv.put("k", "1", TTL), kv.put("k", "2", TTL)]);
    await cluster.advance(EXPIRED_MS);
    await kv.get("k");
    await kv.put("k", "1");
  },
  "that was written again after it expired": async (kv, cluster) => {
    await kv.put("k", "1", TTL);
    await cluster.advance(EXPIRED_MS);
    await kv.put("k", "1");
  },
};

for (const [name, program] of Object.entries(MISSED)) {
  Deno.test(`A get that misses a key ${name} is a violation`, async () => {
    await using cluster = await start({});
    const kv = await cluster.connect();
    const through = (await kv.put("first", "1")).coordinator === "r1" ? "r2" : "r1";
    cluster.partition([through]);
    await program(kv, cluster);
    assertEquals(await cluster.get("k", { level: "ONE", through }), undefined);
    await cluster.advance(EXPIRED_MS);
    await kv.get("k");
    assertEquals(cluster.verdict("linearizable").outcome, "violated");
    assertStringIncludes(cluster.timeline("linearizable"), "<svg");
  });
}
