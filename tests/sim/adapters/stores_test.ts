/** The stores in each kind of keyspace. `scripts/package_application.ts` runs them with the real packages. @module */
import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { promisify } from "node:util";
import { RateLimitStore } from "../../../src/adapters/express_rate_limit.ts";
import { createSessionStore } from "../../../src/adapters/express_session.ts";
import { KeyvStore } from "../../../src/adapters/keyv.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { forgetWarnings } from "../../../src/client/warning.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { warningsOf } from "../../harness/warnings.ts";
import { testWithClients } from "./clients.ts";
import { releasedEntries } from "./released_entries.ts";

const KEYSPACE = {
  ledger: { keys: "text", mode: "strong" },
  items: { keys: "text" },
  carts: { keys: "text", siblings: true },
};

/** Like that of express-session, it gives each request a copy of the stored session. */
class Store {
  createSession(_request: unknown, data: object): object {
    return { ...data };
  }
}

function sessionsIn(client: KvClient): (method: string, ...args: unknown[]) => Promise<object> {
  const store = createSessionStore({ Store }, { client });
  return async (method, ...args) =>
    method === "load"
      ? store.createSession({}, await promisify(Reflect.get(store, "get"))(...args))
      : await promisify(Reflect.get(store, method))(...args);
}

testWithClients("A request that saves its session after a logout does not bring it back", async (wrap) => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const call = sessionsIn(wrap(await cluster.connect({ keyspace: "ledger" })));
  await call("set", "s", { user: "ann" });
  const session = await call("load", "s");
  await call("set", "s", Object.assign(session, { cart: 1 }));
  assertEquals(await call("get", "s"), { user: "ann", cart: 1 });
  await call("destroy", "s");
  await call("set", "s", session);
  await call("set", "copy", session);
  assertEquals(await call("all"), [{ ...session, id: "copy" }]);
});

testWithClients(
  "In an eventual keyspace, each call of the session store fails and changes nothing",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const calls = {
      get: ["s"],
      set: ["t", {}],
      touch: ["s", {}],
      destroy: ["s"],
      all: [],
      length: [],
      clear: [],
    };
    for (const keyspace of ["items", "carts"]) {
      const client = wrap(await cluster.connect({ keyspace }));
      await client.put("session/s", "{}");
      const before = await Array.fromAsync(client.scan());
      const call = sessionsIn(client);
      for (const [method, args] of Object.entries(calls)) {
        await assertRejects(
          () => call(method, ...args),
          Error,
          "needs a strong keyspace with text keys",
        );
      }
      assertEquals(await Array.fromAsync(client.scan()), before);
    }
  },
);

testWithClients(
  "A session that touches have kept alive has a cookie that is alive too, or a save would end it",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    const call = sessionsIn(client);
    await client.putJson("session/s", { cookie: { expires: new Date(0) } }, { ttl: "1h" });
    const { version } = (await client.entry("session/s"))!;
    assertEquals(await call("get", "s"), {
      cookie: { expires: new Date(version.expires_ms!).toISOString() },
    });
  },
);

testWithClients("The cache leaves no siblings, which would fill a key", async (wrap) => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = wrap(await cluster.connect({ keyspace: "carts" }));
  for (const value of ["1", "2"]) await new KeyvStore({ client }).set("k", value, 5000);
  const { value, siblings, version } = (await client.entry("keyv//k"))!;
  assertEquals([value, siblings, "expires_ms" in version], ["2", undefined, true]);
});

Deno.test("A store refuses a second instance of Keyv 5 with another namespace, and goes on for the first", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "ledger" });
  for (const namespace of ["renamed", undefined]) {
    const store = new KeyvStore({ client });
    store.on().namespace = "keyv";
    store.namespace = namespace;
    store.on().namespace = namespace;
    await store.set("k", "v");
    assertThrows(() => store.on().namespace = "second", Error, "its own KeyvStore");
    assertEquals(await store.get("k"), "v");
  }
});

Deno.test("The constructors refuse each option that they would not use", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "ledger" });
  const constructors: ((...args: unknown[]) => unknown)[] = [
    (...args) => Reflect.construct(KeyvStore, args),
    (...args) => Reflect.construct(RateLimitStore, args),
    (...args) => Reflect.apply(createSessionStore, undefined, [{ Store }, ...args]),
  ];
  for (const create of constructors) {
    create({ client, prefix: undefined, ttl: undefined }, undefined);
    assertMatch(assertThrows(() => create({ client, ttl: 5 }), TypeError).message, /"ttl".*client, prefix/);
    assertThrows(() => create({ client }, { prefix: "a/" }), TypeError, "in one object");
    assertThrows(() => create({ client, noNamespaceAffectsAll: "true" }), TypeError, "noNamespaceAffectsAll");
  }
});

testWithClients("The sessions and hits that 0.5.0 stored are read", async (wrap) => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = wrap(await cluster.connect({ keyspace: "ledger" }));
  await client.batch(releasedEntries().map((entry) => ({ op: "put", ...entry })));
  assertEquals(Reflect.get(await sessionsIn(client)("get", "s1"), "user"), "ann");
  assertEquals((await new RateLimitStore({ client }).increment("ann")).totalHits, 3);
});

