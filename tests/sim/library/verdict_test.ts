/** The verdict of a simulated cluster on the calls of its applications. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import type { Model } from "../../../src/checker/judge.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ONE = { level: "ONE" } as const;
const MODELS = ["linearizable", "quorum", "sessions", "causal"] as const;

function start(table: Record<string, unknown> = {}): Promise<SimCluster> {
  return SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text", ...table }, other: {} } });
}

function assertVerdict(cluster: SimCluster, model: Model, outcome: string, words = ""): void {
  const verdict = cluster.verdict(model);
  assertEquals(verdict.outcome, outcome, `${model}: ${verdict.sentence}`);
  assertStringIncludes(verdict.sentence, words);
}

/** Returns a client whose coordinator has missed the second put of "old", and the only put of "new". */
async function connectToStale(cluster: SimCluster): Promise<KvClient> {
  const kv = await cluster.connect();
  const { coordinator } = await kv.put("old", "1", { level: "ALL" });
  cluster.partition([coordinator]);
  const through = coordinator === "r1" ? "r2" : "r1";
  await cluster.put("new", "2", { through });
  await cluster.put("old", "2", { through });
  return kv;
}

const STALE_READS: Record<string, (kv: KvClient) => Promise<unknown>> = {
  "get of a missing key": (kv) => kv.get("new", ONE),
  "getJson through a handle": (kv) => kv.keyspace("main", ONE).getJson("old"),
  "batch": (kv) => kv.batch([{ op: "get", key: "old" }, { op: "get", key: "none" }], ONE),
  "scan": (kv) => Array.fromAsync(kv.scan("old", ONE)),
  "scan whose entries the application changes": async (kv) => {
    for await (const entry of kv.scan("old", ONE)) Object.assign(entry, { value: "2" });
  },
  "listing of keys": (kv) => Array.fromAsync(kv.keys("new", ONE)),
  "count that misses a key": (kv) => kv.count("new", ONE),
};

for (const [name, read] of Object.entries(STALE_READS)) {
  Deno.test(`A stale ${name} violates linearizability`, async () => {
    await using cluster = await start();
    await read(await connectToStale(cluster));
    assertVerdict(cluster, "linearizable", "violated");
  });
}

Deno.test("A listing without values is no violation if the key exists, and is one if the key was deleted", async () => {
  await using cluster = await start();
  const kv = await connectToStale(cluster);
  assertEquals(await kv.count("old", ONE), 1);
  assertVerdict(cluster, "linearizable", "unknown", "without their values");

  await using other = await start();
  const lister = await other.connect();
  const { coordinator } = await lister.put("gone", "1", { level: "ALL" });
  other.partition([coordinator]);
  await other.delete("gone", { through: coordinator === "r1" ? "r2" : "r1" });
  assertEquals(await lister.count("gone", ONE), 1);
  assertVerdict(other, "linearizable", "violated");
});

Deno.test("A count that misses a put after a delete passes no model", async () => {
  await using cluster = await start();
  await cluster.delete("new", { level: "ALL" });
  assertEquals(await (await connectToStale(cluster)).count("new", ONE), 0);
  assertVerdict(cluster, "linearizable", "violated");
  assertVerdict(cluster, "sessions", "unknown", "tombstones");
});

Deno.test("Without a keyspace, the verdict takes the only one in use, or names those that it leaves out", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "other" });
  const { coordinator } = await kv.put(7, "old", { level: "ALL" });
  cluster.partition([coordinator]);
  await cluster.put(7, "new", { keyspace: "other", through: coordinator === "r1" ? "r2" : "r1" });
  assertEquals(await kv.get(7, ONE), "old");
  assertVerdict(cluster, "linearizable", "violated");
  await kv.keyspace("main").put("log", "x", ONE);
  assertVerdict(cluster, "linearizable", "ok", "only keyspace main was judged, not other");
  assertEquals(cluster.verdict("linearizable", "other").outcome, "violated");
});

Deno.test("A stale get of the cluster itself is a violation, even directly after the put", async () => {
  await using cluster = await start();
  cluster.partition(["r3"]);
  await cluster.put("a", "1", { through: "r1" });
  await cluster.get("a", { level: "ONE", through: "r3" });
  assertVerdict(cluster, "linearizable", "violated");
});

