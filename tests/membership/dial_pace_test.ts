/** Tests of the number of spare dials. @module */
import { assertEquals } from "@std/assert";
import { DialPace } from "../../src/membership/dial_pace.ts";

function spendSpares(pace: DialPace): number {
  let count = 0;
  for (; pace.patienceMs({ redialCapMs: 1000, peerCount: 2 }) !== undefined; count++) pace.onSpareDial();
  return count;
}

Deno.test("A new link has all spare dials, and a broken one keeps most until its peer answers", () => {
  assertEquals(spendSpares(new DialPace()), 24);
  const pace = DialPace.afterOutage();
  assertEquals(spendSpares(pace), 1);
  pace.onAnswer(5);
  assertEquals(spendSpares(pace), 23);
  pace.onAnswer(5);
  assertEquals(spendSpares(pace), 0);
});
