/** A call uses each of its options, or fails. Also clients that connect later. @module */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { connect } from "../../../src/client/library/connect.ts";
import { KvClient } from "../../../src/client/library/kv_client.ts";
import { type Method, OPTIONS_OF } from "../../../src/client/library/options.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { SimSockets } from "../../../src/sim/world/sim_sockets.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { RECEIPT, ScriptedReplica } from "./scripted_replica.ts";

const KEYSPACE = { ledger: { keys: "text", mode: "strong" }, carts: { keys: "text", siblings: true } };

/** A call of each method of a client, with these options. */
function callsWith(
  kv: KvClient,
  options: object,
): Record<Exclude<Method, "connect" | `queue${string}`>, () => unknown> {
  return {
    keyspace: () => kv.keyspace("ledger", options),
    session: () => Reflect.apply(kv.session, kv, ["", options]),
    get: () => kv.get("none", options),
    entry: () => kv.entry("none", options),
    read: () => kv.read("none", options),
    getJson: () => kv.getJson("none", options),
    getBytes: () => kv.getBytes("none", options),
    put: () => kv.put("k", "v", options),
    putJson: () => kv.putJson("k", 1, options),
    putBytes: () => kv.putBytes("k", new Uint8Array(1), options),
    batch: () => kv.batch([{ op: "delete", key: "k" }, { op: "increment", key: "n", by: 1 }], options),
    delete: () => kv.delete("k", options),
    resolve: () => kv.keyspace("carts").resolve("k", () => null, options),
    cas: () => kv.cas("k", undefined, "v", options),
    update: () => kv.update("u", () => "1", options),
    updateJson: () => kv.updateJson("u", () => 1, options),
    increment: () => kv.increment("n", 1, options),
    transaction: () => kv.transaction({ then: [{ op: "get", key: "k" }] }, options),
    expire: () => kv.expire("k", "1h", options),
    deletePrefix: () => kv.deletePrefix("k", options),
    deleteRange: () => kv.deleteRange(options),
    withLock: () => kv.withLock("l", options, () => {}),
    lock: async () => await (await kv.lock("l", options)).release(),
    tryLock: async () => await (await kv.tryLock("l", options))!.release(),
    keepAlive: async () => await (await kv.keepAlive("a", "v", options)).release(),
    register: async () => await (await kv.register("a", "v", options)).release(),
    keys: () => Array.fromAsync(kv.keys(options)),
    scan: () => Array.fromAsync(kv.scan(options)),
    count: () => kv.count(options),
    watch: () => kv.watch(options).return(),
    cache: () => kv.cache("", options),
    drain: () => kv.drain(options),
  };
}

Deno.test("Each method refuses an option that it does not take, and names those that it takes", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const methods = Object.getOwnPropertyNames(KvClient.prototype);
  assertEquals(methods.filter((name) => !(name in OPTIONS_OF)), ["sessionToken", "close"]);
  for (const name of new Set([...Object.values(OPTIONS_OF).flat(), "filter"])) {
    for (const options of [{ [name]: "1h" }, Object.create({ [name]: "1h" })]) {
      for (const [method, call] of Object.entries(callsWith(kv, options))) {
        const taken: readonly string[] = OPTIONS_OF[method as Method];
        if (taken.includes(name)) continue;
        const { message } = await assertRejects(async () => await call(), QuartetError, `"${name}"`);
        assert(message.includes(`${method} takes ${taken.join(", ")}`), message);
      }
    }
  }
  assertEquals(await kv.count(), 0);
});

Deno.test("Each method refuses options that it cannot read, or that a request would drop", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const unread = [new Date(0), AbortSignal.abort(), Promise.resolve({}), new Headers({ ttl: "1h" })];
  const dropped = [
    { ttl_ms: () => 5 },
    { level: Symbol() },
    { signal: new AbortController() },
    { ttl: null },
  ];
  for (const options of [...unread, ...dropped, { keyspace: undefined }]) {
    for (const [method, call] of Object.entries(callsWith(kv, options))) {
      const name = `${method} with ${Deno.inspect(options)}`;
      const { code } = await assertRejects(async () => await call(), QuartetError);
      assertEquals(code, "malformed_request", name);
    }
  }
  await assertRejects(() => kv.increment("n", (() => 5) as never), QuartetError, "a function");
  assertThrows(() => kv.session((() => "") as never), QuartetError, "a function");
  assertEquals(await kv.count(), 0);
});

Deno.test("Options may be getters, and an undefined option counts as left out", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const carts = kv.keyspace("carts");
  const options = new (class {
    get ttl(): string {
      return "1h";
    }
  })();
  await carts.resolve("k", () => "v", options);
  assert((await carts.entry("k"))!.version.expires_ms !== undefined);
  await assertRejects(() => kv.transaction({ then: [] }, options as object), QuartetError, '"ttl"');
  assertEquals(await carts.deleteRange({ prefix: "k", limit: undefined } as object), 1);
  assertEquals(await kv.withLock("l", { level: undefined } as object, () => 1), 1);
});

