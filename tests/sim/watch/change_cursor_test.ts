/** The cursor of each change that the library's watch yields. @module */
import { assert, assertEquals } from "@std/assert";
import { deepStrictEqual } from "node:assert";
import { Random } from "../../../src/base/random.ts";
import type { WatchChange, WatchOptions } from "../../../src/client/library/changes.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { PAGE_COUNT_MAX } from "../../../src/protocol/limits.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SEEDS = [1];
const KEYS = [..."abcdef"];

type Seen = WatchChange | "reset";

interface World extends AsyncDisposable {
  readonly cluster: SimCluster;
  readonly kv: KvClient;
  readonly isStrong: boolean;
}

async function start(mode: string, seed = 1): Promise<World> {
  const cluster = await SimCluster.start({ seed, replicas: 1, keyspace: { main: { keys: "text", mode } } });
  const kv = await cluster.connect();
  return {
    cluster,
    kv,
    isStrong: mode === "strong",
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

/** What a watch reports while no key changes. */
async function read({ cluster, kv }: World, options: WatchOptions): Promise<Seen[]> {
  const seen: Seen[] = [];
  const watch = kv.watch({ ...options, onReset: () => seen.push("reset") });
  const ended = cluster.advance(200).then(() => watch.return());
  for await (const change of watch) seen.push(change);
  await ended;
  return seen;
}

async function currentCursor(world: World): Promise<string> {
  let cursor = "";
  await read(world, { onProgress: ({ next }) => cursor = next });
  return cursor;
}

function changesIn(seen: readonly Seen[]): WatchChange[] {
  return seen.filter((each) => each !== "reset");
}

/** The cursor of a change depends on the batch in which the change came. */
function withoutCursors(seen: readonly Seen[]): WatchChange[] {
  return changesIn(seen).map((change) => ({ ...change, cursor: "" }));
}

function copyAfter(seen: readonly Seen[]): Map<unknown, string> {
  const copy = new Map<unknown, string>();
  for (const each of seen) {
    if (each === "reset") copy.clear();
    else if (each.value === undefined) copy.delete(each.key);
    else copy.set(each.key, each.value);
  }
  return copy;
}

/** Makes several writes at once, so that a batch has several revisions. */
async function writeSome({ kv, isStrong }: World, random: Random): Promise<void> {
  await Promise.all([1, 2, 3].map(() => {
    const value = String(random.below(1e6));
    const key = random.pick(KEYS);
    if (random.chance(200)) return kv.delete(key);
    if (!isStrong || random.chance(500)) return kv.put(key, value);
    const keys = KEYS.filter((each) => each === key || random.chance(300));
    return kv.transaction({ then: keys.map((key) => ({ op: "put", key, value })) });
  }));
}

async function checkEachCursor(world: World, seen: readonly Seen[]): Promise<void> {
  const stored = copyAfter(await read(world, { after: "0" }));
  await Promise.all(
    changesIn(seen).map(async (change) => {
      const doneCount = seen.indexOf(change) + 1;
      const resumed = await read(world, { after: change.cursor });
      const message = `after event ${doneCount}, with the cursor ${change.cursor}`;
      assertEquals(copyAfter([...seen.slice(0, doneCount), ...resumed]), stored, message);
      if (!world.isStrong || resumed.includes("reset")) return;
      const rest = seen.slice(doneCount);
      assertEquals(
        withoutCursors(resumed.slice(resumed.length - rest.length)),
        withoutCursors(rest),
        message,
      );
      assert(resumed.length - rest.length < KEYS.length, `at most one transaction repeats ${message}`);
    }),
  );
}

for (const mode of ["strong", "eventual"]) {
  for (const seed of SEEDS) {
    Deno.test(`Resuming from the cursor of any change skips nothing: ${mode}, seed ${seed}`, async () => {
      await using world = await start(mode, seed);
      const { cluster, kv } = world;
      const random = new Random(seed);
      for (const key of KEYS) await kv.put(key, "first");
      const seen: Seen[] = [];
      const watch = kv.watch({ after: "0", onReset: () => seen.push("reset") });
      const watching = (async () => {
        for await (const change of watch) {
          seen.push(change);
          await cluster.advance(random.below(40));
        }
      })();
      for (const restarts of [false, true]) {
        if (restarts) cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 100 });
        await cluster.advance(restarts ? 4000 : 0);
        for (let i = 0; i < 4; i++) await writeSome(world, random);
        await cluster.advance(3000);
        await checkEachCursor(world, seen);
      }
      assert(world.isStrong || seen.lastIndexOf("reset") > 0, "the restart has caused a reset");
      await Promise.all([watch.return(), watching]);
    });
  }
}

for (
  const [mode, expected] of [
    ["strong", ["bcd", "bcd", "d", ""]],
    ["eventual", [
      "abcd",
      "abcd",
      "abcd",
      "",
    ]],
  ] as const
) {
  Deno.test(`A cursor advances with each revision only in a strong keyspace: ${mode}`, async () => {
    await using world = await start(mode);
    const after = await currentCursor(world);
    for (const keys of world.isStrong ? ["a", "bc", "d"] : "abcd") {
      if (keys.length === 1) await world.kv.put(keys, "v");
      else await world.kv.transaction({ then: [...keys].map((key) => ({ op: "put", key, value: "v" })) });
    }
    const rests: string[] = [];
    for (const { cursor } of changesIn(await read(world, { after }))) {
      rests.push(changesIn(await read(world, { after: cursor })).map(({ key }) => key).join(""));
    }
    assertEquals(rests, [...expected]);
  });
}

Deno.test("After a reset, the cursor is 0 until the last value of the last page", async () => {
  await using world = await start("strong");
  await Promise.all(Array.from({ length: PAGE_COUNT_MAX + 2 }, (_, i) => world.kv.put(`k${i}`, "v")));
  const cursors = changesIn(await read(world, { after: "1.0123456789abcdef" })).map(({ cursor }) => cursor);
  assertEquals(await read(world, { after: cursors.pop()! }), []);
  assertEquals(cursors, Array(PAGE_COUNT_MAX + 1).fill("0"));
});

Deno.test("A copy of a change keeps its cursor", async () => {
  await using world = await start("strong");
  await world.kv.put("k", "v");
  const change = changesIn(await read(world, { after: "0" }))[0]!;
  const plain: unknown = {
    key: "k",
    value: "v",
    version: change.version,
    cursor: await currentCursor(world),
  };
  for (const each of [change, { ...change }, JSON.parse(JSON.stringify(change))]) {
    assertEquals(each, plain);
    deepStrictEqual(each, plain);
  }
});
