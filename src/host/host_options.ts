/** The options of a host, and its error for an unusable HTTP address. @module */
import type { ClusterConfig, Listen } from "../config/cluster.ts";
import type { Backend, LiveView } from "../http/routes/route.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Log } from "../ports.ts";
import type { ActiveFault } from "../protocol/fault.ts";
import type { Listing } from "../replica/configuration/lone_file.ts";
import type { ConfigurationStart } from "../replica/configuration/configuration_start.ts";
import type { HostNews } from "../replica/core/event.ts";
import type { ConnectionCheck } from "../transport/transport_options.ts";

/** Options of `Host.start`. */
export interface HostOptions {
  /** For `config`, `start` and `command`, see `ReplicaOptions`. */
  readonly config: ClusterConfig;
  readonly start?: ConfigurationStart;
  readonly command?: string | undefined;
  readonly id: ReplicaId;
  readonly dataDirectory: string;
  readonly listen?: Listen;
  /** Checks each new connection on both ports; see `Admission`. */
  readonly checkConnection?: ConnectionCheck | undefined;
  readonly log: Log & { readonly droppedCount?: number };
  /** Strong keyspaces whose recovery is forced: each continues with the data of this replica alone. */
  readonly acceptLoss?: readonly string[];
  /**
   * Whether the replica was started with `--restore`. An operator gives that flag to all replicas together, usually
   * because their directories come from a backup.
   */
  readonly isRestored?: boolean;
  /** Tables that are known to be damaged. These tables are replaced at startup. */
  readonly damaged?: readonly string[];
  /** Injected faults that carry over from the replica that this process ran before. */
  readonly faults?: readonly ActiveFault[];
  /** Called when the replica must stop, after a disk error, damaged data or a bug. */
  readonly halt: (cause: unknown) => void;
  /** Called when the replica must restart to take a new configuration, or the cluster has removed it. */
  readonly onNews?: (news: Exclude<HostNews, "configured">) => void;
  /** Adds and removes members while the cluster runs; absent if a cluster file lists the members. */
  readonly view?: LiveView;
  /** See `ReplicaOptions`. */
  readonly readListing?: (() => Listing) | undefined;
  /** See `Backend`. */
  readonly loadHelp?: Backend["loadHelp"];
  /** Called once when the data directory is lost. All later requests are refused with this message. */
  readonly onLost?: (text: string) => void;
}

/** The replica cannot listen on its HTTP address; see `cause`. */
export class HttpAddressError extends Error {
  override readonly name = "HttpAddressError";
}
