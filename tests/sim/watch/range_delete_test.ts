/** Watches across range deletes and other bulk work. @module */
import { assert, assertEquals } from "@std/assert";
import { watchKeys } from "../../../src/client/watch.ts";
import { batchEvents } from "../../../src/http/routes/watch_events.ts";
import { parseCursor } from "../../../src/protocol/cursor.ts";
import { PUT_MANY_MAX, WATCH_BEHIND_MS, WATCH_CHANGES_MAX } from "../../../src/protocol/limits.ts";
import type { Changes, NumberedChange } from "../../../src/protocol/reply.ts";
import type { Request, WatchRequest } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { Watcher } from "../../harness/watcher.ts";

type Asked = Omit<WatchRequest, "op"> & { readonly through?: string };

function start(replicas = 1, keys = "text"): Promise<SimCluster> {
  return SimCluster.start({ replicas, keyspace: { main: { keys, mode: "strong" } } });
}

function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, number) => prefix + String(number).padStart(5, "0"));
}

async function send(cluster: SimCluster, request: Request, through?: string): Promise<void> {
  const result = await cluster.request(request, { through });
  assert(result.ok, JSON.stringify(result));
}

async function fill(cluster: SimCluster, keys: readonly (string | number)[]): Promise<void> {
  await using kv = await cluster.connect();
  await Promise.all(keys.map((key) => kv.put(key, "v")));
}

/** One answer; undefined if the watch has to start over. */
async function poll(cluster: SimCluster, { through, ...asked }: Asked = {}): Promise<Changes | undefined> {
  const result = await cluster.request({ op: "watch", wait_ms: 0, ...asked }, { through });
  if (result.ok) return result.value.kind === "changes" ? result.value.changes : undefined;
  assertEquals(result.failure.code, "compacted");
  return undefined;
}

function namesOf(changes: readonly NumberedChange[]): string[] {
  return changes.map(({ key, removed }) => removed === "deleted" ? `-${key}` : String(key));
}

/** All changes after a cursor, or "lost". */
async function rest(cluster: SimCluster, asked: Asked): Promise<string> {
  const names: string[] = [];
  for (let { after } = asked;;) {
    const answer = await poll(cluster, { ...asked, after });
    if (answer === undefined) return "lost";
    if (answer.next === after) return names.join();
    names.push(...namesOf(answer.changes));
    after = answer.next;
  }
}

function deletes(keys: readonly string[]): string {
  return keys.map((key) => `-${key}`).join();
}

/** Fills the prefix `a/` and deletes it. Returns the cursor before the delete. */
async function deleted(cluster: SimCluster, keys: readonly string[]): Promise<string> {
  await fill(cluster, keys);
  const { next } = (await poll(cluster))!;
  await send(cluster, { op: "delete_range", prefix: "a/" });
  return next;
}

Deno.test("A watch gets each delete of a range once and in order, however many changes follow meanwhile", async () => {
  await using cluster = await start();
  const keys = keysOf("a/", WATCH_CHANGES_MAX + 100);
  await fill(cluster, keys);
  await using kv = await cluster.connect();
  const [all, some, one, other] = [{}, { prefix: "a/001" }, { key: keys.at(-1) }, { prefix: "b" }].map((
    wanted,
  ) => new Watcher((signal) => cluster.watch({ ...wanted, signal }))) as [Watcher, Watcher, Watcher, Watcher];
  await cluster.advance(100);
  const slow = kv.watch({ prefix: "a/", after: all.next });
  await send(cluster, { op: "delete_range", prefix: "a/" });
  await cluster.until(() => one.changes.length > 0, { withinMs: 100 });
  await fill(cluster, keys);
  const expected = `${deletes(keys)},${keys}`;
  const taken = [];
  while (taken.length < 2 * keys.length) taken.push((await slow.next()).value!);
  await cluster.advance(100);
  await Promise.all([slow.return(), ...[all, some, one, other].map((watcher) => watcher.end())]);
  assert(namesOf(taken).join() === expected, "the library's watch");
  assert(namesOf(all.changes).join() === expected, "the watch of all keys");
  assertEquals(namesOf(some.changes).join(), `${deletes(keys.slice(100, 200))},${keys.slice(100, 200)}`);
  assertEquals(namesOf(one.changes), [`-${keys.at(-1)}`, keys.at(-1)]);
  assertEquals([other.changes, other.resetCount], [[], 0]);
});

