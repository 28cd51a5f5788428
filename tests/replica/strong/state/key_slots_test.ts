/** Tests of `src/replica/strong/state/key_slots.ts`. @module */
import { assertEquals } from "@std/assert";
import { utf8ByteString } from "../../../../src/base/bytes.ts";
import { keep, type KeySlot, KeySlots } from "../../../../src/replica/strong/state/key_slots.ts";

Deno.test("A slot counts once with its present value, and not at all after its eviction", () => {
  const slots = new KeySlots();
  const add = (key: number): KeySlot =>
    slots.add(key, { storeKey: utf8ByteString("k"), hash: key, bytes: 0 });
  const held = { value: "v".repeat(1000), stamp: 1, origin: "r1.e1", expires: undefined };
  const used = add(0);
  const slotBytes = slots.memoryBytes;
  keep(used, held);
  keep(add(1), held);
  for (let key = 2; key < 20_000; key++) add(key);
  const bytesBefore = slots.memoryBytes;
  keep(slots.get(0, 0)!, held);
  assertEquals(slots.memoryBytes, bytesBefore);
  keep(used, undefined);
  for (let key = 20_000; key < 40_000; key++) add(key);
  assertEquals(slots.get(1, 1), undefined);
  const evictedCount = 16_383;
  assertEquals(slots.memoryBytes, (40_000 - evictedCount) * slotBytes);
});

Deno.test("A key never finds the slot of another key with the same hash, and displaces it", () => {
  const slots = new KeySlots();
  const about = { storeKey: utf8ByteString("k"), hash: 7, bytes: 0 };
  slots.add("a", about);
  const slotBytes = slots.memoryBytes;
  assertEquals(slots.get("b", 7), undefined);
  slots.add("b", about);
  assertEquals(slots.get("a", 7), undefined);
  assertEquals(slots.get("b", 7)?.key, "b");
  assertEquals(slots.memoryBytes, slotBytes);
});
