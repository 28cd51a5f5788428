/** The namespaces and bulk calls of Keyv 6. `scripts/package_application.ts` repeats the main cases with the real package. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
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

interface Keyv6Store extends KeyvStore {
  hasMany(keys: string[]): Promise<boolean[]>;
  setMany(entries: { key: string; value: string; ttl?: number }[]): Promise<boolean[]>;
  deleteMany(keys: string[]): Promise<boolean[]>;
}

/** Does what the constructor of Keyv 6 does with its store. Keyv leaves the namespace only to a store with `has`. */
function underKeyv6(store: KeyvStore, namespace?: string): Keyv6Store {
  assertEquals([store.capabilities, "has" in store], [undefined, true]);
  store.on("error", () => {});
  if (namespace !== undefined) store.namespace = namespace;
  return store as Keyv6Store;
}

function open(client: KvClient, namespace?: string): Keyv6Store {
  return underKeyv6(new KeyvStore({ client }), namespace);
}

function keysOf(store: KeyvStore): Promise<string[]> {
  return Array.fromAsync(store.iterator(), ([key]) => key);
}

testWithClients(
  "Clear and the iterator take all keys of their namespace, and none of another",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    for (const keyspace of Object.keys(KEYSPACE)) {
      const client = wrap(await cluster.connect({ keyspace }));
      const plain = open(client);
      for (const key of ["users::2", "::1", "home"]) await plain.set(key, "2");
      const users = open(client, "users2");
      await users.set("1", "3");
      users.namespace = "users";
      await users.set("a::b", "4");
      assertEquals(await Array.fromAsync(open(client).iterator()), [
        ["::1", "2"],
        ["home", "2"],
        ["users::2", "2"],
      ]);
      assertEquals(await plain.get("users::2"), "2");
      assertEquals(await client.getJson("keyv//users::2"), 2, "0.5.0 can parse the value");
      assertEquals(await keysOf(users), ["a::b"]);
      await users.clear();
      assertEquals([await keysOf(users), await plain.get("users::2")], [[], "2"]);
      await users.set("3", "5");
      assertEquals(await warningsOf(() => plain.clear()), []);
      assertEquals(await Array.fromAsync(client.keys()), ["keyv//users2::1", "keyv//users::3"]);
    }
  },
);

testWithClients(
  "What 0.5.0 stored under Keyv 5 and 6 is read, replaced and cleared in its place",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    await client.batch(releasedEntries().map((entry) => ({ op: "put", ...entry })));
    const [plain, users, odd] = [open(client), open(client, "users"), open(client, "a/b c")];
    const odd5 = Object.assign(new KeyvStore({ client }), { namespace: "a/b c" });
    const reads = [
      plain.get("home"),
      plain.get("ip::1"),
      users.get("2"),
      odd.get("k"),
      odd5.get("a/b c:k"),
    ];
    const values = (await Promise.all(reads)).map((text) => JSON.parse(String(text)).value);
    assertEquals(values, ["home 6", "ip 6", "bob 6", "odd 6", "odd 5"]);

    await users.setMany([{ key: "1", value: "new", ttl: 1000 }]);
    assertEquals(await client.get("keyv//users::1"), "new");
    await cluster.advance(2000);
    assertEquals(await users.hasMany(["1", "2"]), [false, true]);
    await users.clear();
    await plain.clear();
    assertEquals(await Array.fromAsync(client.keys("keyv//")), ["keyv//a/b c::k", "keyv//ip::1"]);
    assertEquals(await client.count("keyv/users/"), 2);
  },
);

testWithClients("Bulk calls and clear need no round trip for each key", async (wrap) => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
  const entries = keys.map((key) => ({ key, value: "v" }));
  const msOf = async (call: () => Promise<unknown>): Promise<number> => {
    const beginMs = cluster.nowMs;
    await call();
    return cluster.nowMs - beginMs;
  };
  for (const keyspace of ["ledger", "items"]) {
    const store = open(wrap(await cluster.connect({ keyspace })));
    const singleMs = await msOf(() => store.set("k0", "v"));
    const bulkMs = [
      await msOf(() => store.setMany(entries)),
      await msOf(() => store.hasMany(keys)),
      await msOf(async () => assertEquals(await store.deleteMany(keys), keys.map(() => true))),
      await msOf(() => store.setMany(entries)),
      await msOf(() => store.clear()),
    ];
    assert(Math.max(...bulkMs) < 20 * singleMs, `${bulkMs} ms, and ${singleMs} ms for one key`);
    assertEquals(await Array.fromAsync(store.iterator()), []);
  }
});

