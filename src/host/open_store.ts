/** The open data directory of a replica. @module */
import { writesForLost } from "../placement/lost_keys.ts";
import { BirthFile } from "../replica/birth_file.ts";
import { readHistories } from "../replica/history_file.ts";
import { mergeOf } from "../replica/merge.ts";
import { type Leaves, leavesOf } from "../replica/merkle/leaves.ts";
import type { SavedHistory } from "../replica/watch/history.ts";
import { Engine } from "../storage/engine.ts";
import { openIdentity } from "../storage/identity.ts";
import { openLockedDisk, warnOfLooseMode } from "./data_directory.ts";
import { DenoEntropy } from "./deno_clock.ts";
import type { DenoDisk } from "./deno_disk.ts";
import { reasonOf } from "./disk_error.ts";
import type { HostOptions } from "./host_options.ts";
import { storeMemoryBytes } from "./memory_limits.ts";

/** Interval at which the host calls `Engine.tick`. */
export const TICK_MS = 20;

/** The open store of one data directory. */
export class OpenStore {
  readonly disk: DenoDisk;
  readonly engine: Engine;
  readonly leaves: Leaves;
  readonly epoch: string;
  readonly formerEpochs: readonly string[];
  readonly birth: BirthFile;
  readonly copiedMs: number | undefined;
  readonly savedHistories: Map<string, SavedHistory>;

  private constructor(
    { disk, engine, leaves, epoch, formerEpochs, birth, copiedMs, savedHistories }: Pick<
      OpenStore,
      "disk" | "engine" | "leaves" | "epoch" | "formerEpochs" | "birth" | "copiedMs" | "savedHistories"
    >,
  ) {
    this.disk = disk;
    this.engine = engine;
    this.leaves = leaves;
    this.epoch = epoch;
    this.formerEpochs = formerEpochs;
    this.birth = birth;
    this.copiedMs = copiedMs;
    this.savedHistories = savedHistories;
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
      const { epoch, formerEpochs } = await openIdentity(disk, {
        cluster,
        id,
        format: config.format,
        entropy,
        derive: leaves,
        log,
        isRestored: options.isRestored,
        consents: options.start?.stored.consents,
      });
      const savedHistories = await readHistories(disk, log);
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
        halt: options.halt,
      });
      const birth = new BirthFile(disk, engine);
      const copiedMs = await birth.renew();
      // From now on, wait for a free file descriptor without a time limit. During startup such a wait could
      // last forever, because there are no connections yet that could close and free a descriptor.
      disk.onShortage = (cause) =>
        log.write("warn", "the store is waiting to open a file; raise the limit on open files (ulimit -n)", {
          reason: reasonOf(cause),
        });
      return new OpenStore({ disk, engine, leaves, epoch, formerEpochs, birth, copiedMs, savedHistories });
    } catch (cause) {
      disk.close();
      throw cause;
    }
  }

  /** Closes the store and releases the directory. `beforeRelease` runs in between. */
  async close(beforeRelease?: () => Promise<void>): Promise<void> {
    await this.engine.close();
    await beforeRelease?.();
    this.disk.close();
  }
}
