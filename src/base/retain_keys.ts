/** Prunes a map. @module */

/** Deletes the entries whose key is not in `kept`. */
export function retainKeys<Key>(map: Map<Key, unknown>, kept: { has(key: Key): boolean }): void {
  for (const key of map.keys()) if (!kept.has(key)) map.delete(key);
}