Deno.test("Counters, conditions, transactions and locks of a strong keyspace pass", async () => {
  await using cluster = await start({ mode: "strong" });
  const [kv, rival] = [await cluster.connect(), await cluster.connect()];
  await Promise.all([kv, rival, kv, rival].map((each) => each.increment("n", 2)));
  await kv.increment("n", -8);
  await kv.increment("n");
  await Promise.all([kv.increment("m", 1, { ttl: "1h" }), rival.increment("m", 1, { ttl: "1h" })]);
  await Promise.all([kv.cas("seat", undefined, "kv"), rival.cas("seat", undefined, "rival")]);
  const seat = await kv.entry("seat");
  await Promise.all([kv.cas("seat", seat, "x"), rival.cas("seat", seat, "x")]);
  await kv.cas("seat", "x", null);
  const then = [{ op: "put", key: "a", value: "5" }, { op: "increment", key: "m", by: 1 }] as const;
  const move = { if: [{ key: "n", value: "1" }], then: [...then, { op: "delete", key: "n" }] } as const;
  await Promise.all([kv.transaction(move), rival.transaction({ ...move, else: [{ op: "get", key: "a" }] })]);
  await cluster.request({ op: "increment", key: "a" });
  await kv.expire("a", "1h");
  await assertRejects(() => kv.put("", "invalid"));
  await assertRejects(() => kv.transaction({ then: 5 as never }));
  const [lock, next] = [await kv.lock("job"), rival.lock("job")];
  await lock.release();
  await (await next).release();
  await Promise.all(["a", "m", "n", "seat"].flatMap((key) => [kv.get(key), cluster.get(key)]));
  await Array.fromAsync(kv.scan());
  assertVerdict(cluster, "linearizable", "ok", "no model checks");
  await cluster.assertConverged();
  for (const model of MODELS) {
    assert(cluster.verdict(model).outcome !== "violated", cluster.verdict(model).sentence);
  }
});

Deno.test("A strong keyspace passes the quorum model once its replicas have stored their state", async () => {
  await using cluster = await start({ mode: "strong" });
  const kv = await cluster.connect();
  for (const key of ["a", "b"]) await kv.put(key, "1");
  await kv.delete("a");
  await kv.read("a");
  assertVerdict(cluster, "quorum", "unknown", "have not stored");
  await cluster.advance(2000);
  assertVerdict(cluster, "quorum", "ok");
});

Deno.test("A read of a counter that misses an increment is a violation", async () => {
  await using cluster = await start({ mode: "strong" });
  const kv = await cluster.connect();
  await kv.increment("n");
  await cluster.advance(1000);
  const follower = ["r1", "r2"].find((id) => id !== cluster.leader)!;
  cluster.partition([follower]);
  await kv.increment("n");
  assertEquals(await cluster.get("n", { level: "ONE", through: follower }), "1");
  assertVerdict(cluster, "linearizable", "violated");
});

Deno.test("Repeated values, batches and deletes at a quorum pass every model, and are drawn", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const keys = ["p/a", "p/b", "q"];
  for (const value of [1, 2, 1]) {
    await Promise.all(keys.map((key) => kv.putJson(key, value)));
    await Promise.all(keys.map((key) => kv.getJson(key)));
  }
  await kv.session().putBytes("q", new Uint8Array([1]));
  await kv.keyspace("other").put(7, "elsewhere");
  await kv.deletePrefix("p/");
  await Promise.all(keys.map((key) => kv.get(key)));
  await cluster.assertConverged();
  for (const model of MODELS) assertVerdict(cluster, model, "ok");
  assertEquals(cluster.history("other").operations.map(({ key, value }) => [key, value]), [[
    "7",
    "elsewhere",
  ]]);
  assertStringIncludes(cluster.timeline("linearizable"), "p/b");
});

Deno.test("A scan reads only the keys in the range of each page", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await Promise.all(["a", "b/1", "b/2", "b/3", "c"].map((key) => kv.put(key, "x")));
  await Array.fromAsync(kv.scan("b/", { after: "b/1", limit: 1 }));
  await Array.fromAsync(kv.keys({ separator: "/" }));
  await cluster.assertConverged();
  for (const model of MODELS) assertVerdict(cluster, model, "ok");
});

Deno.test("Siblings that an application resolves and deletes are no lost writes", async () => {
  await using cluster = await start({ siblings: true });
  const kv = (await cluster.connect()).session();
  await kv.put("cart", "milk");
  await cluster.put("cart", "eggs");
  await kv.resolve("cart", (values) => values.join());
  await kv.put("list", "a");
  await kv.delete("list");
  await Promise.all([kv.get("cart"), kv.get("list")]);
  await cluster.assertConverged();
  for (const model of ["quorum", "sessions", "causal"] as const) assertVerdict(cluster, model, "ok");
  await Array.fromAsync(kv.scan());
  assertVerdict(cluster, "quorum", "ok");
});

