/** How watches and listings of the library end, and what a watch buffers. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { WatchBuffer } from "../../../src/client/library/watch_buffer.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { settle } from "../../../src/sim/world/settle.ts";

function jobsTest(name: string, body: (kv: KvClient, cluster: SimCluster) => Promise<void>): void {
  Deno.test(name, async () => {
    await using cluster = await SimCluster.start({
      replicas: 1,
      keyspace: { main: { keys: "text", mode: "strong" } },
    });
    const kv = await cluster.connect();
    for (const key of "abc") await kv.put(key, "job");
    await body(kv, cluster);
  });
}

const ENDINGS = [
  { end: "abort", at: "a", seen: "a" },
  { end: "close", at: "a", seen: "a" },
  { end: "abort", at: "c", seen: "a b c progress" },
  { end: "close", at: "c", seen: "a b c progress" },
  { end: "drain", at: "a", seen: "a b c progress" },
] as const;

for (const { end, at, seen } of ENDINGS) {
  jobsTest(`After ${end} at the change ${at}, a watch has reported: ${seen}`, async (kv, cluster) => {
    const stop = new AbortController();
    const events: unknown[] = [];
    for await (
      const { key } of kv.watch({
        after: "0",
        signal: stop.signal,
        onProgress: () => events.push("progress"),
      })
    ) {
      events.push(key);
      if (key !== at) continue;
      await kv.put("buffered", "job");
      await cluster.advance(100);
      await (end === "abort" ? stop.abort() : kv[end]());
    }
    assertEquals(events.join(" "), seen);
  });
}

jobsTest("An aborted listing throws at its next item", async (kv) => {
  const stop = new AbortController();
  const listings = [kv.scan({ signal: stop.signal }), kv.keys({ signal: stop.signal })];
  for (const listing of listings) await listing.next();
  stop.abort();
  for (const listing of listings) await assertRejects(() => listing.next(), QuartetError, "aborted");
});

jobsTest("A watch reports a failure after the progress that came before it", async (kv, cluster) => {
  const stop = new AbortController();
  const events: string[] = [];
  const onFailure = (): void => stop.abort(events.push("failure"));
  const watch = kv.watch({
    key: "a",
    after: "0",
    signal: stop.signal,
    onProgress: () => events.push("progress"),
    onFailure,
  });
  for await (const _ of watch) {
    cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 60_000 });
    await cluster.advance(20_000);
  }
  assertEquals(events, ["progress", "failure"]);
});

Deno.test("Cursors alone never fill the buffer of a watch; many or large changes do, and none is dropped", async () => {
  const cursor = { changes: [], next: "1", isReset: false, isStale: false };
  const large = { key: "k", value: "x".repeat(2 ** 20) };
  for (const changes of [Array(16 * 1024).fill({ key: "k" }), Array(16).fill(large)]) {
    const buffer = new WatchBuffer(() => () => false);
    for (let i = 0; i < 20_000; i++) buffer.add(cursor);
    const batch = { ...cursor, changes };
    buffer.add(batch);
    let hasRoom = false;
    const room = buffer.room().then(() => hasRoom = true);
    for (const expected of [cursor, cursor, batch]) {
      await settle();
      const first = await buffer.first();
      assert(!hasRoom && first !== undefined && "changes" in first);
      assertEquals(first.changes.length, expected.changes.length);
      buffer.removeFirst();
    }
    await room;
  }
});

const ONE_CHANGE = { changes: [{ key: "k" }], next: "1", isReset: false, isStale: false };

Deno.test("A watch that nobody reads stops after a few changes, and goes on when its program begins", async () => {
  const buffer = new WatchBuffer(() => () => true);
  for (let i = 0; i < 16; i++) buffer.add(ONE_CHANGE);
  let hasRoom = false;
  const room = buffer.room().then(() => hasRoom = true);
  await settle();
  assert(!hasRoom);
  await Promise.all([buffer.first(), room]);
});

Deno.test("Changes that arrive while a page of the current values waits do not keep it waiting", () => {
  const buffer = new WatchBuffer(() => () => false);
  const half = { ...ONE_CHANGE, changes: Array(8192).fill({ key: "k" }) };
  buffer.add(half);
  assert(!buffer.hasRoomForPage());
  buffer.add(half);
  buffer.removeFirst();
  assert(buffer.hasRoomForPage());
});
