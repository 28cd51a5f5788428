/**
 * The values that one transaction reads. Its ranges may overlap, so they are cut into *segments* at all their bounds,
 * and each segment is read from the store only once.
 * @module
 */
import type { ByteString } from "../../../base/bytes.ts";
import type { StoredValue, TransactionCommand } from "../../../messages/command.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { keyOfDataKey } from "../../../placement/store_keys.ts";
import { entriesOf, isInRange } from "../../../placement/store_pages.ts";
import type { KeyRange, StoreReader } from "../../../ports.ts";
import { type RangeBounds, rangeDeletesIn, type WireKey } from "../../../protocol/request.ts";
import { keyRangeOf } from "../../core/pages.ts";
import { decodeStoredValue } from "./stored_values.ts";
import type { RangeEntry, Values } from "./transaction.ts";

type State = Pick<Values, "get"> & Pick<StoreReader, "scan">;

export class TransactionValues implements Values {
  readonly #command: TransactionCommand;
  readonly #keyspace: Keyspace;
  readonly #state: State;
  /** In key order; undefined until a range is read. A segment has `entries` once it has been read to its end. */
  #segments: (KeyRange & { entries?: readonly RangeEntry[] })[] | undefined;

  constructor(command: TransactionCommand, keyspace: Keyspace, state: State) {
    this.#command = command;
    this.#keyspace = keyspace;
    this.#state = state;
  }

  get(key: WireKey): StoredValue | undefined {
    return this.#state.get(key);
  }

  /** See `Values`. */
  *entriesIn(bounds: RangeBounds, others: readonly WireKey[]): Iterable<RangeEntry> {
    const keyspace = this.#keyspace;
    const range = keyRangeOf(keyspace, bounds);
    this.#segments ??= segmentsOf(rangeDeletesIn(this.#command).map((each) => keyRangeOf(keyspace, each)));
    for (const segment of this.#segments.filter(({ begin }) => isInRange(range, begin))) {
      if (segment.entries === undefined) segment.entries = yield* this.#read(segment);
      else yield* segment.entries;
    }
    for (const key of others) {
      const parsed = keyspace.parseKey(key);
      if (parsed.ok && isInRange(range, keyspace.storeKey(parsed.value))) yield { key, chars: 0 };
    }
  }

  /** Yields the entries one by one, because the transaction may stop at one of its limits. Returns them all. */
  *#read(segment: KeyRange): Generator<RangeEntry, RangeEntry[]> {
    const entries: RangeEntry[] = [];
    for (const { key, value } of entriesOf(this.#state, segment)) {
      const entry = {
        key: this.#keyspace.wireKey(keyOfDataKey(key)),
        chars: decodeStoredValue(value).value.length,
      };
      entries.push(entry);
      yield entry;
    }
    return entries;
  }
}

function segmentsOf(ranges: readonly KeyRange[]): KeyRange[] {
  const bounds = [...new Set<ByteString>(ranges.flatMap(({ begin, end }) => [begin, end]))].sort();
  return bounds.slice(1).map((end, index) => ({ begin: bounds[index]!, end }));
}
