/** Finds the replicas that hold each key, so that a history can record them. @module */
import { assert } from "../base/assert.ts";
import type { Holders } from "../checker/history/history.ts";
import type { Keyspace } from "../placement/keyspace.ts";

/**
 * The replicas that hold each key; undefined for the partitioner `all`, where every replica of the keyspace
 * holds all keys.
 */
export function holdersIn(keyspace: Keyspace, keys: Iterable<string>): Holders | undefined {
  if (keyspace.config.partitioner === "all") return undefined;
  return new Map([...keys].map((key) => [key, new Set(holdersOf(keyspace, key))]));
}

/** The replicas that hold one key. Requires: the key is valid in `keyspace`. */
export function holdersOf(keyspace: Keyspace, key: string): readonly string[] {
  const parsed = keyspace.parseKey(key);
  assert(parsed.ok, () => `the key ${JSON.stringify(key)} is invalid in keyspace ${keyspace.name}`);
  return keyspace.replicasOf(parsed.value);
}
