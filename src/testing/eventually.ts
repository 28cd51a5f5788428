/** Waits for a condition instead of a fixed time. @module */
import { performance, setTimeout } from "../base/real_time.ts";

const POLL_MS = 20;

/**
 * Calls `condition` until it returns a value other than false or undefined, and resolves to this value.
 *
 * Rejects after `withinMs`, with an error whose message contains `what`. If the last call of `condition` threw, that
 * error is the `cause`.
 */
export async function eventually<T>(
  condition: () => T | Promise<T>,
  { withinMs, what }: { readonly withinMs: number; readonly what: string },
): Promise<Exclude<T, false | undefined>> {
  const deadline = performance.now() + withinMs;
  let cause: unknown;
  while (true) {
    try {
      const value = await condition();
      if (value !== false && value !== undefined) return value as Exclude<T, false | undefined>;
      cause = undefined;
    } catch (error) {
      cause = error;
    }
    if (performance.now() > deadline) throw new Error(`not within ${withinMs} ms: ${what}`, { cause });
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
