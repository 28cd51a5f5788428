/** Tests of `src/storage/value_cache.ts`, and of keys with equal hashes in a whole store. @module */
import { assertEquals } from "@std/assert";
import { decodeText, encodeText } from "../../src/base/bytes.ts";
import { hashOf } from "../../src/storage/table/bloom.ts";
import { ValueCache } from "../../src/storage/value_cache.ts";
import { key, StoreUnderTest } from "./tested_store.ts";

/** Two keys with the same first hash. */
const [A, B] = ["costarring", "liquid"];

async function flush({ engine, time }: StoreUnderTest): Promise<void> {
  engine.reader.beforeFreeze("test", () => {});
  engine.reader.ensureFlushed("test");
  engine.flush();
  await time.run();
}

Deno.test("Keys with the same hash keep their own values in the memtable, in tables and in the cache", async () => {
  assertEquals(hashOf(key(A)).first, hashOf(key(B)).first);
  const store = await StoreUnderTest.opened();
  await store.put(A, "a");
  await flush(store);
  assertEquals([store.get(A), store.get(B)], ["a", undefined]);
  for (const round of [1, 2, 3]) {
    await store.put(A, `a${round}`);
    await store.put(B, `b${round}`);
    const expected = [`a${round}`, `b${round}`, `a${round}`];
    assertEquals([A, B, A].map((name) => store.get(name)), expected, "in the memtable");
    await flush(store);
    assertEquals([A, B, A].map((name) => store.get(name)), expected, "in a table");
  }
});

Deno.test("An outdated value does not return when the key that has displaced it is removed", () => {
  // The number of other keys decides in which generations of the cache the two keys lie.
  for (let otherCount = 0; otherCount < 8; otherCount++) {
    const cache = new ValueCache(2500);
    cache.set(key(A), encodeText("outdated"));
    for (let i = 0; i < otherCount; i++) cache.set(key(`other ${i}`), encodeText("other"));
    cache.set(key(A), encodeText("current"));
    cache.set(key(B), encodeText("b"));
    cache.deleteIf((name) => name === B);
    assertEquals([cache.get(key(A)), cache.get(key(B))], [undefined, undefined], `${otherCount} other keys`);
  }
});

/** A store whose table has the keys "0" to "9". Their values are too large for their blocks to be cached. */
async function storeWithTable(): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened({ memoryBytes: 1e6 });
  for (const name of "0123456789") await store.put(name, name.repeat(1000));
  await flush(store);
  return store;
}

Deno.test("A value that get returns, or has cached, stays the same after reads of other blocks", async () => {
  const store = await storeWithTable();
  const values = [..."09"].map((name) => store.engine.reader.get(key(name))!);
  assertEquals(values.map(decodeText), ["0".repeat(1000), "9".repeat(1000)]);
  assertEquals(store.get("0"), "0".repeat(1000));
});

Deno.test("peek caches a value only when its key is read again", async () => {
  const { engine } = await storeWithTable();
  const blocksOfRound = (): number => {
    const { blocks } = engine.counters;
    for (const name of "09") assertEquals(decodeText(engine.reader.peek(key(name))!), name.repeat(1000));
    return engine.counters.blocks - blocks;
  };
  assertEquals([blocksOfRound(), blocksOfRound(), blocksOfRound()], [2, 2, 0]);
});
