/** Reads the data of a simulated replica directly from its store, for the checkers. @module */
import { type FinalState, type HeldKey, heldKey, type HeldVersion } from "../../checker/history/history.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { dataRange, keyOfDataKey } from "../../placement/store_keys.ts";
import type { StoreReader } from "../../ports.ts";
import { decodeRecord } from "../../versions/record.ts";

/** The stored versions in a keyspace, by key. `onInvalid` is called for each invalid entry. */
export function heldIn(
  store: StoreReader,
  keyspace: Keyspace,
  onInvalid: (name: string) => void,
): FinalState {
  const state = new Map<string, HeldKey>();
  const range = { ...dataRange(keyspace.name), countMax: 100_000, bytesMax: 1 << 30 };
  for (const { key, value: record } of store.scan(range).entries) {
    let name = "(unreadable)";
    try {
      name = String(keyspace.wireKey(keyOfDataKey(key)));
      const [first, ...others] = decodeRecord(record).map((
        { stamp, origin, value = null },
      ): HeldVersion => ({ stamp, origin, value }));
      if (first === undefined) throw new TypeError("the record has no versions");
      state.set(name, heldKey([first, ...others]));
    } catch {
      onInvalid(name);
    }
  }
  return state;
}
