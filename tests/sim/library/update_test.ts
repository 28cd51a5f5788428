/** `update` and `updateJson` on a simulated cluster. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

function start(): Promise<SimCluster> {
  return SimCluster.start({ seed: 1, replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } });
}

const add = (n = 0): number => n + 1;
const never = (): Promise<string> => new Promise(() => {});

Deno.test("An update writes its result, deletes for null, and writes nothing for undefined or an error", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  assertEquals(await kv.update("k", (value) => Promise.resolve(value ?? "1")), "1");
  const before = await kv.entry("k");
  assertEquals(await kv.updateJson<number>("k", () => {}), 1);
  await assertRejects(() => kv.update("k", () => Promise.reject(new RangeError())), RangeError);
  await assertRejects(() => kv.updateJson("k", () => NaN), TypeError);
  await assertRejects(() => kv.update("k", () => 2 as never), QuartetError, "value");
  assertEquals(await kv.entry("k"), before);
  assertEquals([await kv.updateJson("k", () => null), await kv.get("k")], [undefined, undefined]);
});

for (const [count, triesMax] of [[1, 200], [10, 500]] as const) {
  Deno.test(`200 updates from ${count} clients take at most ${triesMax} tries, and keep the expiry time`, async () => {
    await using cluster = await start();
    const clients = await Promise.all(Array.from({ length: count }, () => cluster.connect()));
    const kv = clients[0]!;
    await kv.update("n", () => "0", { ttl: "1m" });
    const expiresMs = (await kv.entry("n"))!.version.expires_ms!;
    let tries = 0;
    const counted = (n?: number): number => (tries++, add(n));
    await Promise.all(Array.from({ length: 200 }, (_, at) => clients[at % count]!.updateJson("n", counted)));
    const { value, version } = (await kv.entry("n"))!;
    assertEquals([value, version.expires_ms], ["200", expiresMs]);
    assert(tries <= triesMax, `${tries} tries`);
    await kv.updateJson("n", add, { ttl: "1h" });
    assert((await kv.entry("n"))!.version.expires_ms! > expiresMs);
  });
}

Deno.test("An update ends at its time limit, its signal or close, in its turn or before it", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const abort = new AbortController();
  const first = kv.update("k", never, { signal: abort.signal });
  const late = await assertRejects(() => kv.update("k", () => "late", { timeout_ms: 500 }), QuartetError);
  assertEquals([late.code, late.failure.definite], ["timeout", true]);
  abort.abort();
  await assertRejects(() => first, QuartetError, "aborted");
  await assertRejects(() => kv.update("k", never), QuartetError, "wrote nothing");
  assertEquals(await kv.updateJson("k", add), 1);
  await assertRejects(() => kv.update("k", () => (kv.close(), never())), QuartetError, "closed");
});

Deno.test("A drain lets started updates end, and refuses new ones", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const updates = Promise.all([1, 2, 3].map(() => kv.updateJson("n", add)));
  const drained = kv.drain();
  await assertRejects(() => kv.updateJson("n", add), QuartetError);
  await drained;
  assertEquals(await updates, [1, 2, 3]);
});

Deno.test("Updates wait for as long as the functions of earlier ones throw", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  const soldOut = (): Promise<never> =>
    cluster.advance(1000).then(() => Promise.reject(new RangeError("sold out")));
  await Promise.all(
    Array.from({ length: 8 }, () => assertRejects(() => kv.update("k", soldOut), RangeError)),
  );
});

/** Delays every message between replicas, so that a few hundred calls make a long backlog. */
function slowLinks(cluster: SimCluster, delayMs: number): void {
  cluster.fault({ kind: "slow_link", replicas: ["r2"], peers: ["r1"], delayMs });
  cluster.fault({ kind: "slow_link", replicas: ["r3"], peers: ["r1", "r2"], delayMs });
}

for (const options of [{}, { timeout_ms: 4000 }]) {
  Deno.test(`A backlog of updates outlasts the time limit, and none fails: ${JSON.stringify(options)}`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect(options);
    await kv.put("first", "1");
    slowLinks(cluster, 350);
    const beginMs = cluster.nowMs;
    // The second update of a key waits for the first, which waits in the queue.
    const sums = await Promise.all(
      Array.from({ length: 800 }, (_, at) => kv.updateJson(`k${at % 700}`, add)),
    );
    assertEquals(sums, [...Array(700).fill(1), ...Array(100).fill(2)]);
    assert(cluster.nowMs - beginMs > 5000, "the backlog was too short to show anything");
  });
}

