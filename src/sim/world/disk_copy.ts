/** The simulator's own copy of the records on one disk, which checks can read while the replica is down. @module */
import type { ByteString } from "../../base/bytes.ts";
import { decodeStamp, FLOORS_KEY, STAMP_CEILING_KEY } from "../../placement/store_keys.ts";
import { decodeFloors, type FloorRecord } from "../../replica/feed/floor_record.ts";
import { decodeOutline } from "../../versions/record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Origin, Version } from "../../versions/version.ts";

const NO_FLOORS: FloorRecord = { lowestPosition: 0, keyspaces: {} };

/** A version that a lost directory had, and the other disks that had it at the time of the loss. */
interface Owed {
  readonly storeKey: ByteString;
  readonly version: Version;
  readonly sources: readonly DiskCopy[];
}

/** The synced records of one data directory, until it is wiped or loses data. */
export class DiskCopy {
  /** The records of clients' keys, by store key. */
  readonly records = new Map<ByteString, Uint8Array>();
  /** Whether the directory has lost records that it had, and kept its epoch. */
  readonly hasGoneBack: boolean;
  /** False if the last start could not scan the store, because a table was damaged. */
  isExact = true;
  wasOpened = false;
  /** Whether a process has told a peer that this directory counts towards levels. */
  hasCounted = false;
  /** What this directory must fetch before it counts. */
  readonly owed: Owed[] = [];
  /** The number of writes that any disk had synced when this directory went back. Its beliefs about them may be wrong. */
  excusedCount = 0;
  /** The step at which the previous directory was replaced, or lost data. */
  readonly sinceStep: number;
  /** The step at which the directory was replaced, or lost data. */
  lostAtStep = Infinity;
  ceiling: Stamp = 0;
  /** The greatest stamp that the running process has synced in an eventual keyspace. */
  syncedUntil: Stamp = 0;
  floors = NO_FLOORS;
  /** The greatest lowest position that was ever stored. A directory without data may delete its floors. */
  greatestLowest: Stamp = 0;
  /** The stamps that the directory's processes have issued: the greatest, and the greatest before the last start. */
  #issued = { origin: "", startStep: 0, until: 0, untilStart: 0 };

  constructor({ hasGoneBack, sinceStep }: Pick<DiskCopy, "hasGoneBack" | "sinceStep">) {
    this.sinceStep = sinceStep;
    this.hasGoneBack = hasGoneBack;
  }

  /** Notes the new value of any entry of the store. */
  set(key: ByteString, value: Uint8Array | undefined): void {
    if (key === STAMP_CEILING_KEY) this.ceiling = value === undefined ? 0 : decodeStamp(value);
    if (key === FLOORS_KEY) {
      this.floors = value === undefined ? NO_FLOORS : decodeFloors(value);
      this.greatestLowest = Math.max(this.greatestLowest, this.floors.lowestPosition);
    }
    if (key[0] !== "d") return;
    if (value === undefined) this.records.delete(key);
    else this.records.set(key, value);
  }

  /** Notes a stamp of the process that started at `startStep`. Returns whether it exceeds those of earlier ones. */
  noteStamp(origin: Origin, stamp: Stamp, startStep: number): boolean {
    if (origin !== this.#issued.origin) this.#issued = { origin, startStep, until: 0, untilStart: 0 };
    const issued = this.#issued;
    if (startStep !== issued.startStep) issued.untilStart = issued.until;
    issued.startStep = startStep;
    issued.until = Math.max(issued.until, stamp);
    return stamp > issued.untilStart;
  }

  /** Requires: the key belongs to an eventual keyspace. */
  versionsOf(key: ByteString): readonly Version[] {
    return versionsIn(this.records.get(key));
  }

  /** Whether the key has a version with this stamp or a later one. */
  has(key: ByteString, stamp: Stamp): boolean {
    return this.versionsOf(key).some((version) => version.stamp >= stamp);
  }
}

/** The versions of a record, with empty values. */
export function versionsIn(record: Uint8Array | undefined): readonly Version[] {
  return record === undefined ? [] : decodeOutline(record);
}

/** Identifies a write. */
export function nameOf({ origin, stamp }: Pick<Version, "origin" | "stamp">): string {
  return `${origin}@${stamp}`;
}
