/** The count, the size and the hash sum of some values of a strong keyspace. @module */
import type { ValuesRecord } from "../../../messages/group.ts";
import type { HashedValue, KeySlot } from "./key_slots.ts";
import { hashNumber, hashText, StateHash } from "./state_hash.ts";

export type HashedKey = Pick<KeySlot, "storeKey" | "hash" | "bytes">;

export class Totals {
  count: number;
  readonly hash: StateHash;
  /** The approximate size of the values. Like `expiringCount`, it lacks those of the `ValuesRecord`. */
  bytes = 0;
  /** The number of values that have an expiry time. */
  expiringCount = 0;

  constructor(record?: ValuesRecord) {
    this.count = record?.count ?? 0;
    this.hash = new StateHash(record);
  }

  /** The stored form. */
  get record(): ValuesRecord {
    return { count: this.count, ...this.hash.halves };
  }

  /** Compares the totals that are stored. */
  equals({ count, hash }: Totals): boolean {
    return count === this.count && hash.value === this.hash.value;
  }

  /** Replaces the value of a key. */
  replace(key: HashedKey, old: HashedValue | undefined, next: HashedValue | undefined): void {
    if (old !== undefined) {
      this.hash.remove(key.hash, hashOfValue(old));
      this.bytes -= key.bytes + old.value.length;
      this.count--;
      if (old.expires !== undefined) this.expiringCount--;
    }
    if (next !== undefined) {
      this.hash.add(key.hash, hashOfValue(next));
      this.bytes += key.bytes + next.value.length;
      this.count++;
      if (next.expires !== undefined) this.expiringCount++;
    }
  }

  /** Adds the values of `other`, or removes them if `sign` is -1. */
  add(other: Totals, sign: 1 | -1 = 1): void {
    this.hash.addAll(other.hash, sign);
    this.bytes += sign * other.bytes;
    this.count += sign * other.count;
    this.expiringCount += sign * other.expiringCount;
  }
}

function hashOfValue(stored: HashedValue): number {
  return stored.hash ??= hashText(
    stored.value,
    hashText(
      stored.origin,
      hashNumber(stored.stamp, stored.expires === undefined ? undefined : hashNumber(stored.expires)),
    ),
  );
}
