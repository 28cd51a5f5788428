/** The disk space of a local cluster, whose replicas share one disk: often a small home directory. @module */
import { diskRoom } from "../../host/machine_gauge.ts";
import { bytesText } from "../../view/machines.ts";
import type { ClusterSetup } from "./data_directory.ts";
import { shortPath } from "./program.ts";

const MIB = 1024 * 1024;

/** Large enough for the default `value_bytes_max`. */
const SMALL_SEGMENT_BYTES = 2 * MIB;

/** With less for each replica, the default segments leave hardly any room for data. */
const AMPLE_BYTES = 32 * MIB;

/** Beside its first segment, an empty replica takes puts only while so many are free; see `storage/space.ts`. */
const RESERVE_SEGMENTS = 2.7;

function freeBytesIn(directory: string): number {
  const room = diskRoom(directory);
  // Some network file systems report a size of 0.
  return room === undefined || room.bytes === 0 ? Infinity : room.freeBytes;
}

/** The line that a new cluster file needs under `[settings]` if the disk is small; otherwise empty. */
export function smallDiskSetting(directory: string, replicaCount: number): string {
  if (freeBytesIn(directory) >= replicaCount * AMPLE_BYTES) return "";
  return `segment_bytes = ${SMALL_SEGMENT_BYTES}           # small log files, because the disk has little room\n`;
}

/** Why a new cluster would refuse its first put; undefined if it has room. */
export function roomProblem({ config, configFile, dataDirectory }: ClusterSetup): string | undefined {
  const { segmentBytes } = config.settings;
  const segmentCount = config.members.length + RESERVE_SEGMENTS;
  const freeBytes = freeBytesIn(dataDirectory);
  if (freeBytes >= segmentCount * segmentBytes) return undefined;
  const smaller = freeBytes < segmentCount * SMALL_SEGMENT_BYTES
    ? ""
    : `, or add segment_bytes = ${SMALL_SEGMENT_BYTES} under [settings] in ${shortPath(configFile)}`;
  return `${shortPath(dataDirectory)} has ${bytesText(freeBytes)} free, but this cluster needs ` +
    `${
      bytesText(segmentCount * segmentBytes)
    } before its first put; free some space, or use another disk${smaller}`;
}
