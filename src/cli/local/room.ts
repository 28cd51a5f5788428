/**
 * Checks the disk space for a local cluster. All its replicas share one disk, which is often a small home
 * directory.
 *
 * @module
 */
import { diskRoom } from "../../host/machine_gauge.ts";
import { bytesText } from "../../view/machines.ts";
import type { ClusterSetup } from "./data_directory.ts";
import { shortPath } from "./program.ts";

const MIB = 1024 * 1024;

/** The `segment_bytes` for a small disk. It is still large enough for the default `value_bytes_max`. */
const SMALL_SEGMENT_BYTES = 2 * MIB;

/**
 * A disk counts as small if it has less free space than this per replica. Write-ahead log segments of the default size
 * would then leave hardly any space for data.
 */
const AMPLE_BYTES = 32 * MIB;

/**
 * The free space, in log segments, that an empty replica needs in addition to its first segment in order to
 * accept puts; see `storage/space.ts`.
 */
const RESERVE_SEGMENTS = 2.7;

function freeBytesIn(directory: string): number {
  const room = diskRoom(directory);
  // Treat an unknown size as unlimited. That includes a size of 0, which some network file systems report.
  return room === undefined || room.bytes === 0 ? Infinity : room.freeBytes;
}

/** The line that a new cluster file needs under `[settings]` if the disk is small; otherwise empty. */
export function smallDiskSetting(directory: string, replicaCount: number): string {
  if (freeBytesIn(directory) >= replicaCount * AMPLE_BYTES) return "";
  return `segment_bytes = ${SMALL_SEGMENT_BYTES}           # small log files, because the disk has little room\n`;
}

/** The error message if the disk is too full for a new cluster to accept its first put; otherwise undefined. */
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