Deno.test("A store refuses a second instance of Keyv 6, whose calls it could not tell from the first's", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const client = await cluster.connect({ keyspace: "ledger" });
  for (const namespace of [undefined, "users"]) {
    const store = open(client, namespace);
    assertThrows(() => underKeyv6(store), Error, "its own KeyvStore");
  }
});

testWithClients(
  "A bulk call with an invalid key ends after its other writes, and tells which have succeeded",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    const errors: unknown[] = [];
    const store = open(client).on("error", (error) => errors.push(error));
    const keys = ["a", "x".repeat(100_000)];
    const entries = [...keys, "a"].map((key) => ({ key, value: "v" }));
    assertEquals([await store.setMany(entries), errors.splice(0).length], [[true, false, true], 1]);
    assertEquals(await store.get("a"), "v");
    assertEquals(
      [await store.deleteMany(keys), await store.get("a"), errors.length],
      [[true, false], undefined, 1],
    );
  },
);

testWithClients(
  "With noNamespaceAffectsAll: true, only an instance without a namespace clears all",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    for (const namespace of [undefined, "a", "b"]) await open(client, namespace).set("1", "v");
    await underKeyv6(new KeyvStore({ client, noNamespaceAffectsAll: true }), "a").clear();
    const store = underKeyv6(new KeyvStore({ client, noNamespaceAffectsAll: true }));
    assertEquals(await keysOf(store), ["1", "b::1"]);
    await store.clear();
    assertEquals(await client.count(), 0);
  },
);

testWithClients(
  "With noNamespaceAffectsAll: false, clear and the iterator leave each key that may have a namespace",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    for (const major of [5, 6]) {
      const store = new KeyvStore({ client, noNamespaceAffectsAll: false });
      if (major === 6) underKeyv6(store);
      for (const key of ["users::1", "home", "::1", "::a::1"]) await store.set(key, "v");
      await open(client).set("users::2", "v");
      assertEquals(await Array.fromAsync(store.iterator(), ([key]) => key), ["::1", "home"]);
      assertEquals(await warningsOf(() => store.clear()), []);
      const left = await Array.fromAsync(client.keys("keyv//"), (key) => key.slice("keyv//".length));
      assertEquals(left, ["::a::1", "users::1", "users::2"]);
      assertEquals(await client.get("keyv//::a::1"), "v");
    }
    const named = Object.assign(new KeyvStore({ client, noNamespaceAffectsAll: false }), {
      namespace: "five",
    });
    await named.set("five:a::b", "v");
    await named.clear();
    assertEquals(await client.count("keyv/five/"), 0);
  },
);

Deno.test("A value above the size limit is refused, deletes the old value and warns once, however Keyv writes it", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const value = "x".repeat(1_100_000);
  for (const keyspace of Object.keys(KEYSPACE)) {
    const client = await cluster.connect({ keyspace });
    const keyv5 = new KeyvStore({ client });
    const errors: unknown[] = [];
    const keyv6 = open(client).on("error", (error) => errors.push(error));
    const writes = [
      () => keyv5.set("k", value),
      () => keyv6.set("k", value, 5000),
      async () => {
        assertEquals(await keyv6.setMany([{ key: "small", value: "new" }, { key: "k", value }]), [
          true,
          false,
        ]);
        throw errors.pop();
      },
    ];
    for (const write of writes) {
      await keyv5.set("k", "old");
      forgetWarnings();
      const warnings = await warningsOf(async () => {
        await assertRejects(write, Error, "value_bytes_max");
        await assertRejects(write, Error, "value_bytes_max");
      });
      assertEquals(warnings.length, 1, `${keyspace}: ${write}`);
      assertMatch(warnings[0]!, /value_bytes_max/);
      assertEquals(await keyv5.get("k"), undefined);
    }
    assertEquals(await keyv6.get("small"), "new");
  }
});
