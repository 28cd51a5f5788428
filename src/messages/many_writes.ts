/** Reads the commands that write many keys. @module */
import type { PutManyCommand } from "./command.ts";

/** The time at which the value at this position expires; undefined if it never does. */
export function expiryIn({ ttls, ttl_start }: PutManyCommand, at: number): number | undefined {
  const ttlMs = ttls?.[at] ?? undefined;
  return ttlMs === undefined ? undefined : ttl_start! + ttlMs;
}
