/**
 * Runs `quartet` with a wrong wall clock. `QUARTET_TEST_SHIFT_MS` sets the difference in milliseconds, and
 * the arguments are those of `quartet`. The monotonic clock is correct.
 * @module
 */
const wallMs = Date.now;
const shiftMs = Number(Deno.env.get("QUARTET_TEST_SHIFT_MS"));
Date.now = () => wallMs() + shiftMs;

// The import is dynamic. Why: static imports are evaluated before the clock is shifted.
await import("../../main.ts");
