/** What a watch of the library reports when it has missed changes. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { WatchChange, WatchOptions } from "../../../src/client/library/changes.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { PAGE_COUNT_MAX } from "../../../src/protocol/limits.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

/** A program that follows a watch. */
class Follower {
  readonly changes: WatchChange[] = [];
  readonly ended: Promise<unknown>;

  constructor(kv: KvClient, options: WatchOptions) {
    this.ended = Array.fromAsync(kv.watch(options), (change) => this.changes.push(change))
      .then(() => undefined, (error) => error);
  }

  /** The changes since the last call: `a` is a put, and `-a` a delete. */
  take(): string {
    return this.changes.splice(0).map(({ key, value }) => value === undefined ? `-${key}` : key).join(" ");
  }
}

function start(mode = "eventual"): Promise<SimCluster> {
  return SimCluster.start({ replicas: 1, keyspace: { main: { keys: "text", mode } } });
}

/** Deletes keys while `reader` is paused, and restarts the replica, which then has forgotten the deletes. */
async function missDeletes(cluster: SimCluster, reader: KvClient, keys: readonly string[]): Promise<void> {
  cluster.pauseClient(reader, 6000);
  // This put answers the polls that are waiting, so that they do not carry the deletes.
  await cluster.put("z", "v");
  await cluster.advance(100);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 100 });
  await cluster.advance(1500);
  for (const key of keys) await cluster.delete(key);
  await cluster.advance(1500);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 100 });
  await cluster.advance(8000);
}

for (const mode of ["eventual", "strong"]) {
  Deno.test(`Without onReset, a watch reports the deletes that it has missed, or fails: ${mode}`, async () => {
    await using cluster = await start(mode);
    const kv = await cluster.connect();
    for (const key of ["k1", "k2", "k3", "k4"]) await kv.put(key, "v");
    const able = [
      { prefix: "k", after: "0" },
      { prefix: "k", after: "0" },
      { key: "k2", after: "0" },
      { key: "k2" },
      { key: "k1" },
      { key: "absent", after: "0" },
      { prefix: "k", onReset(): void {} },
    ].map((options) => new Follower(kv, options));
    const unable = new Follower(kv, { prefix: "k" });
    await cluster.advance(200);
    await kv.delete("k4");
    await cluster.advance(200);
    for (const follower of able) follower.take();

    await missDeletes(cluster, kv, ["k2", "k3"]);
    const taken = (): string[] => able.map((follower) => follower.take());
    assertEquals(taken(), ["k1 -k2 -k3", "k1 -k2 -k3", "-k2", "-k2", "k1", "", "k1"]);
    await missDeletes(cluster, kv, ["k1"]);
    assertEquals(taken(), ["-k1", "-k1", "", "", "-k1", "", ""]);

    kv.close();
    const error = await unable.ended;
    assert(error instanceof QuartetError);
    assertEquals([unable.take(), error.code], ["-k4", "compacted"]);
    assert(error.message.includes("onReset() {}"));
  });
}

Deno.test("No cursor lets a program resume past a missed delete that it has not got yet", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await Promise.all(Array.from({ length: PAGE_COUNT_MAX + 3 }, (_, index) => kv.put(`k${index}`, "v")));
  const progress: string[] = [];
  const follower = new Follower(kv, {
    prefix: "k",
    after: "0",
    onProgress: ({ next }) => progress.push(next),
  });
  await cluster.advance(500);
  follower.take();
  progress.length = 0;
  await missDeletes(cluster, kv, ["k0", "k1"]);

  const { changes } = follower;
  assertEquals(changes.filter(({ value }) => value === undefined).map(({ key }) => key), ["k0", "k1"]);
  assert(!progress.includes("0"), "a new watch from 0 would not know the deleted keys");
  const last = changes.pop()!;
  for (const after of new Set(changes.map(({ cursor }) => cursor))) {
    await assertRejects(() => kv.watch({ prefix: "k", after }).next(), QuartetError, "onReset");
  }
  const resumed = kv.watch({ prefix: "k", after: last.cursor });
  await kv.put("key", "v");
  assertEquals((await resumed.next()).value?.key, "key");
});

Deno.test("A watch awaits onReset, and fails with its error", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("k", "v");
  let isCleared = false;
  await kv.watch({ after: "0", onReset: () => cluster.advance(500).then(() => isCleared = true) }).next();
  assert(isCleared);
  const failing = kv.watch({ after: "0", onReset: () => Promise.reject(new RangeError()) });
  await assertRejects(() => failing.next(), RangeError);
});

Deno.test("A watch that is ended while it awaits onReset yields nothing", async () => {
  await using cluster = await start();
  await cluster.put("k", "v");
  for (const end of ["close", "drain"] as const) {
    const kv = await cluster.connect();
    const next = kv.watch({ after: "0", onReset: () => new Promise(() => {}) }).next();
    await cluster.advance(200);
    await kv[end]();
    assert((await next).done, end);
  }
});
