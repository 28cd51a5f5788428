/** Tests of `src/replica/core/clock_readings.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { ClockReadings } from "../../../src/replica/core/clock_readings.ts";

const TRUE_MS = 1_000_000;

/** The clocks of up to seven members, of which at most half are wrong. The first is the local one. */
const clocks = fc.array(
  fc.record({
    errorMs: fc.oneof(fc.constant(0), fc.integer({ min: -TRUE_MS, max: TRUE_MS })),
    isHeard: fc.boolean(),
  }),
  { minLength: 1, maxLength: 7 },
).filter((all) => 2 * all.filter(({ errorMs }) => errorMs !== 0).length <= all.length);

Deno.test("H34: while at most half of the clocks are wrong, no TTL starts early or ends early", () => {
  fc.assert(fc.property(clocks, (all) => {
    const readings = new ClockReadings();
    const now = { monotonicMs: 5, wallMs: TRUE_MS + all[0]!.errorMs };
    for (const [index, { errorMs, isHeard }] of all.entries()) {
      if (index > 0 && isHeard) readings.hear(`r${index}`, TRUE_MS + errorMs, now);
    }
    const { wallMs, isCertain } = readings.ttlStart(now, all.length);
    assertEquals(isCertain, 2 * readings.count > all.length);
    assert(!isCertain || wallMs >= TRUE_MS);
    assert(readings.passedMs(now, all.length) <= TRUE_MS);
  }));
});

Deno.test("A clock that was set back ends no TTL from then on, and starts none after two seconds", () => {
  const readings = new ClockReadings();
  const timesAt = (monotonicMs: number, peerMs: number): number[] => {
    const now = { monotonicMs, wallMs: 10_000 + monotonicMs };
    readings.hear("r2", peerMs + monotonicMs, now);
    return [readings.passedMs(now, 2), readings.ttlStart(now, 2).wallMs].map((ms) => ms - monotonicMs);
  };
  assertEquals(timesAt(0, 90_000), [10_000, 90_000]);
  assertEquals(timesAt(1000, 5000), [5000, 90_000]);
  assertEquals(timesAt(2900, 5000), [5000, 90_000]);
  assertEquals(timesAt(3000, 5000), [5000, 10_000]);
});
