/** A copy of the data directory of a simulated replica. @module */
import type { Start } from "../../messages/heartbeat.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { decodeStamp, STAMP_CEILING_KEY } from "../../placement/store_keys.ts";
import type { Disk, StoreReader } from "../../ports.ts";
import { lineageIn } from "../../replica/directory/lineage.ts";
import { writeAll } from "../../storage/transfer.ts";
import type { SimDisk } from "./sim_disk.ts";

/** The files of a data directory at one instant, like a snapshot of the file system. */
export class SimBackup {
  readonly #files: ReadonlyMap<string, Uint8Array>;
  readonly #epoch: string;
  readonly #number: number;
  readonly #ceiling: number;

  /** Requires: no write is under way, so that `store` shows what the files contain. */
  constructor(disk: SimDisk, store: StoreReader, epoch: string) {
    const ceiling = store.get(STAMP_CEILING_KEY);
    this.#files = new Map(disk.names().map((name) => [name, disk.peek(name).slice()]));
    this.#epoch = epoch;
    this.#number = lineageIn(store)?.starts.at(-1)?.number ?? 0;
    this.#ceiling = ceiling === undefined ? 0 : decodeStamp(ceiling);
  }

  /**
   * Whether a peer's store shows that replica `id` has run on after this copy was taken: the peer knows of a later
   * start, or of a higher stamp ceiling. The peer can then recognize the copy as outdated.
   */
  isKnownAsOld(id: ReplicaId, peerStore: StoreReader): boolean {
    const known: Start | undefined = lineageIn(peerStore)?.peers[id];
    return known?.epoch === this.#epoch && (known.number > this.#number || known.ceiling > this.#ceiling);
  }

  async writeTo(disk: Disk): Promise<void> {
    for (const [name, bytes] of this.#files) {
      const file = await disk.open(name);
      writeAll(file, bytes, 0);
      await file.sync();
      file.close();
    }
    await disk.syncDirectory();
  }
}
