/** Counters that expire. @module */
import type { KeyOperation, Transaction, WireKey } from "../protocol/request.ts";

/**
 * A transaction that increments a counter, and gives the counter a time to live if it is new. The last result of the
 * transaction is the sum. Unlike an increment with `ttl_ms`, it also works below data format 7.
 */
export function expiringIncrement(key: WireKey, by: number, ttl_ms: number): Transaction<KeyOperation> {
  return {
    if: [{ key, absent: true }],
    then: [{ op: "put", key, value: String(by), ttl_ms }, { op: "get", key }],
    else: [{ op: "increment", key, by }],
  };
}
