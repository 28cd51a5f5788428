/** The time to live of a put: `ttl_ms` in milliseconds, or `ttl` as a duration such as `1h30m`. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import { parseSpan } from "../../base/span_text.ts";
import type { Failure } from "../../protocol/failure.ts";
import { TTL_MS_MAX } from "../../protocol/limits.ts";
import { isCount, refuseField } from "../../protocol/fields.ts";

/** The durations that `ttl` may be, for messages. */
export const TTL_ALLOWED = `1ms to ${TTL_MS_MAX / 86_400_000}d, such as 60s, 1h30m or 7d`;

/** Whether `value` is a valid `ttl_ms`. */
export function isTtl(value: unknown): value is number {
  return isCount(value) && value >= 1 && value <= TTL_MS_MAX;
}

/** The time to live in milliseconds; undefined if neither field is given. */
export function parseTtl(
  { ttl, ttl_ms }: { readonly ttl?: unknown; readonly ttl_ms?: unknown },
): Result<number | undefined, Failure> {
  if (ttl === undefined) {
    if (ttl_ms === undefined || isTtl(ttl_ms)) return ok(ttl_ms);
    return refuseField("ttl_ms", ttl_ms, `milliseconds from 1 to ${TTL_MS_MAX} (10 years)`);
  }
  if (ttl_ms !== undefined) {
    return fail({ code: "malformed_request", message: '"ttl" and "ttl_ms" are both given; keep one' });
  }
  const ttlMs = typeof ttl === "string" ? parseSpan(ttl) : undefined;
  return isTtl(ttlMs) ? ok(ttlMs) : refuseField("ttl", ttl, `a time from ${TTL_ALLOWED}`);
}