Deno.test("A cursor inside a range works on every replica, also on one that lags", async () => {
  await using cluster = await start(3);
  const keys = keysOf("a/é", 2 * PUT_MANY_MAX + 5);
  await fill(cluster, keys);
  const before = (await poll(cluster))!.next;
  cluster.partition(["r3"], ["r1", "r2"]);
  await cluster.advance(4000);
  await send(cluster, { op: "put", key: "b", value: "v" }, "r1");
  await send(cluster, { op: "delete_range", prefix: "a/" }, "r1");
  await cluster.advance(200);
  const earlier = (await poll(cluster, { after: before, revisions: true, through: "r1" }))!;
  assertEquals(namesOf(earlier.changes), ["b"], "an answer that ends inside a range has nothing else");
  const first = (await poll(cluster, { after: earlier.next, through: "r1" }))!;
  assertEquals(namesOf(first.changes).join(), deletes(keys.slice(0, PUT_MANY_MAX)));
  const { next: after } = (await poll(cluster, { after: first.next, through: "r3" }))!;
  cluster.heal();
  await cluster.advance(4000);
  for (const through of ["r1", "r2", "r3"]) {
    assertEquals(await rest(cluster, { after, through }), deletes(keys.slice(PUT_MANY_MAX)), through);
  }
  const { revision } = earlier.changes[0] as NumberedChange;
  const built = first.next.replace(/^\d+/, String(revision));
  assertEquals(await rest(cluster, { after: built }), deletes(keys), "the cursor of an earlier revision");
});

const EVENTS: Record<string, (cluster: SimCluster) => Promise<void>> = {
  time: (cluster) => cluster.advance(WATCH_BEHIND_MS + 2000),
  compact: (cluster) => send(cluster, { op: "compact" }),
  restart: (cluster) => {
    cluster.fault({ kind: "stop", replicas: ["r1"], forMs: 100 });
    return cluster.advance(3000);
  },
};

Deno.test("The keys of a range that is among the recent changes outlast a minute, a compact and a restart", async () => {
  const keys = keysOf("a/", 3 * PUT_MANY_MAX);
  for (const [name, happen] of Object.entries(EVENTS)) {
    await using cluster = await start();
    const after = await deleted(cluster, keys);
    await happen(cluster);
    assert(await rest(cluster, { after }) === deletes(keys), name);
    assertEquals(await rest(cluster, { after, prefix: "a/0201" }), deletes(keys.slice(2010, 2020)), name);
  }
});

Deno.test("A range that is too large to be listed displaces only one change", async () => {
  await using cluster = await start();
  await fill(cluster, keysOf("b/", WATCH_CHANGES_MAX + 1));
  const keys = keysOf("a/", 2 * PUT_MANY_MAX);
  const after = await deleted(cluster, keys);
  await send(cluster, { op: "delete_range", prefix: "b/" });
  await EVENTS.time!(cluster);
  assert(await rest(cluster, { after, prefix: "a/" }) === deletes(keys));
});

Deno.test("Once the keys of a large range are gone, only the watches that overlap it start over", async () => {
  const keys = keysOf("a/", WATCH_CHANGES_MAX - 1);
  for (const [name, happen] of Object.entries(EVENTS)) {
    if (name === "compact") continue;
    await using cluster = await start();
    await fill(cluster, ["b/1", "b/2"]);
    const after = await deleted(cluster, keys);
    // With these two keys, the first range is no longer among the recent changes.
    await send(cluster, { op: "delete_range", prefix: "b/" });
    await happen(cluster);
    const found = [];
    for (
      const wanted of [{}, { prefix: "a/0" }, { key: keys[0] }, { prefix: "b" }, { key: "b/2" }, { key: "a" }]
    ) {
      found.push(await rest(cluster, { ...wanted, after }));
    }
    assertEquals(found, ["lost", "lost", "lost", "-b/1,-b/2", "-b/2", ""], name);
  }
});

