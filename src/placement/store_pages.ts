/** Reads key ranges from a store, page by page. @module */
import type { ByteString } from "../base/bytes.ts";
import type { EntryPage, KeyRange, StoreReader, StoreWrite } from "../ports.ts";
import { BATCH_READ_BYTES } from "../protocol/limits.ts";

/** The limits of a page. */
const PAGE = { countMax: 1024, bytesMax: 1024 * 1024 };

export function isInRange({ begin, end }: KeyRange, storeKey: ByteString): boolean {
  return begin <= storeKey && storeKey < end;
}

/** The store key at which the next page begins, or `end` if this page is the last. */
export function endOf({ entries, more, next }: EntryPage, end: ByteString): ByteString {
  if (!more) return end;
  return next ?? `${entries.at(-1)!.key}\0` as ByteString;
}

/**
 * The leading items whose records make up one batch of background work: up to the item at which their sizes reach
 * `BATCH_READ_BYTES`. Batches of changes and removals need this limit too, because changing or removing a record
 * reads it.
 */
export function firstBatchOf<T>(
  items: readonly T[],
  recordOf: (item: T) => Uint8Array | undefined,
): readonly T[] {
  let count = 0;
  for (let bytes = 0; count < items.length && bytes < BATCH_READ_BYTES; count++) {
    bytes += recordOf(items[count]!)?.length ?? 0;
  }
  return items.slice(0, count);
}

/** All entries of a range. */
export function* entriesOf(store: Pick<StoreReader, "scan">, { begin, end }: KeyRange): Iterable<StoreWrite> {
  for (let next = begin; next < end;) {
    const page = store.scan({ begin: next, end, ...PAGE });
    next = endOf(page, end);
    yield* page.entries;
  }
}
