/** A map for many short-lived entries, such as the requests in flight. @module */

/**
 * The minimum number of `set` calls before the entries are copied into a new `Map`. The number of calls must
 * also be at least four times the number of entries. The minimum is small, because deleted entries may stay in
 * memory until the next copy, and one entry may be large: a request that carries dozens of client calls.
 */
const INSERTIONS_MIN = 16;

/**
 * A `Map` whose deleted entries are usually garbage-collected soon.
 *
 * Why: V8 often replaces the hash table of a plain `Map`, and links the old table to the new table. Once an
 * old table has reached the old generation, all later tables and their entries survive until a full
 * collection. With 256 requests in flight, a plain `Map` costs a third of the CPU time of a client. In a
 * replica that answers gets, the cost is a fifth.
 */
export class PassingMap<Key, Value> {
  #map = new Map<Key, Value>();
  #insertionCount = 0;
  /**
   * The number of active iterators. The periodic copy of the entries into a new `Map` is put off while an iterator is
   * active, because the iterator would stay on the old `Map` and miss later changes.
   */
  #iterationCount = 0;

  get size(): number {
    return this.#map.size;
  }

  /** The oldest key in the map. */
  get firstKey(): Key | undefined {
    for (const key of this.#map.keys()) return key;
    return undefined;
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    const isDue = ++this.#insertionCount >= INSERTIONS_MIN && this.#insertionCount >= 4 * this.#map.size;
    if (isDue && this.#iterationCount === 0) {
      this.#map = new Map(this.#map);
      this.#insertionCount = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  /** Iterates over the entries in insertion order. Changes during iteration behave as in a `Map`. */
  *[Symbol.iterator](): Generator<[Key, Value], void, void> {
    this.#iterationCount++;
    try {
      yield* this.#map;
    } finally {
      this.#iterationCount--;
    }
  }

  /** The keys in the order of insertion. */
  *keys(): Generator<Key, void, void> {
    for (const [key] of this) yield key;
  }

  /** The values in the order of insertion. */
  *values(): Generator<Value, void, void> {
    for (const [, value] of this) yield value;
  }
}