Deno.test("The tables that deleted ranges keep for watches never make a replica refuse a put", async () => {
  const segment = 256 * 1024;
  const settings = { segment_bytes: segment, value_bytes_max: 65_536, store_memory_bytes: 24 * segment };
  const keyspace = { main: { keys: "text", mode: "strong" } };
  await using cluster = await SimCluster.start({ replicas: 1, keyspace, settings });
  cluster.fault({ kind: "full_disk", replicas: ["r1"], growthBytes: 20 * segment, bytes: 1e12, forMs: 1e7 });
  await cluster.advance(1000);
  const keys = keysOf("a/", WATCH_CHANGES_MAX + 1);
  for (let round = 0; round < 7; round++) {
    for (let at = 0; at < keys.length; at += 500) {
      await send(cluster, { op: "put_many", entries: keys.slice(at, at + 500).map((key) => [key, "value"]) });
      await cluster.advance(20);
    }
    await send(cluster, { op: "delete_range", prefix: "a/" });
    await cluster.advance(1500);
  }
});

Deno.test("A slow watch keeps the range that it reads, and those that it has yet to reach", async () => {
  await using cluster = await start();
  const keys = ["a/", "b/"].flatMap((prefix) => keysOf(prefix, 2 * PUT_MANY_MAX));
  let after = await deleted(cluster, keys);
  await send(cluster, { op: "delete_range", prefix: "b/" });
  const names: string[] = [];
  while (names.length < keys.length) {
    await cluster.advance(0.7 * WATCH_BEHIND_MS);
    const answer = await poll(cluster, { after });
    assert(answer !== undefined, `the watch starts over after ${names.length} deletes`);
    names.push(...namesOf(answer.changes));
    after = answer.next;
  }
  assertEquals(names.join(), deletes(keys));
});

Deno.test("A watch that lists the current values while a range is deleted ends with the right keys", async () => {
  await using cluster = await start();
  await fill(cluster, [...keysOf("a/", 3 * PUT_MANY_MAX), ...keysOf("b/", PUT_MANY_MAX + 1)]);
  const known = new Set<unknown>();
  let scanCount = 0;
  const ask = async (request: Request): ReturnType<SimCluster["request"]> => {
    if (request.op === "scan" && ++scanCount === 3) await send(cluster, { op: "delete_range", prefix: "a/" });
    return await cluster.request(request);
  };
  for await (
    const { changes, next } of watchKeys({ ask, pause: (ms) => cluster.advance(ms) }, { after: "0" })
  ) {
    for (const { key, value } of changes) {
      if (value !== undefined) known.add(key);
      else assert(known.delete(key), `${key} is deleted, but was not listed`);
    }
    if (next !== "0") break;
  }
  assertEquals([...known], keysOf("b/", PUT_MANY_MAX + 1));
});

Deno.test("The events of a range delete have short lines, and each resumes after its last key", async () => {
  await using cluster = await start();
  const keys = keysOf("a/", PUT_MANY_MAX + 1);
  const after = await deleted(cluster, keys);
  const { changes, next } = (await poll(cluster, { after, revisions: true }))!;
  const batch = { changes: changes.map((change) => ({ ...change, of_range: true })), next };
  const events = [...batchEvents({ ...batch, isReset: false, isStale: false }, after)].map(String);
  assert(events.length > 1 && events.every(({ length }) => length < 64 * 1024));
  let count = 0;
  for (const event of events) {
    const data = JSON.parse(/^data: (.*)$/m.exec(event)![1]!);
    assertEquals(Object.keys(data.changes[0]).sort(), ["key", "removed", "version"]);
    count += data.changes.length;
    assertEquals(await rest(cluster, { after: data.next }), deletes(keys.slice(count)));
  }
});

Deno.test("A cursor points into a range of byte keys, and is refused if its key is no text", async () => {
  await using cluster = await start(1, "byte");
  await fill(cluster, [0, 7, 10, 255]);
  await send(cluster, { op: "delete_range", after: 0 });
  const { next } = (await poll(cluster))!;
  assertEquals(await rest(cluster, { after: `${next}.Nw` }), "-10,-255");
  assertEquals(parseCursor(`${next}._w`), undefined);
});
