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
  await assertRejects(() => kv.update("k", never), QuartetError, "written nothing");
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
