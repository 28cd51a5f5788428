/** Tests of the writes that bypass the write-ahead log (`src/storage/unlogged.ts`). @module */
import { assert, assertEquals, assertFalse, fail } from "@std/assert";
import { decodeText, encodeText } from "../../src/base/bytes.ts";
import { key, StoreUnderTest } from "./tested_store.ts";

const OWNER = "owner";

function replace(
  store: StoreUnderTest,
  name: string,
  value?: string,
  complete = (): void => {},
): string | undefined {
  const { reader } = store.engine;
  reader.beforeFreeze(OWNER, complete);
  const old = reader.replace(key(name), value === undefined ? undefined : encodeText(value));
  return old && decodeText(old);
}

/** Ends the turn, and waits for the work that it starts. */
async function settle(store: StoreUnderTest): Promise<void> {
  store.engine.flush();
  await store.time.run();
}

Deno.test("An unlogged write shows at once but not in an earlier snapshot, and a crash undoes only such writes", async () => {
  const store = await StoreUnderTest.opened();
  await store.put("a", "logged");
  const snapshot = store.engine.reader.snapshot();
  assertEquals(
    [replace(store, "a"), replace(store, "b", "1"), replace(store, "b", "2")],
    ["logged", undefined, "1"],
  );
  assertEquals([snapshot.get(key("a")), snapshot.get(key("b"))], [encodeText("logged"), undefined]);
  await store.put("c", "logged");
  assertEquals(store.all(), [["b", "2"], ["c", "logged"]]);
  await store.powerCut();
  assertEquals(store.all(), [["a", "logged"], ["c", "logged"]]);
});

Deno.test("A flush or a clean stop stores unlogged writes together with those that their owner adds", async () => {
  for (const isStopped of [false, true]) {
    const store = await StoreUnderTest.opened();
    replace(store, "a", "1", () => replace(store, "last", "a"));
    if (isStopped) await store.close();
    else {
      assertFalse(store.engine.reader.ensureFlushed(OWNER));
      assert(store.engine.reader.ensureFlushed("another owner"));
      store.engine.flush();
      assertFalse(store.engine.reader.ensureFlushed(OWNER), "the flush has only begun");
      await settle(store);
      assert(store.engine.reader.ensureFlushed(OWNER));
    }
    await store.powerCut();
    assertEquals(store.all(), [["a", "1"], ["last", "a"]]);
  }
});

Deno.test("A flushed deletion holds although it has left the memtable empty, and the log has the value", async () => {
  const store = await StoreUnderTest.opened();
  await store.put("a", "logged");
  replace(store, "a");
  store.engine.reader.ensureFlushed(OWNER);
  await settle(store);
  assert(store.engine.reader.ensureFlushed(OWNER));
  await store.powerCut();
  assertEquals(store.all(), []);
});

Deno.test("Unlogged writes alone cause a flush: when they fill the memtable, or would take long to repeat", async () => {
  for (const [keyCount, writeCount] of [[2000, 2000], [1, 50_000]] as const) {
    const store = await StoreUnderTest.opened({ memoryBytes: keyCount === 1 ? 1e9 : undefined });
    for (let i = 0; i < writeCount; i++) replace(store, `k${i % keyCount}`, "value");
    await settle(store);
    await store.powerCut();
    assertEquals(store.all().length, keyCount);
  }
});

Deno.test("The keys of a batch count a quarter towards a flush", async () => {
  const store = await StoreUnderTest.opened({ memoryBytes: 1e9 });
  const { reader } = store.engine;
  const [hot, value] = [key("hot"), new Uint8Array()];
  const flushesAfter = async (batchCount: number): Promise<number> => {
    for (let batch = 0; batch < batchCount; batch++) {
      reader.beforeFreeze(OWNER, () => {});
      for (let i = 0; i < 1000; i++) reader.replace(hot, value);
    }
    await settle(store);
    return store.engine.counters.flushes;
  };
  assertEquals(await flushesAfter(199), 0);
  assertEquals(await flushesAfter(1), 1);
});

Deno.test("The memtable is backed up while a flush does not end", async () => {
  const store = await StoreUnderTest.opened();
  let count = 0;
  for (; !store.engine.reader.isBackedUp; count++) {
    assert(count < 10_000, "the memtable has no limit");
    replace(store, `k${count}`, "value");
    store.engine.flush();
  }
  await settle(store);
  assertFalse(store.engine.reader.isBackedUp);
});

Deno.test("compact frees the space of a value that an unlogged write has deleted after the last frame", async () => {
  const store = await StoreUnderTest.opened();
  await store.put("a", "x".repeat(2000));
  await store.close();
  await store.open();
  replace(store, "a");
  store.engine.compact(() => {});
  await settle(store);
  assertEquals(store.engine.size.dataBytes, 0);
});

Deno.test("The engine halts without a flush if an owner cannot complete its writes", async () => {
  const store = await StoreUnderTest.opened();
  replace(store, "a", "1", () => fail("incomplete"));
  store.engine.reader.ensureFlushed(OWNER);
  await settle(store);
  assertEquals(store.halts.length, 1);
  await store.powerCut();
  assertEquals(store.all(), []);
});
