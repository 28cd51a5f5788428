/** How watches and listings of the library end, and what a watch buffers. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { WatchBuffer } from "../../../src/client/library/watch_buffer.ts";
import type { Changes } from "../../../src/protocol/reply.ts";
import type { WatchRequest } from "../../../src/protocol/request.ts";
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

const CUTS = [
  { end: "abort", at: "d", rest: "d e f g" },
  { end: "abort", at: "e", rest: "e f g" },
  { end: "close", at: "f", rest: "e f g" },
  { end: "abort", at: "g", rest: "" },
  { end: "abort and break", at: "g", rest: "d e f g" },
  { end: "break", at: "g", rest: "d e f g" },
] as const;

for (const { end, at, rest } of CUTS) {
  jobsTest(
    `After ${end} at ${at} in the batch d (e f) g, a watch resumes with ${rest || "nothing"}`,
    async (kv, cluster) => {
      let after = (await ask(cluster, {})).next;
      await kv.put("d", "job");
      await kv.transaction({ then: ["e", "f"].map((key) => ({ op: "put", key, value: "job" })) });
      await kv.put("g", "job");
      const stop = new AbortController();
      for await (
        const change of kv.watch({
          after,
          signal: stop.signal,
          onProgress: ({ next }) => after = next,
        })
      ) {
        assert(!("revision" in change));
        if (change.key !== at) continue;
        if (end === "close") kv.close();
        if (end.includes("abort")) stop.abort();
        if (end.includes("break")) break;
      }
      assertEquals((await ask(cluster, { after })).changes.map(({ key }) => key).join(" "), rest);
    },
  );
}

jobsTest("A stream that fails gets no cursor for the changes that it has read ahead", async (kv, cluster) => {
  const after = (await ask(cluster, {})).next;
  for (const key of "def") await kv.put(key, "job");
  const stop = new AbortController();
  const cursors: string[] = [];
  const watch = kv.watch({ after, signal: stop.signal, onProgress: ({ next }) => cursors.push(next) });
  await Promise.all([watch.next(), watch.next()]);
  stop.abort();
  await assertRejects(() => watch.throw(new Error("destroyed")), Error, "destroyed");
  assertEquals(cursors, []);
});

async function ask(cluster: SimCluster, request: Omit<WatchRequest, "op">): Promise<Changes> {
  const result = await cluster.request({ op: "watch", ...request });
  assert(result.ok && result.value.kind === "changes");
  return result.value.changes;
}

for (const mode of ["strong", "eventual"]) {
  Deno.test(`A replica sends revisions only on request, and only in a strong keyspace: ${mode}`, async () => {
    await using cluster = await SimCluster.start({ replicas: 1, keyspace: { main: { keys: "text", mode } } });
    const after = (await ask(cluster, {})).next;
    await cluster.put("k", "v");
    assert(!("revision" in (await ask(cluster, { after })).changes[0]!));
    assertEquals(
      "revision" in (await ask(cluster, { after, revisions: true })).changes[0]!,
      mode === "strong",
    );
  });
}

/** What the buffers of one client share. Its time stands still. */
function newClient(): ConstructorParameters<typeof WatchBuffer>[0] {
  return { watchBudget: { used: 0, openCount: 0 }, clock: { after: () => () => {} } };
}

Deno.test("Cursors alone never fill the buffer of a watch; many or large changes do, and none is dropped", async () => {
  const cursor = { changes: [], next: "1", isReset: false, isStale: false };
  const large = { key: "k", value: "x".repeat(2 ** 20) };
  for (const changes of [Array(16 * 1024).fill({ key: "k" }), Array(16).fill(large)]) {
    const buffer = new WatchBuffer(newClient(), () => () => false);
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
  const buffer = new WatchBuffer(newClient(), () => () => true);
  for (let i = 0; i < 16; i++) buffer.add(ONE_CHANGE);
  let hasRoom = false;
  const room = buffer.room().then(() => hasRoom = true);
  await settle();
  assert(!hasRoom);
  await Promise.all([buffer.first(), room]);
});

Deno.test("Changes that arrive while a page of the current values waits do not keep it waiting", () => {
  const buffer = new WatchBuffer(newClient(), () => () => false);
  const half = { ...ONE_CHANGE, changes: Array(8192).fill({ key: "k" }) };
  buffer.add(half);
  assert(!buffer.hasRoomForPage());
  buffer.add(half);
  buffer.removeFirst();
  assert(buffer.hasRoomForPage());
});

/** A buffer whose program has taken one change. */
async function begun(
  client: ReturnType<typeof newClient>,
  { isEventual = false } = {},
): Promise<WatchBuffer> {
  const buffer = new WatchBuffer(client, () => () => isEventual);
  buffer.add(ONE_CHANGE);
  await buffer.first();
  buffer.onTaken();
  return buffer;
}

function hasRoom(buffer: WatchBuffer): Promise<boolean> {
  return Promise.race([buffer.room().then(() => true), settle().then(() => false)]);
}

const QUARTER_MIB = { ...ONE_CHANGE, changes: [{ key: "k", value: "x".repeat(2 ** 18) }] };

/** Returns the MiB for which the buffer had room. */
async function fill(buffer: WatchBuffer): Promise<number> {
  let count = 0;
  for (; await hasRoom(buffer); count++) buffer.add(QUARTER_MIB);
  return count / 4;
}

Deno.test("Stalled watches share a budget, leave a whole buffer to one that is read, and free their part", async () => {
  const client = newClient();
  const buffers = await Promise.all([1, 2, 3, 4].map(() => begun(client)));
  const held: number[] = [];
  for (const buffer of buffers) held.push(await fill(buffer));
  assertEquals(held.splice(0), [16, 16, 4, 4], "watches that stall together");
  for (let i = 0; i < 3; i++) {
    buffers.push(await begun(client));
    held.push(await fill(buffers.at(-1)!));
  }
  assertEquals(held.splice(0), [16, 8, 2.5], "watches that stall later");
  const read = buffers.at(-1)!;
  for (let i = 0; i < 7; i++) {
    read.onTaken();
    held.push(await fill(read));
  }
  assertEquals(held.reduce((sum, each) => sum + each), 13.5, "the rest of a buffer that is read");
  for (const buffer of buffers) buffer.discard();
  assertEquals(client.watchBudget, { used: 0, openCount: 0 });
});

Deno.test("A watch whose program skips values pauses until the program asks, and then gives it the latest", async () => {
  const buffer = await begun(newClient(), { isEventual: true });
  buffer.add(ONE_CHANGE);
  assert(await hasRoom(buffer));
  buffer.add(ONE_CHANGE);
  assert(!await hasRoom(buffer));
  const room = buffer.room();
  buffer.removeFirst();
  const first = buffer.first();
  await room;
  const latest = { ...ONE_CHANGE, changes: [{ key: "k", value: "latest" }] };
  buffer.add(latest);
  assertEquals(await first, latest);
});
