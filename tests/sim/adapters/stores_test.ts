/** The stores in each kind of keyspace. `scripts/package_application.ts` runs them with the real packages. @module */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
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
  for (const keyspace of Object.keys(KEYSPACE)) {
    const call = sessionsIn(wrap(await cluster.connect({ keyspace })));
    await call("set", "s", { user: "ann" });
    const session = await call("load", "s");
    await call("set", "s", Object.assign(session, { cart: 1 }));
    assertEquals(await call("get", "s"), { user: "ann", cart: 1 });
    await call("destroy", "s");
    await call("set", "s", session);
    await call("set", "copy", session);
    assertEquals(await call("all"), [{ ...session, id: "copy" }], keyspace);
  }
});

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

testWithClients("The stores leave no siblings, which would fill a key and stop its renewal", async (wrap) => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = wrap(await cluster.connect({ keyspace: "carts" }));
  const call = sessionsIn(client);
  for (const value of ["1", "2"]) {
    await new KeyvStore({ client }).set("k", value, 5000);
    await call("set", "saved", { value });
    await client.putJson("session/raced", { value }, { ttl: "2s" });
  }
  await call("touch", "raced", {});
  await cluster.advance(3000);
  const entries = await Array.fromAsync(client.scan());
  assertEquals(entries.map(({ value, siblings, version }) => [value, siblings, "expires_ms" in version]), [
    ["2", undefined, true],
    ['{"value":"2"}', undefined, true],
    ['{"value":"2"}', undefined, true],
  ]);
});

testWithClients(
  "A store that two instances of Keyv 5 share does not clear the keys of both",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const store = new KeyvStore({ client: wrap(await cluster.connect({ keyspace: "ledger" })) });
    store.on().namespace = "keyv";
    store.namespace = "renamed";
    await store.clear();
    store.on().namespace = "second";
    await store.set("second:k", "v");
    await assertRejects(() => store.clear(), Error, "its own KeyvStore");
    assertEquals(await store.get("second:k"), "v");
  },
);

testWithClients("The sessions and hits that 0.5.0 stored are read", async (wrap) => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = wrap(await cluster.connect({ keyspace: "ledger" }));
  await client.batch(releasedEntries().map((entry) => ({ op: "put", ...entry })));
  assertEquals(Reflect.get(await sessionsIn(client)("get", "s1"), "user"), "ann");
  assertEquals((await new RateLimitStore({ client }).increment("ann")).totalHits, 3);
});

testWithClients("Each store says once if its keyspace cannot serve it", async (wrap) => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { ...KEYSPACE, main: { keys: "byte" } },
  });
  const [never, eventual] = ["cannot store anything: .*byte key", "in an eventual keyspace"];
  const wanted = {
    ledger: [],
    items: [`^RateLimitStore: .*${eventual}`, `^session store: .*${eventual}`],
    main: [`^KeyvStore ${never}`, `^RateLimitStore ${never}`, `^session store ${never}`],
  };
  for (const [keyspace, patterns] of Object.entries(wanted)) {
    const client = wrap(await cluster.connect({ keyspace }));
    const [cache, limiter, call] = [
      new KeyvStore({ client }),
      new RateLimitStore({ client }),
      sessionsIn(client),
    ];
    const warnings = await warningsOf(async () => {
      for (const key of ["a", "b"]) {
        await Promise.allSettled([cache.set(key, "v"), limiter.increment(key), call("get", key)]);
        await cluster.advance(100);
      }
    });
    assertEquals(warnings.length, patterns.length, warnings.join("\n"));
    warnings.sort().forEach((text, at) => assertMatch(text, new RegExp(patterns[at]!)));
  }
});

testWithClients(
  "In an outage, a decrement and a reset warn, a get tells Keyv 5, and the keyspace is checked afterwards",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    const call = sessionsIn(wrap(client.keyspace("items")));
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
      /^RateLimitStore: a hit may still count: .*\nRateLimitStore: .*reset.*\nsession store: .*$/,
    );
  },
);

Deno.test("A drain lets the calls of the stores end with all their steps", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "carts" });
  const call = sessionsIn(client);
  const cache = new KeyvStore({ client });
  const cache6 = new KeyvStore({ client, prefix: "six/" });
  void cache6.capabilities;
  const limiter = new RateLimitStore({ client: client.keyspace("ledger").session() });
  await Promise.all([cache.set("a", "1"), cache.set("b", "1"), cache6.set("c", "1"), call("set", "s", {})]);
  for (const value of ["{}", "{ }"]) await client.put("session/t", value);
  await client.keyspace("ledger").put("rate/ann", "0");
  const results = await Promise.allSettled([
    call("set", "s", await call("load", "s")),
    call("touch", "t", {}),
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

Deno.test("Rate limiters warn once if they have the same client and prefix, but different windows", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "ledger" });
  const other = await cluster.connect({ keyspace: "ledger" });
  forgetWarnings();
  const harmless = await warningsOf(() => {
    new RateLimitStore({ client }).init({ windowMs: 1000 });
    new RateLimitStore({ client }).init({ windowMs: 1000 });
    new RateLimitStore({ client, prefix: "login/" }).init({ windowMs: 900_000 });
    new RateLimitStore({ client: other }).init({ windowMs: 900_000 });
  });
  assertEquals(harmless, []);
  const warnings = await warningsOf(() => {
    for (const windowMs of [900_000, 5000]) new RateLimitStore({ client }).init({ windowMs });
  });
  assertEquals(warnings.length, 1);
  assertMatch(warnings[0]!, /windows of 1000 and 900000 ms .* "rate\/".* its own prefix$/);
});
