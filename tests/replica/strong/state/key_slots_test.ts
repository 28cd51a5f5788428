/** Tests of `src/replica/strong/state/key_slots.ts`. @module */
import { assertEquals } from "@std/assert";
import { utf8ByteString } from "../../../../src/base/bytes.ts";
import { keep, KeySlots } from "../../../../src/replica/strong/state/key_slots.ts";

Deno.test("A slot counts once with its present value, and not at all after its eviction", () => {
  const slots = new KeySlots();
  const stored = { storeKey: utf8ByteString("k"), hash: 0, bytes: 0 };
  const held = { value: "v".repeat(1000), stamp: 1, origin: "r1.e1", expires: undefined };
  const used = slots.add(0, stored);
  const slotBytes = slots.memoryBytes;
  keep(used, held);
  keep(slots.add(1, stored), held);
  for (let key = 2; key < 20_000; key++) slots.add(key, stored);
  const bytesBefore = slots.memoryBytes;
  keep(slots.get(0)!, held);
  assertEquals(slots.memoryBytes, bytesBefore);
  keep(used, undefined);
  for (let key = 20_000; key < 40_000; key++) slots.add(key, stored);
  assertEquals(slots.get(1), undefined);
  const evictedCount = 16_383;
  assertEquals(slots.memoryBytes, (40_000 - evictedCount) * slotBytes);
});
