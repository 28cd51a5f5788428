/** The manual's recipes for watches. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { Readable } from "node:stream";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETUP = { replicas: 1, keyspace: { main: { keys: "text" } } };

/** A function as the manual prints it. */
function recipe(name: string, kv: KvClient): (...values: unknown[]) => Promise<void> {
  const [source] = new RegExp(`^async function ${name}[^]*?^}$`, "m").exec(manualPage("watches")!)!;
  return new Function("kv", "Readable", `return ${source}`)(kv, Readable);
}

for (const keys of [[], ["a", "b"]]) {
  Deno.test(`The manual's copy in a slow store matches ${keys.length} current values`, async () => {
    await using cluster = await SimCluster.start(SETUP);
    const kv = await cluster.connect();
    for (const key of keys) await kv.put(key, "v");
    const copy = new Set(["outdated"]);
    const store = {
      clear: () => cluster.advance(50).then(() => copy.clear()),
      set: (key: string) => copy.add(key),
    };
    const stop = new AbortController();
    const stopped = cluster.advance(500).then(() => stop.abort());
    await recipe("keepCopy", kv)("", store, stop.signal);
    await stopped;
    assertEquals([...copy], keys);
    const broken = { clear: () => Promise.reject(new Error("store down")) };
    await assertRejects(() => recipe("keepCopy", kv)("", broken), Error, "store down");
  });
}

Deno.test("The manual's copy and worker survive a restart of their replica", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  for (const key of ["task/a", "task/b"]) await kv.put(key, "v");
  const copy = new Map<string, string>();
  const handled = new Set<string>();
  const stop = new AbortController();
  const running = Promise.all([
    recipe("keepCopy", kv)("task/", copy, stop.signal),
    recipe("work", kv)(({ key }: { key: string }) => handled.add(key), stop.signal),
  ]);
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
