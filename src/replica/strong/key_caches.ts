/**
 * Each keyspace caches the keys that it has used recently, with their values if these are short
 * (`state/key_slots.ts`). The caches of many keyspaces could fill the memory, even through gets of missing
 * keys. So their total size is limited to the memory that is still free for puts.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { Group } from "./group.ts";

/**
 * Empties caches until the rest takes no more than `freeBytes`, the memory that is still free for puts. The groups that
 * are not `awake` go first.
 */
export function trimKeyCaches(
  groups: ReadonlyMap<string, Group>,
  { awake, freeBytes }: { readonly awake: ReadonlySet<Group>; readonly freeBytes: number },
): void {
  let excess = -freeBytes;
  for (const { state } of groups.values()) excess += state.cacheBytes;
  if (excess <= 0) return;
  mark("groups: key caches emptied to save memory");
  const sleeping = [...groups.values()].filter((group) => !awake.has(group));
  for (const { state } of [...sleeping, ...awake]) {
    if (excess <= 0) return;
    excess -= state.cacheBytes;
    state.dropSlots();
  }
}
