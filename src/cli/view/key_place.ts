/** The placement of a key: its token and its preference list. @module */
import { ok, type Result } from "../../base/failure.ts";
import { hash64, hexOf } from "../../base/hash64.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { WireKey } from "../../protocol/request.ts";

/** The position of a key, from which a partitioner computes its replicas. */
export type Token =
  /** `all`: every key has the same replicas. */
  | { readonly kind: "none" }
  /** `byte-ordered`: the key itself; keys from `first` to `last` have the same replicas. */
  | { readonly kind: "byte"; readonly token: number; readonly first: number; readonly last: number }
  /** `consistent-hash`: the key's 64-bit hash, and the segment of the ring (cell) that contains the hash. */
  | { readonly kind: "hash"; readonly token: string; readonly cell: number; readonly cellCount: number };

/** The placement of one key. */
export interface KeyPlace {
  readonly key: WireKey;
  readonly token: Token;
  /** The replicas in order of preference, starting with the primary. */
  readonly preference: readonly string[];
  /** The same replicas in id order. */
  readonly holders: readonly string[];
}

/** The placement of a key, or a failure if the key is not valid in the keyspace. */
export function keyPlaceOf(keyspace: Keyspace, word: WireKey): Result<KeyPlace, Failure> {
  const key = keyspace.parseKey(word);
  if (!key.ok) return key;
  return ok({
    key: keyspace.wireKey(key.value),
    token: tokenOf(keyspace, key.value),
    preference: keyspace.preferenceOf(key.value),
    holders: keyspace.replicasOf(key.value),
  });
}

function tokenOf(keyspace: Keyspace, key: Parameters<Keyspace["cellOf"]>[0]): Token {
  const cell = keyspace.cellOf(key);
  switch (keyspace.config.partitioner) {
    case "all":
      return { kind: "none" };
    case "byte-ordered": {
      // Extend the range in both directions while the cells have the same list of replicas. Comparing the lists by
      // identity is enough, because the cells of a range share one list.
      const replicas = keyspace.replicasOfCell(cell);
      let first = cell;
      let last = cell;
      while (first > 0 && keyspace.replicasOfCell(first - 1) === replicas) first--;
      while (last < keyspace.cellCount - 1 && keyspace.replicasOfCell(last + 1) === replicas) last++;
      return { kind: "byte", token: cell, first, last };
    }
    case "consistent-hash":
      return { kind: "hash", token: hexOf(hash64(key)), cell, cellCount: keyspace.cellCount };
  }
}
