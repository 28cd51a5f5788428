/** A map for many short-lived entries, such as the requests in flight. @module */

/**
 * The entries are copied into a new `Map` after at least this many calls of `set`, and at least four times as
 * many as there are entries.
 */
const INSERTIONS_MIN = 1024;

/**
 * A `Map` whose deleted entries are usually collected soon.
 *
 * Why: V8 often replaces the table of a plain `Map`, and links the old table to the new one. If one old table
 * has reached the old generation, all later tables and their entries survive until a full collection. With
 * 256 requests in flight, a plain `Map` costs a third of the CPU time of a client, and a fifth of the CPU
 * time of a replica that answers gets.
 */
export class PassingMap<Key, Value> {
  #map = new Map<Key, Value>();
  #insertionCount = 0;
  /** The number of iterations that have not ended. Why: an iteration would not see changes in a new `Map`. */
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

  /** The entries in the order of insertion. Changes during the iteration act as in a `Map`. */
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
