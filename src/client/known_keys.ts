/** Finds the deletes that a watch has missed, for a consumer that does not discard its keys at a reset. @module */
import { FIRST_CURSOR } from "../protocol/cursor.ts";
import type { WireKey } from "../protocol/request.ts";
import type { WatchBatch, WatchOptions } from "./watch.ts";

/** The keys that the consumer of a watch may believe to exist. Stores no values, and forgets deleted keys. */
export class KnownKeys {
  /** For each key, the value of `#listingCount` when the key was last reported. */
  readonly #keys = new Map<WireKey, number>();
  readonly #isOneKey: boolean;
  #listingCount = 0;
  #isListing = false;

  private constructor({ key, after }: WatchOptions) {
    this.#isOneKey = key !== undefined;
    // Assume that the key exists, because the consumer may have read it before the watch began.
    if (key !== undefined && after !== FIRST_CURSOR) this.#keys.set(key, 0);
  }

  /** Returns undefined for a watch whose consumer may know any number of keys that the watch has never reported. */
  static of(options: WatchOptions): KnownKeys | undefined {
    return options.key !== undefined || options.after === FIRST_CURSOR ? new KnownKeys(options) : undefined;
  }

  /**
   * Notes the keys of a batch. If the batch ends a listing of the current state, returns it with a delete for each
   * known key that the listing lacks. The deletes belong in that batch, because its cursor lies after them.
   */
  complete(batch: WatchBatch): WatchBatch {
    if (batch.isReset) {
      this.#listingCount++;
      this.#isListing = true;
    }
    for (const { key, value } of batch.changes) {
      // Replace the watched key, because the replica reports a byte key that was given as "07" as 7.
      if (this.#isOneKey) this.#keys.clear();
      if (value === undefined) this.#keys.delete(key);
      else this.#keys.set(key, this.#listingCount);
    }
    if (!this.#isListing || batch.next === FIRST_CURSOR) return batch;
    this.#isListing = false;
    const changes = [...batch.changes];
    for (const [key, listing] of this.#keys) {
      if (listing === this.#listingCount) continue;
      this.#keys.delete(key);
      changes.push({ key });
    }
    return { ...batch, changes };
  }
}
