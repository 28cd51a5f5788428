/** Options without an effect, second arguments, and clients that connect later. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { connect } from "../../../src/client/library/connect.ts";
import { KvClient } from "../../../src/client/library/kv_client.ts";
import { type Method, OPTIONS_OF } from "../../../src/client/library/options.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { SimSockets } from "../../../src/sim/world/sim_sockets.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { warningsOf } from "../../harness/warnings.ts";
import { RECEIPT, ScriptedReplica } from "./scripted_replica.ts";

const KEYSPACE = { ledger: { keys: "text", mode: "strong" }, carts: { keys: "text", siblings: true } };

/** A call of each method that leaves the client open, with these options. `deleteRange` and `withLock` refuse instead of warning. */
function callsWith(
  kv: KvClient,
  options: object,
): Record<Exclude<Method, "connect" | "drain" | "deleteRange" | "withLock">, () => unknown> {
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
    lock: async () => await (await kv.lock("l", options)).release(),
    tryLock: async () => await (await kv.tryLock("l", options))!.release(),
    keepAlive: async () => await (await kv.keepAlive("a", "v", options)).release(),
    register: async () => await (await kv.register("a", "v", options)).release(),
    keys: () => Array.fromAsync(kv.keys(options)),
    scan: () => Array.fromAsync(kv.scan(options)),
    count: () => kv.count(options),
    watch: () => kv.watch(options).return(),
  };
}

Deno.test("Each method warns once, under its own name, of an option that only others take", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const methods = Object.getOwnPropertyNames(KvClient.prototype);
  assertEquals(methods.filter((name) => !(name in OPTIONS_OF)), ["sessionToken", "close"]);
  for (const [method, call] of Object.entries(callsWith(kv, { discover: false }))) {
    const expected = `${method}: discover has no effect; it is an option of connect`;
    assertEquals([await warningsOf(call), await warningsOf(call)], [[expected], []]);
  }
  const warnings = await warningsOf(async () => {
    for (const call of Object.values(callsWith(kv, { ttl: "1h" }))) await call();
  });
  assertEquals(
    warnings.map((text) => text.split(":")[0]).join(" "),
    "keyspace session delete transaction expire deletePrefix keys scan count watch",
  );
});

Deno.test("A listing or a watch uses its second argument, and warns of the rest", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  for (const key of ["u/1", "u/2", "v"]) await kv.put(key, "x");
  assertEquals(await Array.fromAsync(kv.keys("u/", { limit: 1 })), ["u/1"]);
  assertEquals((await Array.fromAsync(kv.scan({ prefix: "u/" }, { after: "u/1" }))).length, 1);
  assertEquals(await kv.count("u/", { before: "u/2" }), 1);
  assert((await kv.watch("u/", { signal: AbortSignal.abort() }).next()).done);
  const wrong = [
    3,
    "ONE",
    [],
    { tmeout_ms: 1 },
    { limit: -1, key: "", prefix: "u", keyspace: null, after: 0 },
    { level: "SOME", timeout_ms: 0, signal: 1, separator: "", before: null, renewals: 1, onReset: 1 },
  ] as object[];
  const warnings = await warningsOf(async () => {
    for (const second of wrong) {
      assertEquals(await Array.fromAsync(kv.keys("u/", second)), ["u/1", "u/2"]);
      assertEquals((await Array.fromAsync(kv.scan("u/", second))).length, 2);
      assertEquals(await kv.count("u/", second), 2);
      const changes = kv.watch({ prefix: "u/", after: "0" }, second);
      assertEquals((await changes.next()).value?.key, "u/1");
      await changes.return();
    }
  });
  assertStringIncludes(warnings.join("\n"), "keys: tmeout_ms has no effect; did you mean timeout_ms?");
  assertEquals(warnings.filter((text) => text.startsWith("count")).length, 14);
});

Deno.test("A listing leaves out what its keyspace refuses in the second argument", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  for (const key of ["u/1", "u/2"]) await kv.put(key, "x");
  const warnings = await warningsOf(async () => {
    assertEquals(await Array.fromAsync(kv.keys("u/", { level: "QUORUM", after: "u/1" })), ["u/2"]);
    assertEquals(await kv.count("u/", { level: "QUORUM" }), 2);
    assertEquals((await Array.fromAsync(kv.scan("", { after: 0, limit: 1 }))).length, 1);
    await assertRejects(() => kv.keys({ level: "QUORUM" }, { after: "u/1" }).next(), QuartetError);
  });
  assertEquals(warnings.length, 3);
  assertStringIncludes(warnings[0]!, "allowed: LINEARIZABLE, ONE");
});

Deno.test("A signal or a date in the place of the options causes a warning", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  const warnings = await warningsOf(async () => {
    await kv.watch("u/", AbortSignal.abort() as object).return();
    await kv.put("k", "v", new Date() as object);
  });
  assertEquals(warnings.map((text) => text.split(" has")[0]), ["watch: the AbortSignal", "put: the Date"]);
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

Deno.test("Emptying the default keyspace causes a warning if an unset name has chosen it", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
  const warningsIn = (kv: KvClient) =>
    warningsOf(async () => {
      await kv.put("k", "v");
      assertEquals(await kv.deleteRange({ all: true }), 1);
    });
  assertEquals(await warningsIn(await cluster.connect()), []);
  assertEquals(await warningsIn(await cluster.connect({ level: undefined })), []);
  const unnamed = await cluster.connect({ keyspace: undefined });
  assertEquals(await warningsIn(unnamed.keyspace("ledger")), []);
  assertEquals(await warningsIn(unnamed), [
    "deleteRange empties the default keyspace, because connect() got undefined instead of the name of a keyspace",
  ]);
  assertEquals(await warningsIn(unnamed), []);
});
