/** The manual's recipes for watches. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { Readable } from "node:stream";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { Lock } from "../../../src/client/library/exports.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETUP = { replicas: 1, keyspace: { main: { keys: "text" } } };

/** A function as the manual prints it. */
function recipe(name: string, kv: KvClient, page = "watches"): (...values: unknown[]) => Promise<void> {
  const [source] = new RegExp(`^async function ${name}[^]*?^}$`, "m").exec(manualPage(page)!)!;
  return new Function("kv", "Readable", `return ${source}`)(kv, Readable);
}

Deno.test("A cache and the manual's worker survive a restart of their replica", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  for (const key of ["task/a", "task/b"]) await kv.put(key, "v");
  const copy = await kv.cache("task/");
  const handled = new Set<string>();
  const stop = new AbortController();
  const running = recipe("work", kv)(({ key }: { key: string }) => handled.add(key), stop.signal);
  await cluster.advance(500);
  cluster.pauseClient(kv, 3000);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 100 });
  await cluster.advance(2000);
  await cluster.delete("task/a");
  await cluster.put("task/c", "v");
  await cluster.advance(5000);
  stop.abort();
  await running;
  assertEquals([...copy.keys()], ["task/b", "task/c"]);
  assertEquals([...handled], ["task/a", "task/b", "task/c"]);
});

Deno.test("The manual's worker resumes with a job that failed after later ones were done", async () => {
  await using cluster = await SimCluster.start({
    ...SETUP,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  const shift = async (failing?: string): Promise<string> => {
    let done = "";
    const stop = new AbortController();
    const handle = async ({ value }: { value: string }): Promise<void> => {
      await cluster.advance(value === failing ? 200 : 10);
      if (value === failing) throw new Error("job failed");
      done += value;
    };
    await Promise.all([
      recipe("work", kv)(handle, stop.signal),
      cluster.advance(500).then(() => stop.abort()),
    ]);
    return done;
  };
  await kv.put("task/a", "a");
  assertEquals(await shift(), "a");
  for (const name of "bcde") await kv.put(`task/${name}`, name);
  await assertRejects(() => shift("c"), Error, "job failed");
  assertEquals(await shift(), "cde");
});

Deno.test("The manual's leaders take turns, outlast an outage, and shut down without an error", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const leading = new Set<number>();
  let termCount = 0;
  const instances = await Promise.all([0, 1, 2].map(async (number) => {
    const kv = await cluster.connect();
    const stop = new AbortController();
    const work = async (signal: AbortSignal): Promise<void> => {
      termCount++;
      assertEquals(leading.add(number).size, 1);
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
      leading.delete(number);
      if (number !== 1) signal.throwIfAborted();
    };
    return { stop, ended: recipe("lead", kv, "recipes")("scheduler", work, stop.signal) };
  }));
  await cluster.advance(1000);
  cluster.fault({ kind: "kill", replicas: ["r1", "r2", "r3"], forMs: 30_000 });
  await cluster.advance(25_000);
  assertEquals([leading.size, termCount], [0, 1]);
  await cluster.advance(25_000);
  const [first] = leading;
  instances[first!]!.stop.abort();
  await cluster.advance(500);
  assertEquals([leading.size, leading.has(first!), termCount], [1, false, 3]);
  for (const { stop } of instances) stop.abort();
  await Promise.all(instances.map(({ ended }) => ended));
});

Deno.test("The manual's leader runs again after an outage has failed its write, but not after its own error", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  let termCount = 0;
  const work = async (signal: AbortSignal, { condition }: Lock): Promise<void> => {
    if (++termCount === 2) throw new Error("its own");
    while (!signal.aborted) {
      await kv.transaction({ if: [condition], then: [{ op: "increment", key: "beats", by: 1 }] });
      await cluster.advance(200);
    }
  };
  const leading = recipe("lead", kv, "recipes")("scheduler", work, new AbortController().signal);
  const ended = assertRejects(() => leading, Error, "its own");
  await cluster.advance(1000);
  cluster.fault({ kind: "pause", replicas: ["r2", "r3"], forMs: 15_000 });
  await ended;
});

Deno.test("The manual's leader keeps its lock after `work` has returned, until the signal aborts", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  const signals: AbortSignal[] = [];
  const stop = new AbortController();
  const ended = recipe("lead", kv, "recipes")(
    "scheduler",
    (signal: AbortSignal) => signals.push(signal),
    stop.signal,
  );
  await cluster.advance(1000);
  assertEquals([signals.length, signals[0]!.aborted, await kv.tryLock("scheduler")], [1, false, undefined]);
  stop.abort();
  await ended;
  assertEquals(await kv.count("lock/"), 0);
});

Deno.test("The manual's registry keeps its backends through an outage, and then drops the dead one", async () => {
  await using cluster = await SimCluster.start({
    ...SETUP,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  await kv.put("api/dead", "10.0.0.4", { ttl: "10s" });
  await kv.register("api/live", "10.0.0.5", { ttl: "10s" });
  const cache = await kv.cache("api/");
  const backends = new Map<string, string>();
  const stop = new AbortController();
  const running = recipe("followBackends", kv)(backends, stop.signal);
  await cluster.advance(500);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 60_000 });
  await cluster.advance(59_000);
  assertEquals([...cache.keys()], []);
  assertEquals([...backends.keys()], ["api/dead", "api/live"]);
  await cluster.advance(40_000);
  assertEquals([...backends], [["api/live", "10.0.0.5"]]);
  stop.abort();
  await running;
});
