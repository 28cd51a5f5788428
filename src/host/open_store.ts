/**
 * The open data directory of a replica. A replica that replaces another in the same process takes over the
 * open store if possible, because closing and opening a store can take seconds.
 * @module
 */
import type { ClusterConfig } from "../config/cluster.ts";
import { keyspacesOf } from "../placement/keyspace.ts";
import { writesForLost } from "../placement/lost_keys.ts";
import { mergeOf } from "../replica/merge.ts";
import { type Leaves, leavesOf } from "../replica/merkle/leaves.ts";
import { Engine } from "../storage/engine.ts";
import { openIdentity } from "../storage/identity.ts";
import { openLockedDisk, warnOfLooseMode } from "./data_directory.ts";
import { DenoEntropy } from "./deno_clock.ts";
import type { DenoDisk } from "./deno_disk.ts";
import type { HostOptions } from "./host_options.ts";
import { storeMemoryBytes } from "./memory_limits.ts";

/** Interval at which the host calls `Engine.tick`. */
export const TICK_MS = 20;

/** The options in which a replica may differ from its predecessor. */
export type Replacement = Pick<HostOptions, "config" | "id" | "dataDirectory">;

/** The open store of one data directory. */
export class OpenStore {
  readonly disk: DenoDisk;
  readonly engine: Engine;
  readonly leaves: Leaves;
  readonly epoch: string;
  /** Called when the store fails. Each replica that uses the store sets its own callback. */
  halt: (cause: unknown) => void;

  private constructor(
    { disk, engine, leaves, epoch, halt }: Pick<OpenStore, "disk" | "engine" | "leaves" | "epoch" | "halt">,
  ) {
    this.disk = disk;
    this.engine = engine;
    this.leaves = leaves;
    this.epoch = epoch;
    this.halt = halt;
  }

  /** Locks and recovers a directory. Releases the lock if recovery fails. */
  static async open(options: HostOptions): Promise<OpenStore> {
    const { config, id, dataDirectory, log } = options;
    const disk = await openLockedDisk(dataDirectory);
    try {
      await warnOfLooseMode(dataDirectory, log);
      const leaves = leavesOf(config, log);
      const { cluster, settings } = config;
      const entropy = new DenoEntropy();
      const { epoch } = await openIdentity(disk, { cluster, id, entropy, derive: leaves, log });
      const engine = await Engine.open({
        disk,
        merge: mergeOf(config),
        derive: leaves,
        segmentBytes: settings.segmentBytes,
        memoryBytes: storeMemoryBytes(config),
        bitsPerKey: settings.bloomBitsPerKey,
        isRewritten: true,
        scrubTicks: settings.scrubIntervalMs / TICK_MS,
        damaged: options.damaged,
        onLost: (lost, store) => writesForLost(lost, store, { config, selfId: id }),
        log,
        entropy,
        halt: (cause) => opened === undefined ? options.halt(cause) : opened.halt(cause),
      });
      const opened: OpenStore = new OpenStore({ disk, engine, leaves, epoch, halt: options.halt });
      return opened;
    } catch (cause) {
      disk.close();
      throw cause;
    }
  }

  /** Closes the store and releases the directory. */
  async close(): Promise<void> {
    await this.engine.close();
    this.disk.close();
  }
}

/**
 * Whether a replica with the options `next` can use the open store of a replica with the options `before`.
 */
export function isSameStore(before: Replacement, next: Replacement): boolean {
  return describe(before) === describe(next);
}

function describe({ config, id, dataDirectory }: Replacement): string {
  return JSON.stringify([id, dataDirectory, config.cluster, config.settings, keyspacesIn(config)]);
}

/** The properties of keyspaces that matter for merges and Merkle leaves. */
function keyspacesIn(config: ClusterConfig): unknown {
  return Array.from(
    keyspacesOf(config).values(),
    ({ name, cellCount, config: { mode, siblings } }) => [name, cellCount, mode, siblings],
  );
}