Deno.test("A listing or a watch uses its second argument", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  for (const key of ["u/1", "u/2", "v"]) await kv.put(key, "x");
  assertEquals(await Array.fromAsync(kv.keys("u/", { limit: 1 })), ["u/1"]);
  assertEquals((await Array.fromAsync(kv.scan({ prefix: "u/" }, { after: "u/1" }))).length, 1);
  assertEquals(await kv.count("u/", { before: "u/2" }), 1);
  assert((await kv.watch("u/", { signal: AbortSignal.abort() }).next()).done);
});

Deno.test("A lazy client is made while the cluster is down, fails within its limit, and connects later", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
  cluster.fault({ kind: "kill", replicas: ["r1", "r2", "r3"] });
  const kv = await cluster.connect({ lazy: true, timeout_ms: 1000 });
  const beginMs = cluster.nowMs;
  assert((await assertRejects(() => kv.put("k", "early"), QuartetError)).definite);
  assert(cluster.nowMs - beginMs <= 1050);
  cluster.heal();
  await kv.put("k", "late", { timeout_ms: 10_000 });
  assertEquals(await kv.get("k"), "late");
});

Deno.test("H35 the first write of a lazy client has a deadline, even if no heartbeat was answered yet", async () => {
  await using cluster = await SimCluster.start({ replicas: 1 });
  cluster.fault({ kind: "kill", replicas: ["r1"] });
  const kv = await cluster.connect({ lazy: true });
  // The first heartbeat fails, and the next one follows after two seconds.
  await cluster.advance(100);
  cluster.heal();
  await cluster.advance(500);
  const { attempt: send } = SimSockets.prototype;
  const writes: Request[] = [];
  SimSockets.prototype.attempt = function (attempt, done): void {
    if (attempt.request.op === "put") writes.push(attempt.request);
    send.call(this, attempt, done);
  };
  await kv.put(7, "v").finally(() => SimSockets.prototype.attempt = send);
  assertEquals(writes.map((write) => "deadline_stamp" in write && typeof write.deadline_stamp), ["number"]);
});

Deno.test("A call of a lazy client names a missing secret", async () => {
  await using replica = new ScriptedReplica(() => RECEIPT);
  replica.needsSecret = true;
  await using kv = await connect({ addresses: [replica.address, replica.address].join(), lazy: true });
  assertEquals((await assertRejects(() => kv.get("k"), QuartetError)).code, "unauthorized");
});

Deno.test("connect refuses an option of a call, and the name of a keyspace that is undefined", async () => {
  await using replica = new ScriptedReplica(() => RECEIPT);
  for (const option of [{ ttl: "1h" }, { prefix: "test/" }, { keyspace: undefined }]) {
    const open = async (): Promise<void> =>
      (await connect({ addresses: replica.address, ...option })).close();
    await assertRejects(open, TypeError, Object.keys(option)[0]);
  }
  await using cluster = await SimCluster.start({ replicas: 1 });
  await assertRejects(() => cluster.connect({ keyspace: undefined }), TypeError, "keyspace is undefined");
});

Deno.test("Each method refuses an argument after its last one", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const withSurplus = (...surplus: unknown[]): KvClient =>
    new Proxy(kv, {
      get: (_, name) => (...given: unknown[]) => Reflect.get(kv, name).call(kv, ...given, ...surplus),
    });
  // These calls leave out the second argument.
  const listings = ["keys", "scan", "count", "watch"];
  for (const surplus of [[{ ttl: "1m" }], [undefined, { ttl: "1m" }]]) {
    for (const method of Object.keys(callsWith(kv, {}))) {
      const client = listings.includes(method) ? withSurplus({}, ...surplus) : withSurplus(...surplus);
      const call = method === "resolve"
        ? () => client.resolve("k", () => null, {})
        : Reflect.get(callsWith(client, {}), method);
      await assertRejects(async () => await call(), QuartetError, `${method} takes`);
    }
  }
  await assertRejects(() => withSurplus(60).put("k", "v", {}), QuartetError, "put takes");
  const queue = kv.queue("mails");
  await assertRejects(
    () => Reflect.apply(queue.add, queue, [1, {}, { delay: 5 }]),
    QuartetError,
    "queue.add takes",
  );
  const options = { addresses: "127.0.0.1:1", lazy: true };
  await assertRejects(() => Reflect.apply(connect, undefined, [options, { keyspace: "a" }]), TypeError);
  assertEquals(await kv.count(), 0);
  await withSurplus(undefined, null).put("k", "v", {});
  for (const client of await Promise.all([options].map(connect))) client.close();
  assert(await withSurplus("SIGTERM", 15).drain({}));
});
