/** Waits in real time, even where a test has replaced the timers. @module */
import { setTimeout } from "../../src/base/real_time.ts";

/** Resolves after `durationMs`. */
export function pause(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}
