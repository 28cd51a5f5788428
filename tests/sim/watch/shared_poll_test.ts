/** Equal watches of one client, which share their polls. @module */
import { assertEquals } from "@std/assert";
import { countMarks } from "../../../src/base/mark.ts";
import type { WatchChange, WatchOptions } from "../../../src/client/library/changes.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

/** A watch whose loop notes each value. */
class Follower {
  readonly values: (string | undefined)[] = [];
  readonly stop = new AbortController();
  cursor: string | undefined;
  resetCount = 0;

  constructor(kv: KvClient, options: WatchOptions = {}, handle = (_: WatchChange): unknown => undefined) {
    const watch = kv.watch({
      key: options.prefix === undefined ? "k" : undefined,
      signal: this.stop.signal,
      onProgress: ({ next }) => this.cursor = next,
      onReset: () => this.resetCount++,
      ...options,
    });
    this.#follow(watch, handle);
  }

  async #follow(watch: AsyncIterable<WatchChange>, handle: (change: WatchChange) => unknown): Promise<void> {
    for await (const change of watch) {
      this.values.push(change.value);
      await handle(change);
    }
  }
}

function start(mode = "strong", replicas = 3): Promise<SimCluster> {
  const main = { keys: "text", mode, replication: replicas };
  return SimCluster.start({ replicas, keyspace: { main, other: main } });
}

async function putInTurn(cluster: SimCluster, values: string): Promise<void> {
  for (const value of values) {
    await cluster.put("k", value);
    await cluster.advance(100);
  }
}

for (const mode of ["strong", "eventual"]) {
  Deno.test(`Equal watches wait with one request, and each gets every change: ${mode}`, async () => {
    const marks = new Map<string, number>();
    using _counting = { [Symbol.dispose]: countMarks(marks) };
    await using cluster = await start(mode);
    const kv = await cluster.connect();
    const followers = Array.from({ length: 20 }, () => new Follower(kv));
    await cluster.advance(100);
    // The watches may begin at different cursors, until the first change.
    await putInTurn(cluster, "a");
    marks.clear();
    await putInTurn(cluster, "bc");
    assertEquals(marks.get("watch: a poll joined"), 2 * 19);
    for (const { values } of followers) assertEquals(values, [..."abc"]);
  });
}

Deno.test("Watches of other keys, of a prefix or of another keyspace get only their own changes", async () => {
  await using cluster = await start("strong", 1);
  const kv = await cluster.connect();
  const followers = [
    new Follower(kv),
    new Follower(kv, { key: "k2" }),
    new Follower(kv, { prefix: "k" }),
    new Follower(kv.keyspace("other")),
  ];
  await cluster.advance(100);
  await kv.put("k2", "a");
  await kv.put("k", "b");
  await cluster.advance(100);
  assertEquals(followers.map(({ values }) => values), [["b"], ["a"], ["a", "b"], []]);
});

Deno.test("A watch that is aborted, stalled or never read neither delays nor ends an equal one", async () => {
  await using cluster = await start("strong", 1);
  const kv = await cluster.connect();
  const aborted = new Follower(kv);
  const stalled = new Follower(kv, {}, () => new Promise(() => {}));
  kv.watch({ key: "k" });
  const last = new Follower(kv);
  await cluster.advance(100);
  aborted.stop.abort();
  const values = "abcdefghijklmnopqrstuvwxyz";
  await putInTurn(cluster, values);
  assertEquals([aborted.values, stalled.values, last.values], [[], ["a"], [...values]]);
});

Deno.test("A watch with an earlier cursor does not join the poll of an equal one", async () => {
  await using cluster = await start("strong", 1);
  const kv = await cluster.connect();
  const first = new Follower(kv);
  await cluster.advance(100);
  const after = first.cursor;
  await putInTurn(cluster, "a");
  const behind = new Follower(kv, { after });
  await putInTurn(cluster, "b");
  assertEquals(behind.values, ["a", "b"]);
});

Deno.test("A program that alters a change does not alter it for an equal watch", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { main: { keys: "text", siblings: true } },
  });
  const kv = await cluster.connect();
  await kv.put("k", "a");
  const seen: string[] = [];
  const alter = (change: WatchChange): void => {
    seen.push(JSON.stringify(change));
    for (const part of [change, change.version!, ...change.siblings!]) Object.assign(part, { stamp: 0 });
    (change.siblings as unknown[]).pop();
  };
  for (let count = 0; count < 3; count++) new Follower(kv, {}, alter);
  await cluster.advance(100);
  await putInTurn(cluster, "b");
  assertEquals(seen, [seen[0], seen[0], seen[0]]);
});

Deno.test("A watch that joins a poll just before its end does not pause afterwards", async () => {
  await using cluster = await start("strong", 1);
  const kv = await cluster.connect();
  const first = new Follower(kv);
  await cluster.advance(100);
  first.stop.abort();
  await cluster.advance(9500);
  const late = new Follower(kv, { after: first.cursor });
  await cluster.advance(600);
  await putInTurn(cluster, "a");
  assertEquals(late.values, ["a"]);
});

Deno.test("A new watch joins no poll on a connection that the client has given up", async () => {
  const marks = new Map<string, number>();
  using _counting = { [Symbol.dispose]: countMarks(marks) };
  await using cluster = await start("strong", 1);
  const kv = await cluster.connect();
  const first = new Follower(kv);
  await cluster.advance(100);
  // After a long pause the client opens new connections, because a NAT may have dropped the old ones.
  cluster.pauseClient(kv, 6000);
  await cluster.advance(6100);
  await kv.get("k");
  new Follower(kv, { after: first.cursor });
  await cluster.advance(100);
  assertEquals(marks.get("watch: a poll joined"), undefined);
});

const IDS = ["r1", "r2", "r3"];

const FAULTS = [
  { kind: "kill", withinMs: 1500 },
  { kind: "partition", withinMs: 3000 },
  { kind: "pause", withinMs: 14_000 },
] as const;

const CASES = FAULTS.flatMap((fault) => IDS.map((faulty) => ({ ...fault, faulty })));

for (const { kind, withinMs, faulty } of CASES) {
  Deno.test(`Equal watches move on together after a ${kind} of ${faulty}`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect();
    const first = new Follower(kv);
    await cluster.advance(100);
    // These watches resume from a cursor, and so have never sent a request of their own.
    const followers = [first, ...Array.from({ length: 3 }, () => new Follower(kv, { after: first.cursor }))];
    await cluster.advance(100);
    cluster.fault({ kind, replicas: [faulty], forMs: 60_000 });
    await cluster.advance(withinMs);
    for (const value of "ab") {
      await cluster.put("k", value, { through: IDS.find((id) => id !== faulty) });
      await cluster.advance(100);
    }
    for (const { values, resetCount } of followers) assertEquals([values, resetCount], [["a", "b"], 0]);
  });
}
