/**
 * Warns about two effects of a member's long absence: tombstones that cannot be removed yet, and dropped hints.
 * @module
 */
import type { Warnings } from "../../base/warnings.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { PILE_COUNT_MIN } from "../../protocol/limits.ts";

/**
 * Sets or clears the warning that `count` tombstones have piled up. `awaited` lists the members that hold up their
 * removal, for example because they are down.
 */
export function noteTombstones(
  warnings: Warnings,
  count: number,
  awaited: () => readonly ReplicaId[],
): void {
  const ids = count < PILE_COUNT_MIN ? [] : awaited();
  if (ids.length === 0) return warnings.clear("tombstones");
  warnings.set(
    "tombstones",
    `at least ${roundDown(count)} tombstones of deleted or expired keys wait for ${ids.join(" and ")}; ` +
      "they take disk space until every member is up, has room, and has caught up; " +
      "if a member will never return, see quartet client help member",
    { replicas: ids },
  );
}

/** Sets or clears the warning about `count` hints for a member that were dropped. */
export function noteDroppedHints(warnings: Warnings, id: ReplicaId, count: number): void {
  if (count < PILE_COUNT_MIN) return warnings.clear(`hints_dropped:${id}`);
  warnings.set(
    `hints_dropped:${id}`,
    `at least ${roundDown(count)} hints for ${id} were dropped, because ${id} has missed more writes than ` +
      `the hint settings allow; when it is back, only anti-entropy and read repair bring it these writes`,
    { replicas: [id] },
  );
}

/** Rounds down to a power of ten, because the log records every change of a warning's text. */
function roundDown(count: number): number {
  return 10 ** (String(count).length - 1);
}