Deno.test("Updates of one key outlast a client's timeout_ms while the earlier ones end", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ timeout_ms: 500 });
  await kv.put("first", "1");
  slowLinks(cluster, 10);
  const beginMs = cluster.nowMs;
  const sums = await Promise.all(Array.from({ length: 50 }, () => kv.updateJson("n", add)));
  assertEquals(sums.at(-1), 50);
  assert(cluster.nowMs - beginMs > 1000, "the line was too short to show anything");
});

Deno.test("Neither its conflicts, nor its function, nor other calls restart the limit of an update", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const beginMs = cluster.nowMs;
  const overwrite = async (): Promise<string> => {
    await cluster.advance(300);
    await kv.increment("k");
    return "0";
  };
  const error = await assertRejects(() => kv.update("k", overwrite, { timeout_ms: 2000 }), QuartetError);
  assertEquals([error.code, error.definite], ["timeout", true]);
  assert(cluster.nowMs - beginMs < 2100, `it took ${cluster.nowMs - beginMs} ms`);
});

Deno.test("An update that always meets a conflict ends, although each of its writes waits in a queue", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  let callCount = 0;
  const others: Promise<unknown>[] = [];
  const overwrite = async (): Promise<string | undefined> => {
    if (++callCount > 6) return undefined;
    // After this pause the window is small again, so the write of the update waits for the puts.
    await cluster.advance(1200);
    for (let at = 0; at < 100; at++) others.push(kv.put(at === 0 ? "k" : `other${at}`, "1"));
    return "0";
  };
  const error = await assertRejects(() => kv.update("k", overwrite, { timeout_ms: 3000 }), QuartetError);
  assertEquals([error.code, error.definite, callCount], ["timeout", true, 3]);
  await Promise.all(others);
});

Deno.test("An update does not send a write for whose answer no time is left", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("k", "old");
  slowLinks(cluster, 50);
  const endMs = cluster.nowMs + 2000;
  const late = (): Promise<string> => cluster.advance(endMs - 5 - cluster.nowMs).then(() => "new");
  const error = await assertRejects(() => kv.update("k", late, { timeout_ms: 2000 }), QuartetError);
  assertEquals([error.code, error.definite], ["timeout", true]);
  await cluster.advance(1000);
  assertEquals(await kv.get("k"), "old");
});

Deno.test("The default limit of an update leaves out a freeze of the program", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const block = async (n?: number): Promise<number> => {
    cluster.pauseClient(kv, 8000);
    await cluster.advance(8000);
    return add(n);
  };
  assertEquals(await Promise.all([kv.updateJson("n", block), kv.updateJson("n", add)]), [1, 2]);
});

Deno.test("The functions of many updates can make calls of their own", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const draw = async (): Promise<string> => String(await kv.increment("tickets"));
  const tickets = await Promise.all(Array.from({ length: 200 }, (_, at) => kv.update(`k${at}`, draw)));
  assertEquals(new Set(tickets).size, 200);
});

Deno.test("After a write with an unknown outcome, an update does not call its function again", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("k", "old");
  let callCount = 0;
  const change = (): string => {
    callCount++;
    cluster.fault({ kind: "pause", replicas: ["r1", "r2", "r3"], forMs: 8000 });
    return "new";
  };
  const error = await assertRejects(() => kv.update("k", change), QuartetError);
  assertEquals([error.definite, callCount], [false, 1]);
});

Deno.test("In an eventual keyspace an update asks for a strong one, and a wrong key is named as such", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { main: { keys: "text" }, slots: { keys: "byte", mode: "strong" } },
  });
  const kv = await cluster.connect({ keyspace: "main" });
  const error = await assertRejects(() => kv.update("k", never), QuartetError, 'mode = "strong"');
  assertEquals([error.code, error.definite], ["malformed_request", true]);
  assert(!/level|LINEARIZABLE/.test(error.message), error.message);
  const wrongKey = await assertRejects(() => kv.keyspace("slots").update("k", never), QuartetError);
  assert(!wrongKey.message.includes("strong"), wrongKey.message);
});
