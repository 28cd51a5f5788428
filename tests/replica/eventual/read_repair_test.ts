/**
 * Tests of `src/replica/eventual/read_repair.ts`: how often reads at ONE compare copies. See also
 * `rounds_test.ts`.
 * @module
 */
import { assertEquals } from "@std/assert";
import { ComparisonLimit } from "../../../src/replica/eventual/read_repair.ts";

/** How many of these reads, each of a different key, compare copies. */
function comparedCount(repair: ComparisonLimit, readCount: number, nowMs: number): number {
  let count = 0;
  for (let key = 0; key < readCount; key++) if (repair.isComparisonDue(`${nowMs} ${key}`, nowMs)) count++;
  return count;
}

Deno.test("Reads of many keys compare at most 256 of them at once, and 200 per second after that", () => {
  const repair = new ComparisonLimit({ readRepairIntervalMs: 1000 });
  assertEquals(comparedCount(repair, 10_000, 0), 256);
  assertEquals(comparedCount(repair, 10_000, 500), 100);
  assertEquals(comparedCount(repair, 10_000, 1500), 200);
  assertEquals(comparedCount(repair, 10_000, 60_000), 256);
});

Deno.test("With an interval of 0 every read compares", () => {
  assertEquals(comparedCount(new ComparisonLimit({ readRepairIntervalMs: 0 }), 10_000, 0), 10_000);
});
