/** Creates the `core` that the layers above `Feed` pass to their parts. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Reason } from "../core/failures.ts";
import type { ReplicaOptions } from "../options.ts";
import type { CollectingCore } from "../tombstones/collecting.ts";
import type { Feed } from "./feed.ts";
import type { Peering } from "./peering.ts";
import type { Services } from "./services.ts";

interface Below {
  readonly peering: Peering;
  readonly feed: Feed;
  readonly options: Pick<ReplicaOptions, "isDialling" | "command">;
}

/** The questions about this replica that only higher layers can answer. */
export interface CoreUpcalls {
  /** Whether this replica's answers do not count towards levels. */
  readonly isRecovering: () => boolean;
  /** Whether the data directory is in the state "left out". */
  readonly isLeftOut: () => boolean;
  /** Why this replica does not count or does not vote; undefined if nothing is wrong. */
  readonly ownReason: () => Reason | undefined;
}

/** Bundles the services and the parts of `Peering` and `Feed` that nearly all higher parts use. */
export function newCore(
  services: Services,
  { peering, feed, options }: Below,
  { isRecovering, isLeftOut, ownReason }: CoreUpcalls,
): CollectingCore {
  const { peers, questions } = peering;
  const { keptFloors, floors, collecting } = feed;
  const { selfId, epoch, config, queue, store, counters, warnings, nextRequestNumber } = services;
  const isCounted = (id: ReplicaId): boolean => id === selfId ? !isRecovering() : peers.isCounted(id);
  const reasonOf = (id: ReplicaId): Reason | undefined => id === selfId ? ownReason() : peers.reasonOf(id);
  return {
    selfId,
    epoch,
    config,
    queue,
    capacity: services.capacity,
    store,
    counters,
    warnings,
    nextRequestNumber,
    isRecovering,
    peers,
    questions,
    keptFloors,
    floors,
    collecting,
    isDialling: () => options.isDialling?.() ?? false,
    command: options.command,
    isLeftOut,
    counted: (replicas) => replicas.filter(isCounted),
    uncounted: (replicas) =>
      replicas.filter((id) => !isCounted(id) && (id === selfId || peers.isAlive(id)))
        .map((id) => ({ id, reason: reasonOf(id) })),
    reasonOf,
  };
}
