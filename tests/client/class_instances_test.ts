/** The library takes instances of classes where it takes plain objects. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { QuartetError } from "../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../src/sim/sim_cluster.ts";

type Make = (fields: Record<string, unknown>) => unknown;

function start(): Promise<SimCluster> {
  return SimCluster.start({ replicas: 1, keyspace: { ledger: { keys: "text", mode: "strong" } } });
}

function instance(prototype: object | null, own: object = {}): object {
  return Object.assign(Object.create(prototype), own);
}

function getters(fields: object, target: object = {}): object {
  for (const [name, value] of Object.entries(fields)) {
    Object.defineProperty(target, name, { get: () => value });
  }
  return target;
}

function redacting(fields: object): object {
  return { toJSON: () => ({ ...fields, value: "[redacted]" }) };
}

function unavailable(): never {
  throw new Error("not available");
}

/** Each makes an object that stands for these fields. */
const KINDS: Record<string, Make> = {
  "plain": (fields) => ({ ...fields }),
  "no prototype": (fields) => instance(null, fields),
  "own fields": (fields) => instance({ describe: unavailable }, fields),
  "undefined field": (fields) => ({ ...fields, note: undefined }),
  "getters": (fields) => instance(getters(fields)),
  "inherited fields": (fields) => instance(fields),
  "non-enumerable fields": (fields) => getters(fields),
  "proxy": (fields) => new Proxy({ ...fields }, {}),
  "proxy without keys": (fields) => new Proxy({}, { get: (_, name) => Reflect.get(fields, name) }),
  "getters and toJSON": (fields) => instance(getters(fields, { toJSON: () => fields })),
  "redacting toJSON": (fields) => instance(redacting(fields), fields),
  "redacting own toJSON": (fields) => ({ ...fields, ...redacting(fields) }),
  "getters and redacting toJSON": (fields) => instance(getters(fields, redacting(fields))),
  "toJSON that gives a text": (fields) => instance({ toJSON: () => "text" }, fields),
  "toJSON that throws": (fields) => instance({ toJSON: unavailable }, fields),
};

Deno.test("Operations, conditions and expectations may be any object that stands for their fields", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  for (const [key, kind] of Object.entries(KINDS)) {
    const make = kind as (fields: object) => never;
    await kv.put(key, "1");
    const { succeeded } = await kv.transaction({
      if: [make({ key, value: "1" })],
      then: [make({ op: "put", key, value: "7", ttl: "1h" })],
    });
    const entry = await kv.entry(key);
    assertEquals([succeeded, entry?.value, "expires_ms" in entry!.version], [true, "7", true], key);
    assert(await kv.cas(key, make({ value: "7" }), "8"), key);
    assertEquals(await kv.cas(key, make({ value: "7" }), "9"), undefined, key);
  }
});

Deno.test("A batch stores what a transaction stores", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  for (const [key, make] of Object.entries(KINDS)) {
    for (const how of ["batch", "transaction"]) {
      const [text, counter] = [`${how}/${key}`, `${how}/${key}/n`];
      const put = { op: "put", key: text, value: "v", ttl_ms: 60_000 };
      const then = [put, { op: "increment", key: counter, by: 5 }].map(make) as never[];
      await (how === "batch" ? kv.batch(then) : kv.transaction({ then }));
      const entry = await kv.entry(text);
      const stored = [entry?.value, entry && "expires_ms" in entry.version, await kv.get(counter)];
      assertEquals(stored, ["v", true, "5"], text);
    }
  }
});

Deno.test("The toJSON of an operation or a condition is never called", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const put = { op: "put", key: "k", value: "v" } as const;
  const hidden = (fields: object): never => instance({ toJSON: () => fields }) as never;
  await assertRejects(() => kv.batch([hidden(put)]), QuartetError);
  await assertRejects(() => kv.transaction({ then: [hidden(put)] }), QuartetError);
  await assertRejects(
    () => kv.transaction({ if: [hidden({ key: "k", absent: true })], then: [put] }),
    QuartetError,
  );
  await assertRejects(() => kv.cas("k", hidden({ absent: true }), "v"), QuartetError);
  assertEquals(await kv.get("k"), undefined);
});

Deno.test("A getter may return null for a field that is not set", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const put = instance(getters({ ttl_ms: null }), { op: "put", key: "k", value: "v" });
  await kv.transaction({ then: [put as never] });
  assertEquals(await kv.get("k"), "v");
});

Deno.test("The transaction itself may be an instance, and its toJSON is ignored", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const kinds = ["no prototype", "getters", "inherited fields", "proxy", "toJSON that throws"];
  for (const key of kinds) {
    const lists = { if: [{ key, exists: true }], else: [{ op: "put", key, value: "v" }] };
    await kv.transaction(KINDS[key]!(lists) as never);
    assertEquals(await kv.get(key), "v");
  }
});

Deno.test("A misspelt field is refused", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const put = { op: "put", key: "k", value: "v" } as const;
  const kinds = [
    "plain",
    "own fields",
    "redacting toJSON",
    "toJSON that gives a text",
  ];
  for (const kind of kinds) {
    const make = KINDS[kind] as (fields: object) => never;
    const calls = [
      () => kv.transaction({ then: [make({ ...put, tll: "1s" })] }),
      () => kv.transaction({ if: [make({ key: "k", absent: true, tll: 1 })], then: [put] }),
      () => kv.cas("k", make({ tll: true }), "v"),
      () => kv.batch([make({ ...put, tll: "1s" })]),
    ];
    for (const call of calls) await assertRejects(call, QuartetError, "tll");
  }
  assertEquals(await kv.get("k"), undefined);
});
