/** The namespaces and bulk calls of Keyv 6. `scripts/package_application.ts` repeats the main cases with the real package. @module */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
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
  setMany(entries: { key: string; value: string; ttl?: number }[]): Promise<void>;
  deleteMany(keys: string[]): Promise<boolean[]>;
}

/** Does what the constructor of Keyv 6 does with its store. Keyv puts its namespace before each key by itself. */
function underKeyv6(store: KeyvStore): Keyv6Store {
  assertEquals([store.capabilities, "has" in store], [undefined, false]);
  store.on("error", () => {});
  return store as Keyv6Store;
}

function open(client: KvClient): Keyv6Store {
  return underKeyv6(new KeyvStore({ client }));
}

testWithClients(
  "Without a namespace, clear and the iterator take all its keys, and none of other namespaces",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    for (const keyspace of Object.keys(KEYSPACE)) {
      const client = wrap(await cluster.connect({ keyspace }));
      const [plain, users] = [open(client), open(client)];
      await Promise.all([plain.set("home", "1"), plain.set("ip::1", "2"), users.set("users::a::b", "3")]);
      assertEquals(await Array.fromAsync(plain.iterator()), [["home", "1"], ["ip::1", "2"]]);
      assertEquals(await plain.get("ip::1"), "2");
      assertEquals(await client.getJson("keyv//ip::1"), 2, "0.5.0 can parse the value");
      await open(client).clear();
      assertEquals(await Array.fromAsync(client.keys()), ["keyv//users::a::b"]);
      assertEquals(await Array.fromAsync(users.iterator("users")), [["users::a::b", "3"]]);
      const undecided = open(client);
      await undecided.set("ip::2", "4");
      await undecided.set("host::1", "5");
      assertEquals(await Array.fromAsync(open(client).iterator()), [["host::1", "5"]]);
      await undecided.clear();
      assertEquals(await Array.fromAsync(client.keys()), ["keyv//users::a::b"]);
    }
  },
);

testWithClients(
  "The iterator of a namespace lists its keys if Keyv was given another separator",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const users = open(wrap(await cluster.connect({ keyspace: "items" })));
    await users.set("users:1", "ann");
    assertEquals(await Array.fromAsync(users.iterator("users")), [["users:1", "ann"]]);
  },
);

testWithClients(
  "What 0.5.0 stored under Keyv 5 and 6 is read, replaced and cleared in its place",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    await client.batch(releasedEntries().map((entry) => ({ op: "put", ...entry })));
    const [plain, users, odd] = [open(client), open(client), open(client)];
    const odd5 = Object.assign(new KeyvStore({ client }), { namespace: "a/b c" });
    const reads = [
      plain.get("home"),
      plain.get("ip::1"),
      users.get("users::2"),
      odd.get("a/b c::k"),
      odd5.get("a/b c:k"),
    ];
    const values = (await Promise.all(reads)).map((text) => JSON.parse(String(text)).value);
    assertEquals(values, ["home 6", "ip 6", "bob 6", "odd 6", "odd 5"]);

    await users.setMany([{ key: "users::1", value: "new", ttl: 1000 }]);
    assertEquals(await client.get("keyv//users::1"), "new");
    await cluster.advance(2000);
    assertEquals(await users.hasMany(["users::1", "users::2"]), [false, true]);
    for await (const [key] of users.iterator("users")) await users.delete(key);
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

testWithClients(
  "Instances of Keyv 6 can share a store, and one without a namespace clears no other",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    const shared = underKeyv6(open(client));
    await shared.set("users::1", "ann");
    await shared.set("home", "<p>");
    await shared.set("users::2", "bob");
    await shared.clear();
    assertEquals(await Array.fromAsync(shared.iterator("users")), [["users::1", "ann"], ["users::2", "bob"]]);
    assertEquals(await shared.get("home"), undefined);
  },
);

testWithClients(
  "A bulk call with an invalid key ends after its other writes, and tells which it has deleted",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    const errors: unknown[] = [];
    const store = open(client).on("error", (error) => errors.push(error));
    const keys = ["a", "x".repeat(100_000)];
    await assertRejects(() => store.setMany(keys.map((key) => ({ key, value: "v" }))));
    assertEquals(await store.get("a"), "v");
    assertEquals([await store.deleteMany(keys), await store.get("a"), errors.length], [
      [true, false],
      undefined,
      1,
    ]);
  },
);

testWithClients(
  "After a restart, noNamespaceAffectsAll decides about keys with ::, and without it clear warns once",
  async (wrap) => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
    const client = wrap(await cluster.connect({ keyspace: "ledger" }));
    await open(client).set("::1", "v");
    assertEquals(
      [await warningsOf(() => underKeyv6(new KeyvStore({ client })).clear()), await client.count()],
      [[], 0],
    );
    for (const noNamespaceAffectsAll of [undefined, false, true]) {
      for (const key of ["::1", "User::1"]) await client.put(`keyv//${key}`, "v");
      const store = underKeyv6(new KeyvStore({ client, noNamespaceAffectsAll }));
      const listed = await Array.fromAsync(store.iterator(), ([key]) => key);
      assertEquals(listed, noNamespaceAffectsAll ? ["::1", "User::1"] : ["::1"]);
      assertEquals(await Array.fromAsync(store.iterator("User")), [["User::1", "v"]]);
      const warnings = await warningsOf(() => store.clear().then(() => store.clear()));
      assertEquals(await store.hasMany(["::1", "User::1"]), [false, !noNamespaceAffectsAll]);
      assertEquals(warnings.length, noNamespaceAffectsAll === undefined ? 1 : 0);
      for (const text of warnings) assertMatch(text, /noNamespaceAffectsAll.*prefix/);
    }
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
      // An instance that changes its namespace looks like one that has none.
      const renamed = open(client);
      for (const key of ["old::1", "new::1"]) await renamed.set(key, "v");
      assertEquals(await Array.fromAsync(store.iterator(), ([key]) => key), ["::1", "home"]);
      assertEquals(await warningsOf(() => store.clear()), []);
      const left = await Array.fromAsync(client.keys("keyv//"), (key) => key.slice("keyv//".length));
      assertEquals(left, ["::a::1", "new::1", "old::1", "users::1", "users::2"]);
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

Deno.test("A value above the size limit is refused and warns once, however Keyv writes it", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const value = "x".repeat(1_100_000);
  for (const keyspace of Object.keys(KEYSPACE)) {
    const client = await cluster.connect({ keyspace });
    const keyv5 = new KeyvStore({ client });
    const keyv6 = open(client);
    const writes = [
      () => keyv5.set("k", value),
      () => keyv6.set("k", value, 5000),
      () => keyv6.setMany([{ key: "small", value: "new" }, { key: "k", value }]),
    ];
    await keyv5.set("k", "old");
    for (const write of writes) {
      forgetWarnings();
      const warnings = await warningsOf(async () => {
        await assertRejects(write, Error, "value_bytes_max");
        await assertRejects(write, Error, "value_bytes_max");
      });
      assertEquals(warnings.length, 1, `${keyspace}: ${write}`);
      assertMatch(warnings[0]!, /keeps any old value: .*value_bytes_max/);
    }
    assertEquals(await keyv6.getMany(["k", "small"]), ["old", "new"]);
  }
});
