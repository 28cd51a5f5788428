/** Counters that expire. @module */
import type { Transaction, WireKey } from "../protocol/request.ts";

/**
 * An increment that gives a new counter a time to live; its last result is the sum. It is a transaction, because older
 * replicas would ignore a new field of an increment.
 */
export function expiringIncrement(key: WireKey, by: number, ttl_ms: number): Transaction {
  return {
    if: [{ key, absent: true }],
    then: [{ op: "put", key, value: String(by), ttl_ms }, { op: "get", key }],
    else: [{ op: "increment", key, by }],
  };
}
