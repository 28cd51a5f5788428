/**
 * What a replica believes, for the simulator to compare with the disks and the messages. No question changes any state,
 * not even the clock.
 * @module
 */
import type { RequestId } from "../protocol/request.ts";
import { directoryOrigin, type Version } from "../versions/version.ts";
import type { Parts } from "./parts.ts";

export class Beliefs {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /**
   * Why the replica believes that it has this write of one of its keys, or a later one; undefined if it does not.
   * Requires: the keyspace is eventual.
   */
  reasonToHave(keyspace: string, { origin, stamp }: Version): "position" | "floor" | undefined {
    const { feed: { positions, keptFloors }, repair: { directory }, services: { topology } } = this.#parts;
    if (!directory.counts || directory.lacksKeysOf(topology.eventual.get(keyspace)!)) return undefined;
    if (positions.covers(directoryOrigin(origin), stamp)) return "position";
    return stamp <= keptFloors.of(keyspace).localFloor ? "floor" : undefined;
  }

  /** The single puts and deletes in an unfinished write batch. */
  requestsOfBatch(round: number): readonly RequestId[] {
    return this.#parts.eventual.writeBatches.requestsOf(round);
  }
}
