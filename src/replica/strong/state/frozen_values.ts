/** The values of a strong keyspace at one moment, to be read while further commands are applied. @module */
import type { ByteString } from "../../../base/bytes.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { dataRange, keyOfDataKey } from "../../../placement/store_keys.ts";
import { endOf } from "../../../placement/store_pages.ts";
import type { StoreSnapshot } from "../../../ports.ts";
import type { SnapshotValue } from "../../../messages/group.ts";
import { decodeStoredValue } from "./stored_values.ts";

/** The limits of one page. A larger value gets its own page. */
export interface PageLimits {
  readonly countMax: number;
  readonly bytesMax: number;
}

/** The number of deleted keys after which a page ends. */
const PASSED_MAX = 2048;

/** The approximate size of the keyspace, stamp and origin of a value, which a scan of the store counts too. */
const OVERHEAD_BYTES = 64;

/** The values at one moment, in key order. */
export class FrozenValues {
  /** The whole store at that moment. */
  readonly stored: StoreSnapshot;
  readonly #keyspace: Keyspace;
  /** The first store key that has not been read. */
  #next: ByteString;
  readonly #end: ByteString;

  constructor(keyspace: Keyspace, stored: StoreSnapshot) {
    const { begin, end } = dataRange(keyspace.name);
    this.stored = stored;
    this.#keyspace = keyspace;
    this.#next = begin;
    this.#end = end;
  }

  /** Whether all values have been read. */
  get isRead(): boolean {
    return this.#next === this.#end;
  }

  /** Reads the next page. The work per call is limited, so a page may be empty even if more values follow. */
  read({ countMax, bytesMax }: PageLimits): SnapshotValue[] {
    const page = this.stored.scan({
      begin: this.#next,
      end: this.#end,
      countMax,
      bytesMax: bytesMax + countMax * OVERHEAD_BYTES,
      passedMax: PASSED_MAX,
      mayShare: true,
    });
    this.#next = endOf(page, this.#end);
    const values: SnapshotValue[] = [];
    let bytes = 0;
    for (const { key: storeKey, value: record } of page.entries) {
      const key = this.#keyspace.wireKey(keyOfDataKey(storeKey));
      const { value, stamp, origin, expires } = decodeStoredValue(record);
      bytes += value.length + (typeof key === "number" ? 3 : key.length);
      if (values.length > 0 && bytes > bytesMax) {
        this.#next = storeKey;
        break;
      }
      values.push(expires === undefined ? [key, value, stamp, origin] : [key, value, stamp, origin, expires]);
    }
    return values;
  }

  /** Releases the store snapshot. */
  end(): void {
    this.stored.end();
  }
}
