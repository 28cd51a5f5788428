/** Checks a change of the settings against the data that the replicas already store. @module */
import type { Status } from "../protocol/status.ts";
import { segmentBytesFor, type Settings } from "./cluster.ts";

/**
 * The reason why segments cannot become smaller; undefined if no reason is known. Every replica needs room
 * for the largest entry of any replica, because a move may give it that key.
 */
export function segmentProblem(
  before: Settings,
  { segmentBytes }: Settings,
  statuses: readonly Pick<Status, "id" | "storage">[],
): string | undefined {
  const [largest] = statuses.map(({ id, storage }) => ({ id, bytes: storage?.entry_bytes_max ?? 0 }))
    .sort((a, b) => b.bytes - a.bytes);
  if (largest === undefined) return undefined;
  const needed = Math.min(segmentBytesFor(largest.bytes), before.segmentBytes);
  if (segmentBytes >= needed) return undefined;
  return `segment_bytes = ${segmentBytes} is too small for an entry of ${largest.bytes} bytes that ` +
    `${largest.id} stores; use at least ${needed}`;
}
