/**
 * The acknowledged writes of strong keyspaces that the judge of loss cannot see in a directory: deletes, and the puts of
 * `traffic.ts`. These writes are known by their stamps.
 * @module
 */
import type { Machine } from "./machine.ts";

export interface StrongWrite {
  readonly keyspace: string;
  readonly key: string;
  readonly stamp: number;
  readonly isDelete: boolean;
  /** The group and generation that stored the write; see `Directory.groupNameOf`. */
  readonly groupName: string | undefined;
}

export class StrongWrites {
  readonly #writes: StrongWrite[] = [];

  /** `holder` has stored the write, or else coordinated it. Ignores the writes of eventual keyspaces. */
  onAcknowledged(write: Omit<StrongWrite, "groupName">, holder: Machine): void {
    const groupName = holder.directory.groupNameOf(write.keyspace);
    if (groupName !== undefined) this.#writes.push({ ...write, groupName });
  }

  /** The writes that a copy has never had, and that no later write in that copy has replaced. */
  missedBy(machine: Machine, keyspace: string): StrongWrite[] {
    const writes = this.#writes.filter((write) => write.keyspace === keyspace);
    return writes.filter((write) => {
      if (hasWrite(machine, write)) return false;
      const version = machine.replica.appliedValue(keyspace, write.key);
      if (version !== undefined) return version.stamp < write.stamp;
      return !writes.some(({ key, stamp, isDelete }) =>
        isDelete && key === write.key && stamp >= write.stamp
      );
    });
  }
}

/** Whether a copy shows the write, or has it in the log of its own generation. */
export function hasWrite({ replica, directory }: Machine, write: StrongWrite): boolean {
  const { keyspace, key, stamp, groupName } = write;
  if (replica.appliedValue(keyspace, key)?.stamp === stamp) return true;
  const lastStamp = replica.groups.find((group) => group.keyspace === keyspace)?.last_stamp ?? 0;
  return directory.groupNameOf(keyspace) === groupName && stamp <= lastStamp;
}