testWithClients(
  "Each store fails in a keyspace that cannot serve it, and only the cache warns too",
  async (wrap) => {
    await using cluster = await SimCluster.start({
      replicas: 1,
      keyspace: { ...KEYSPACE, main: { keys: "byte" } },
    });
    const items = wrap(await cluster.connect({ keyspace: "items" }));
    const client = wrap(await cluster.connect({ keyspace: "main" }));
    forgetWarnings();
    const warnings = await warningsOf(async () => {
      await assertRejects(() => new RateLimitStore({ client: items }).increment("ann"), Error, "strong");
      await assertRejects(() => sessionsIn(client)("get", "s"), Error, "text keys");
      for (const key of ["a", "b"]) {
        await assertRejects(() => new KeyvStore({ client }).set(key, "v"), Error, "byte key");
      }
      await cluster.advance(100);
    });
    assertMatch(warnings.join("\n"), /^KeyvStore: .*byte key.*$/);
  },
);

testWithClients(
  "In an outage, a decrement and a reset warn, a get tells Keyv 5, and the session store works afterwards",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    const call = sessionsIn(client);
    const errors: unknown[] = [];
    const cache = new KeyvStore({ client }).on("error", (error) => errors.push(error));
    cache.namespace = "keyv";
    cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 60_000 });
    await cluster.advance(100);
    const warnings = await warningsOf(async () => {
      assertEquals([await assertRejects(() => cache.get("k"))], errors);
      await new RateLimitStore({ client }).decrement("ann");
      // express-rate-limit declares that this returns nothing, so few programs wait for it.
      new RateLimitStore({ client }).resetKey("ann");
      await assertRejects(() => call("get", "s"));
      await cluster.advance(70_000);
      await call("get", "s");
      await cluster.advance(100);
    });
    assertMatch(
      warnings.join("\n"),
      /^RateLimitStore: a hit may still count: .*\nRateLimitStore: .*reset.*$/,
    );
  },
);

Deno.test("A drain lets the calls of the stores end with all their steps", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "carts" });
  const ledger = client.keyspace("ledger");
  const call = sessionsIn(ledger);
  const cache = new KeyvStore({ client });
  const cache6 = new KeyvStore({ client, prefix: "six/" });
  void cache6.capabilities;
  const limiter = new RateLimitStore({ client: client.keyspace("ledger").session() });
  await Promise.all([cache.set("a", "1"), cache.set("b", "1"), cache6.set("c", "1"), call("set", "s", {})]);
  await client.keyspace("ledger").put("rate/ann", "0");
  const results = await Promise.allSettled([
    call("set", "s", await call("load", "s")),
    sessionsIn(ledger)("touch", "s", {}),
    cache.set("a", "2"),
    cache.delete("b"),
    cache6.clear(),
    limiter.decrement("ann"),
    client.drain(),
  ]);
  assertEquals(results.map(({ status }) => status), results.map(() => "fulfilled"));
  assertEquals(await (await cluster.connect({ keyspace: "ledger" })).get("rate/ann"), "0");
  await assertRejects(() => cache.set("a", "3"), Error, "closed");
});

Deno.test("Only equal rate limiters share their counters, in one program or in two", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "ledger" });
  const other = await cluster.connect({ keyspace: "ledger" });
  const general = { windowMs: 60_000, limit: 100 };
  const cases = [
    { terms: general, hits: 2 },
    { terms: { ...general, limit: "100" }, hits: 2 },
    { terms: { ...general, windowMs: 900_000 }, hits: 1 },
    { terms: { ...general, limit: 5 }, hits: 1 },
    { terms: { ...general, limit: () => 5 }, hits: 1 },
    { prefix: "login/", terms: { ...general, windowMs: 900_000 }, hits: 1 },
    { prefix: "login/", terms: { ...general, limit: 5 }, hits: 2 },
  ];
  for (const { prefix, terms, hits } of cases) {
    for (const secondClient of [client, other]) {
      const first = new RateLimitStore({ client, prefix });
      const second = new RateLimitStore({ client: secondClient, prefix });
      first.init(general);
      second.init(terms);
      await first.increment("ann");
      assertEquals((await second.increment("ann")).totalHits, hits, JSON.stringify({ prefix, terms }));
      await second.resetAll();
      assertEquals(await client.count(), 2 - hits);
      await first.resetKey("ann");
    }
  }
});

Deno.test("A store without a limiter finds and resets a visitor for all limiters of its prefix", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "ledger" });
  for (const prefix of [undefined, "rate/login/"]) {
    const store = new RateLimitStore({ client, prefix });
    store.init({ windowMs: 60_000, limit: 5 });
    await store.increment("ann");
  }
  assertEquals((await new RateLimitStore({ client }).get("ann"))?.totalHits, 1);
  await new RateLimitStore({ client }).resetKey("ann");
  assertEquals(await Array.fromAsync(client.keys()), ["rate/login/60000/ann"]);
});

Deno.test("A store that two different limiters share counts for neither", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const store = new RateLimitStore({ client: await cluster.connect({ keyspace: "ledger" }) });
  store.init({ windowMs: 900_000, limit: 5 });
  store.init({ windowMs: 900_000, limit: 5 });
  await store.increment("ann");
  assertThrows(() => store.init({ windowMs: 300, limit: 100 }), Error, "new RateLimitStore");
  await assertRejects(() => store.increment("ann"), Error, "new RateLimitStore");
});
