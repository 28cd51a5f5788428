/** What the checks before the start of a replica see of its machine: a real one, or a simulated one. @module */
import type { Caller } from "../client/caller.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { Disk } from "../ports.ts";
import { memberCaller } from "../host/member_client.ts";
import { ReadOnlyDisk } from "../host/read_only_disk.ts";

export interface Site {
  /** The path of the data directory, for messages. */
  readonly directory: string;
  /** Only read. `list` throws if the directory is missing. */
  readonly disk: Disk;
  /** A client of these members, which the caller closes. */
  callerOf(config: ClusterConfig): Caller;
}

export function siteAt(directory: string): Site {
  return { directory, disk: new ReadOnlyDisk(directory), callerOf: memberCaller };
}
