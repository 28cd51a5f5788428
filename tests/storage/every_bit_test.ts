/**
 * Damages every place of a small directory: a store never serves a wrong value, and every error names the
 * file.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { StoreUnderTest } from "./tested_store.ts";

/** `EVERY_BIT=1` flips all eight bits of each byte, which takes minutes; otherwise one of them. */
const BITS = Deno.env.get("EVERY_BIT") === undefined ? 1 : 8;

/** A store with tables in two levels and a sealed log, as a crash leaves it. */
async function written(): Promise<StoreUnderTest> {
  const store = await StoreUnderTest.opened({ segmentBytes: 1024, memoryBytes: 8 * 1024 });
  for (let i = 0; i < 12; i++) await store.put(`k${i % 7}`, `value ${i}`);
  await store.idle();
  store.disk.kill();
  return store;
}

/** Opens a damaged copy and reads everything, twice. */
async function outcomeOf(
  store: StoreUnderTest,
  damage: (copy: StoreUnderTest) => void,
  what: string,
): Promise<"whole" | "refused"> {
  const copy = new StoreUnderTest({ segmentBytes: 1024, memoryBytes: 8 * 1024 });
  for (const name of store.disk.names()) (await copy.disk.open(name)).write(store.disk.peek(name), 0);
  damage(copy);
  const check = async (): Promise<void> => {
    await copy.open();
    const held = copy.all();
    if (copy.halts.length > 0) throw copy.halts[0];
    assertEquals(held, EXPECTED, what);
  };
  try {
    await check();
    await copy.close();
    await check();
    return "whole";
  } catch (cause) {
    assert(cause instanceof CorruptionError, `${what}: ${cause}`);
    assert(store.disk.names().includes(cause.file), `${what}: ${cause}`);
    return "refused";
  }
}

const EXPECTED: [string, string][] = Array.from(
  { length: 7 },
  (_, i) => [`k${i}`, `value ${i < 5 ? i + 7 : i}`],
);

Deno.test("a flipped bit anywhere never changes a value, and every error names a file", async () => {
  const store = await written();
  const counts = { whole: 0, refused: 0 };
  for (const file of store.disk.names()) {
    for (let offset = 0; offset < store.disk.peek(file).length; offset++) {
      for (let bit = 0; bit < BITS; bit++) {
        const flipped = (offset + bit) % 8;
        const what = `bit ${flipped} of byte ${offset} of ${file}`;
        counts[await outcomeOf(store, ({ disk }) => disk.flipBit(file, offset, flipped), what)]++;
      }
    }
  }
  assert(counts.whole > 100 && counts.refused > 100, JSON.stringify(counts));
});

Deno.test("a file cut anywhere never changes a value, and every error names a file", async () => {
  const store = await written();
  for (const file of store.disk.names()) {
    for (let end = 0; end < store.disk.peek(file).length; end += 16) {
      await outcomeOf(store, ({ disk }) => disk.truncate(file, end), `${file} cut at ${end}`);
    }
  }
});
