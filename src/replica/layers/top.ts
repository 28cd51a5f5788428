/** The highest layer: the parts that serve both kinds of keyspace, and so may use all other layers. @module */
import { DATA_RANGE } from "../../placement/store_keys.ts";
import { entriesOf } from "../../placement/store_pages.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { Status } from "../../protocol/status.ts";
import type { Taking } from "../configuration/adoption.ts";
import { Configuration } from "../configuration/configuration.ts";
import type { ConfigurationStart } from "../configuration/configuration_start.ts";
import type { Traces } from "../core/traces.ts";
import type { ReplicaOptions } from "../options.ts";
import { PeerRequests } from "../peer_requests.ts";
import { Requests } from "../requests.ts";
import type { CollectingCore } from "../tombstones/collecting.ts";
import type { HistoryMemory } from "../watch/history.ts";
import { Watches } from "../watch/watches.ts";
import type { Eventual } from "./eventual.ts";
import type { Feed } from "./feed.ts";
import type { Layer, Part } from "./part.ts";
import type { Peering } from "./peering.ts";
import type { Repair } from "./repair.ts";
import type { Services } from "./services.ts";
import type { Strong } from "./strong.ts";

/** What this layer uses of the lower ones. */
interface Below {
  readonly core: CollectingCore;
  readonly peering: Peering;
  readonly feed: Feed;
  readonly repair: Repair;
  readonly strong: Strong;
  readonly eventual: Eventual;
  readonly historyMemory: HistoryMemory;
  readonly options: Pick<ReplicaOptions, "start" | "formerEpochs" | "tlsProblem" | "readListing">;
}

/** The calls from this layer to the `Replica` that owns it. */
export interface TopUpcalls {
  /** Whether the replica has read its state from disk. */
  readonly isReady: () => boolean;
  readonly status: (options?: { readonly isBrief: boolean }) => Status;
  /** Makes all parts use another configuration. */
  readonly take: (config: ClusterConfig, how: Taking) => void;
}

export class Top implements Layer {
  readonly watches: Watches;
  readonly traces: Traces;
  /** Undefined if the configuration never changes. */
  readonly configuration: Configuration | undefined;
  readonly requests: Requests;
  readonly peerRequests: PeerRequests;
  readonly #services: Services;
  readonly #below: Below;

  constructor(services: Services, below: Below, { isReady, status, take }: TopUpcalls) {
    const { core, peering, repair, strong, eventual, historyMemory, options: { start } } = below;
    const { writes, reads, scans, copies, recentWrites, forwards } = eventual;
    this.#services = services;
    this.#below = below;
    this.watches = new Watches(core, strong.groups, historyMemory);
    this.traces = services.queue.traces;
    this.configuration = start && this.#newConfiguration(start, take);
    this.requests = new Requests({
      core,
      keyspaces: services.topology.keyspaces,
      leaves: services.leaves,
      pushes: peering.pushes,
      repairs: repair.repairs,
      groups: strong.groups,
      strong: strong.strongRequests,
      writes,
      reads,
      scans,
      copies,
      recentWrites,
      forwards,
      watches: this.watches,
      configuration: this.configuration,
      isReady,
      status,
    });
    this.peerRequests = new PeerRequests(core, this.requests);
  }

  inOrder(): readonly Part[] {
    return [this.watches, this.traces, this.configuration, this.requests, this.peerRequests].filter((part) =>
      part !== undefined
    );
  }

  /** Whether the Raft group of a strong keyspace that has moved away no longer needs this replica's copy. */
  isReleased(keyspace: string): boolean {
    const group = this.#below.strong.groups.get(keyspace);
    if (group?.name === undefined) return true;
    const successors = this.configuration?.successorsOf(keyspace, group.name) ?? [];
    return successors.some((name) => group.yieldTo(name));
  }

  #newConfiguration(start: ConfigurationStart, take: TopUpcalls["take"]): Configuration {
    const { topology, entropy, log } = this.#services;
    const { core, options, feed, repair, strong, eventual } = this.#below;
    const { feedLog } = feed;
    const { directory, repairs, disposal } = repair;
    const { groups, strongRequests } = strong;
    const { writeBatches, forwards, reads } = eventual;
    return new Configuration({
      core,
      log,
      entropy,
      start,
      directory,
      keyspaces: topology.keyspaces,
      formerEpochs: options.formerEpochs ?? [],
      take,
      tlsProblem: () => options.tlsProblem?.(),
      readListing: options.readListing,
      isEmpty: () => this.#isEmpty(),
      keeps: () => disposal.remaining,
      handedOver: () => groups.handedOver,
      isReleased: (keyspace) => this.isReleased(keyspace),
      isComplete: () => directory.isUpToDate,
      hasWritesBefore: (round) => writeBatches.hasBatchBefore(round),
      hasOpenRequests: () => forwards.load.count + strongRequests.load.count + reads.load > 0,
      compareWith: (peers) => repairs.compareWith(peers),
      newOffers: () => repairs.newOffers(),
      hasHintsFor: (peer) => feedLog.backlogOf(peer).size > 0,
      groups: () => groups.status().groups ?? [],
      unpurged: () => disposal.unpurged(),
    });
  }

  /** Whether this replica has no key and no founded Raft group, and coordinates no write. */
  #isEmpty(): boolean {
    const { strong: { groups }, eventual: { writes, writeBatches } } = this.#below;
    const hasKeys = !entriesOf(this.#services.store, DATA_RANGE)[Symbol.iterator]().next().done;
    const hasGroups = [...groups.all()].some((group) => !group.isUnfounded);
    if (hasKeys || hasGroups) return false;
    return writes.load.count === 0 && !writeBatches.hasBatchBefore(Infinity);
  }
}