Deno.test("Two sessions of one client are judged apart", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const { coordinator } = await kv.put("a", "1", { level: "ALL" });
  cluster.fault({ kind: "slow_link", replicas: ["r1", "r2", "r3"], delayMs: 200 });
  await cluster.put("a", "2", { level: "ONE", through: coordinator === "r1" ? "r2" : "r1" });
  await Promise.all([kv.session().get("a", ONE), kv.session().put("b", "1", ONE)]);
  const sessions = cluster.history().operations.map(({ session }) => session);
  assertEquals(new Set(sessions).size, 4);
  assertVerdict(cluster, "sessions", "ok");
});

Deno.test("Expiry makes the verdict unknown only if a clock was wrong, and hides no violation", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("token", "t", { ttl: "2s" });
  assertVerdict(cluster, "linearizable", "ok");
  await cluster.ask({ op: "put", keyspace: "main", key: "plain", value: "p", ttl_ms: 100, level: "ALL" });
  await cluster.advance(2100);
  assertEquals(await kv.get("plain"), undefined);
  assertEquals(await kv.get("token"), undefined);
  for (const model of MODELS) assertVerdict(cluster, model, "ok");
  cluster.fault({ kind: "clock", replicas: ["r1"] });
  for (const model of MODELS) {
    assertVerdict(cluster, model, "unknown", "2 keys cannot be judged: token may have expired");
  }
  await (await connectToStale(cluster)).get("old", ONE);
  assertVerdict(cluster, "linearizable", "violated", "old");
});

Deno.test("Writes in progress may have happened, and an open increment cannot be judged", async () => {
  await using cluster = await start({ mode: "strong" });
  const kv = await cluster.connect();
  await kv.put("a", "1");
  const writes = [kv.put("a", "2"), kv.transaction({ then: [{ op: "put", key: "b", value: "2" }] })];
  await cluster.advance(0);
  cluster.pauseClient(kv, 1000);
  await cluster.advance(200);
  assertEquals([await cluster.get("a"), await cluster.get("b")], ["2", "2"]);
  assertVerdict(cluster, "linearizable", "ok");
  const increment = kv.increment("a");
  assertVerdict(cluster, "linearizable", "unknown", "increment");
  await Promise.all([...writes, increment]);
  assertVerdict(cluster, "linearizable", "ok");
});

Deno.test("An application may change the objects that it has passed or received", async () => {
  await using cluster = await start({ mode: "strong" });
  const kv = await cluster.connect();
  const [put, expectation] = [{ op: "put" as const, key: "", value: "1" }, { value: "1" }];
  const condition = { key: "", absent: true as const };
  await Promise.all(["a", "b"].map((key) => {
    put.key = condition.key = key;
    return kv.transaction({ if: [condition], then: [put] });
  }));
  const swap = kv.cas("a", expectation, "2");
  expectation.value = "other";
  await swap;
  // JavaScript can leave out `by`, and ignores `readonly`.
  const { results } = await kv.transaction({ then: [{ op: "increment", key: "b" } as never] });
  (results as unknown[]).pop();
  for await (const entry of kv.scan("")) Object.assign(entry, { key: "x", value: {} });
  assertEquals([await kv.get("a"), await kv.get("b")], ["2", "2"]);
  assertVerdict(cluster, "linearizable", "ok");
});

Deno.test("The manual prints the example of a verdict as it is tested", async () => {
  const read = (path: string): Promise<string> => Deno.readTextFile(new URL(path, import.meta.url));
  const example = (await read("verdict_example_test.ts")).split("\n").slice(1).join("\n");
  assertStringIncludes(await read("../../../src/manual/proving.md"), example);
});

for (const mode of ["strong", "eventual"]) {
  Deno.test(`Each key of a put_many or get_many that a test sends is judged (${mode})`, async () => {
    await using cluster = await start(mode === "strong" ? { mode } : { default_level: "QUORUM" });
    await cluster.request({ op: "put_many", entries: [["a", "1"], ["b", "2"], ["c", "3"]] });
    await cluster.request({ op: "put_many", entries: [["a", "4"], ["b"], ["", "5"]] });
    await cluster.request({ op: "get_many", keys: ["a", "c", "none"], versions: true });
    await (await cluster.connect()).deletePrefix("c");
    await cluster.get("c");
    await cluster.advance(3000);
    for (const model of ["linearizable", "quorum"] as const) assertVerdict(cluster, model, "ok");
    cluster.partition(["r3"]);
    await cluster.advance(3000);
    await cluster.request({ op: "put_many", entries: [["a", "6"]] }, { through: "r1" });
    await cluster.request({ op: "get_many", keys: ["a"], versions: true, ...ONE }, { through: "r3" });
    assertVerdict(cluster, "linearizable", "violated");
  });
}
