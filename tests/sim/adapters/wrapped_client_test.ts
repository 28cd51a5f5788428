/** Each call of an adapter passes through the object that the program has given to it. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { promisify } from "node:util";
import { RateLimitStore } from "../../../src/adapters/express_rate_limit.ts";
import { createSessionStore } from "../../../src/adapters/express_session.ts";
import { KeyvStore } from "../../../src/adapters/keyv.ts";
import { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { warningsOf } from "../../harness/warnings.ts";
import { proxied } from "./clients.ts";

const KEYSPACE = { ledger: { keys: "text", mode: "strong" }, carts: { keys: "text", siblings: true } };
const NAMES = "get entry read put delete resolve expire transaction scan count deletePrefix session".split(
  " ",
);
const ORIGINALS = Object.fromEntries(NAMES.map((name) => [name, Reflect.get(KvClient.prototype, name)]));

/** Methods that note their calls, and pass them on to `kv`. */
function spiesOn(kv: KvClient, seen: string[]): Record<string, (...args: unknown[]) => unknown> {
  return Object.fromEntries(NAMES.map((name) => [name, (...args: unknown[]) => {
    seen.push(name);
    return ORIGINALS[name].apply(kv, args);
  }]));
}

let storeCount = 0;

/** Makes the three stores, and returns a function that uses all their methods. */
function storesOn(client: KvClient, kv: KvClient): () => Promise<void> {
  // The tombstones of earlier stores would add siblings, and with them calls.
  const prefix = `${storeCount++}/`;
  const cache = new KeyvStore({ client, prefix, noNamespaceAffectsAll: true });
  const cache6 = new KeyvStore({ client, prefix });
  void cache6.capabilities;
  const limiter = new RateLimitStore({ client, prefix });
  limiter.init({ windowMs: 60_000 });
  const sessions = createSessionStore({ Store: class {} }, { client, prefix });
  const call = (name: string, ...args: unknown[]): Promise<unknown> =>
    promisify(Reflect.get(sessions, name))(...args).catch((error: Error) =>
      assertMatch(error.message, /strong keyspace/)
    );
  return async () => {
    for (const value of ["1", "2"]) await cache.set("a", value);
    await cache.get("a");
    await Array.fromAsync(cache.iterator());
    await cache.delete("a");
    await cache.clear();
    await cache6.set("b", "1");
    await cache6.clear();
    await call("set", "s", {});
    await call("set", "s", await call("get", "s"));
    await kv.putJson(`${prefix}s`, {});
    await call("touch", "s", {});
    for (const name of ["all", "length", "clear"]) await call(name);
    await call("destroy", "s");
    await Promise.allSettled([limiter.increment("ann")]);
    for (let count = 0; count < 2; count++) await limiter.decrement("ann");
    await limiter.get("ann");
    await limiter.resetKey("ann");
    await limiter.resetAll();
  };
}

type Spies = ReturnType<typeof spiesOn>;

/** Each returns what the adapters are given. */
const WRAPPERS: Record<string, (kv: KvClient, spies: Spies) => unknown> = {
  "object with only the methods": (_, spies) => spies,
  "object without a prototype": (_, spies) => Object.assign(Object.create(null), spies),
  "Object.create": (kv, spies) => Object.assign(Object.create(kv), spies),
  "automock": (_, spies) => Object.assign(Object.create(KvClient.prototype), spies),
  "subclass": (kv, spies) =>
    Object.setPrototypeOf(kv, Object.assign(Object.create(KvClient.prototype), spies)),
  "spies on the instance": (kv, spies) => Object.assign(kv, spies),
  "proxy that binds": (kv, spies) =>
    new Proxy(kv, { get: (_, name) => Reflect.get(spies, name) ?? Reflect.get(kv, name)?.bind(kv) }),
  "proxy that does not bind": (kv, spies) =>
    new Proxy(kv, {
      get: (_, name, receiver) => Reflect.get(spies, name) ?? Reflect.get(kv, name, receiver),
    }),
  "proxy that refuses symbols": (kv, spies) => proxied(Object.assign(kv, spies)),
};

for (const keyspace of Object.keys(KEYSPACE)) {
  Deno.test(`Each kind of wrapper sees all calls of the adapters in ${keyspace}`, async () => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const root = await cluster.connect();
    async function seenBy(prepare: (kv: KvClient, spies: Spies) => () => Promise<void>): Promise<string[]> {
      const kv = root.keyspace(keyspace);
      const seen: string[] = [];
      await warningsOf(prepare(kv, spiesOn(kv, seen)));
      return seen.sort();
    }
    // Nothing can get past this wrapper, because it has no other way to the client.
    const all = await seenBy((kv, spies) => storesOn(spies as never, kv));
    for (const [name, wrap] of Object.entries(WRAPPERS)) {
      assertEquals(await seenBy((kv, spies) => storesOn(wrap(kv, spies) as KvClient, kv)), all, name);
    }
    const late = await seenBy((kv, spies) => {
      const use = storesOn(kv, kv);
      Object.assign(kv, spies);
      return use;
    });
    assertEquals(late, all, "spies that are installed later");
  });
}

Deno.test("A spy on the prototype is called on the client that the adapter was given", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = (await cluster.connect({ keyspace: "carts" })).session();
  const earlier = new KeyvStore({ client });
  const isOnClient: boolean[] = [];
  KvClient.prototype.put = function (...args): ReturnType<KvClient["put"]> {
    isOnClient.push(this === client);
    return ORIGINALS.put.apply(this, args);
  };
  try {
    for (const store of [earlier, new KeyvStore({ client })]) await store.set("k", "v");
  } finally {
    KvClient.prototype.put = ORIGINALS.put;
  }
  assertEquals(isOnClient, [true, true]);
});
