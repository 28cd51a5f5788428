/** Measures the resources that a replica uses: memory, files, disk space. @module */
import { join } from "@std/path";
import { statfsSync } from "node:fs";
import type { MachineStatus } from "../protocol/status.ts";
import { logNumbers } from "../storage/log/wal.ts";

/**
 * Measurements are cached for this long. Why: measuring needs system calls, and clients may poll the status.
 */
const FRESH_MS = 1000;

/** The size of a file system, and the free space available to the current user. */
export interface DiskRoom {
  readonly bytes: number;
  readonly freeBytes: number;
}

/** The size of the file system that contains `path`; undefined if the system does not report it. */
export function diskRoom(path: string): DiskRoom | undefined {
  try {
    const { bsize, blocks, bavail } = statfsSync(path);
    return { bytes: bsize * blocks, freeBytes: bsize * bavail };
  } catch {
    // The operating system does not support `statfs`, or the directory was removed.
    return undefined;
  }
}

/** Measures the resource usage of one replica. */
export class MachineGauge {
  readonly #directory: string;
  #status: MachineStatus | undefined;
  #measuredMs = -Infinity;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** The current measurements, or cached ones. `nowMs` is monotonic. */
  status(nowMs: number): MachineStatus {
    if (this.#status !== undefined && nowMs - this.#measuredMs < FRESH_MS) return this.#status;
    this.#measuredMs = nowMs;
    this.#status = this.#measure();
    return this.#status;
  }

  #measure(): MachineStatus {
    const { rss, heapUsed } = Deno.memoryUsage();
    const names = this.#fileNames();
    const room = diskRoom(this.#directory);
    return {
      memory_bytes: rss,
      heap_bytes: heapUsed,
      data_bytes: names.reduce((sum, name) => sum + sizeOf(join(this.#directory, name)), 0),
      segments: logNumbers(names).length,
      ...(room === undefined ? {} : { disk_bytes: room.bytes, disk_free_bytes: room.freeBytes }),
    };
  }

  #fileNames(): string[] {
    try {
      return [...Deno.readDirSync(this.#directory)].filter(({ isFile }) => isFile).map(({ name }) => name);
    } catch {
      // Usually the directory was removed, which `watchDirectory` reports.
      return [];
    }
  }
}

function sizeOf(path: string): number {
  try {
    return Deno.statSync(path).size;
  } catch {
    // The file was renamed or removed after the directory was read.
    return 0;
  }
}
