/**
 * The merge function of the storage engine: combines the stored and the incoming value, depending on the kind
 * of store key.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import { keyspacesIn, type Merged } from "../placement/key_kinds.ts";
import { dataRange, KEYS_KEY, keyspaceOfDataKey, partsOfHintKey } from "../placement/store_keys.ts";
import type { Merge } from "../ports.ts";
import { mergeRecords, mergeSiblings } from "../versions/merge_records.ts";
import { mergeHints } from "./feed/old_hint.ts";
import { isDrop } from "./configuration/surplus.ts";
import { isCollect, mergeCollect } from "./tombstones/collect_record.ts";

const DATA = 0x64; // "d"
const HINT = 0x68; // "h"
const PROBE = 0x70; // "p"

/**
 * Creates the merge function for the keyspaces of a store. `keyspaces` comes from the configuration; the
 * store may have other keyspaces, or the same keyspaces with different settings.
 */
export function mergeOf({ keyspaces }: { readonly keyspaces: ReadonlyMap<string, Merged> }): Merge {
  let merge: Merge | undefined;
  return (key, stored, incoming, store) => {
    const kind = key.charCodeAt(0);
    if (kind === DATA || kind === HINT) {
      // Build the merge function lazily, from the kinds of keyspaces that the store has recorded. The kind of a new
      // keyspace is written before its data, and that write (`KEYS_KEY`, below) discards the cached function.
      merge ??= mergeFor([...keyspacesIn(store?.get(KEYS_KEY), keyspaces).values()]);
      return merge(key, stored, incoming);
    }
    if (key === KEYS_KEY) merge = undefined;
    return mergeStored(key, stored, incoming);
  };
}

function mergeFor(all: readonly Merged[]): Merge {
  const withSiblings = new Set(all.filter(({ siblings }) => siblings).map(({ name }) => name));
  const strong = new Set(all.filter(({ mode }) => mode === "strong").map(({ name }) => name));
  // If no keyspace is strong or keeps siblings, all keyspaces use the same merge.
  if (withSiblings.size === 0 && strong.size === 0) return mergeStored;
  // Cache the keyspace of the last write and its key prefix. Consecutive writes usually have the same keyspace, and
  // comparing the prefix is cheaper than extracting the name from the key.
  let keyspace = "";
  let prefix = dataRange(keyspace).begin;
  return (key, stored, incoming) => {
    switch (key.charCodeAt(0)) {
      case DATA:
        if (!key.startsWith(prefix)) {
          keyspace = keyspaceOfDataKey(key);
          prefix = dataRange(keyspace).begin;
        }
        // Committed entries arrive in order, so the last one wins. A delete leaves no tombstone.
        if (strong.has(keyspace)) return incoming.length === 0 ? undefined : incoming;
        if (stored === undefined || isDrop(incoming) || !withSiblings.has(keyspace)) break;
        return mergeSiblings(stored, incoming);
      case HINT:
        if (!withSiblings.has(partsOfHintKey(key).keyspace)) break;
        return mergeHints(stored, incoming, mergeSiblings);
    }
    return mergeStored(key, stored, incoming);
  };
}

/**
 * The merge function for keyspaces without siblings. For a client's key the last write wins, except that
 * special marker values remove the key's tombstones or its whole record. Hints are combined. Probe writes,
 * which test whether the disk is still full, are never stored. Other entries are replaced, or deleted by an
 * empty value.
 */
export function mergeStored(
  key: ByteString,
  stored: Uint8Array | undefined,
  incoming: Uint8Array,
): Uint8Array | undefined {
  switch (key.charCodeAt(0)) {
    case DATA:
      if (isCollect(incoming)) return mergeCollect(stored, incoming);
      if (isDrop(incoming)) return undefined;
      return stored ? mergeRecords(stored, incoming) : incoming;
    case HINT:
      return mergeHints(stored, incoming);
    case PROBE:
      return undefined;
    default:
      return incoming.length === 0 ? undefined : incoming;
  }
}
