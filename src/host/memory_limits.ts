/**
 * Derives the memory limit of this process from the machine's free memory, cgroup limits and `ulimit`. Only
 * Linux reports all three; on other systems only the machine's memory is known.
 * @module
 */
import type { ClusterConfig } from "../config/cluster.ts";

/** Reads a system file; undefined if the file does not exist or is not readable. */
export type ReadText = (path: string) => string | undefined;

/** File names of limits and usage in cgroups version 2 and version 1. */
const LIMITS = ["memory.max", "memory.high", "memory.limit_in_bytes"];
const USES = ["memory.current", "memory.usage_in_bytes"];

/** In cgroups version 1, a huge number means "no limit". Limits of this size or more are ignored. */
const NO_LIMIT_BYTES = 2 ** 60;

/**
 * The memory limit of a process that uses `usedBytes`; `Infinity` if unknown.
 *
 * The limit is `usedBytes` plus the free memory, rather than the total memory of the machine or cgroup. Why:
 * other processes may use part of that total.
 */
export function memoryLimit(usedBytes: number, read: ReadText = readFile): number {
  return Math.min(usedBytes + machineRoom(read), groupLimit(usedBytes, read), processLimit(usedBytes, read));
}

/** The part of the memory limit that the store may take by default. */
const STORE_SHARE = 1 / 8;

/**
 * The least memory that the store gets by default. Less would make the store slow, and would save little
 * compared with the 100 MiB that a replica needs anyway.
 */
const STORE_BYTES_MIN = 16 * 2 ** 20;

/**
 * The store's memory budget for memtables and caches. If the configuration sets `store_memory_bytes`, that
 * value applies unchanged. Otherwise the default is lowered to fit the memory limit of the process.
 *
 * Why: any writes fill the memtables and caches, even deletes. Under a low limit, the default budget would take
 * so much of the memory that the replica would refuse puts.
 */
export function storeMemoryBytes(
  { settings, content }: Pick<ClusterConfig, "settings" | "content">,
  machineBytes = memoryLimit(Deno.memoryUsage().rss),
): number {
  if (Object.hasOwn(content.settings ?? {}, "store_memory_bytes")) return settings.storeMemoryBytes;
  const limitBytes = Math.min(settings.memoryBytesMax || Infinity, machineBytes);
  return Math.min(settings.storeMemoryBytes, Math.max(STORE_BYTES_MIN, STORE_SHARE * limitBytes));
}

function machineRoom(read: ReadText): number {
  const text = read("/proc/meminfo");
  if (text !== undefined) return kilobytes(text, "MemAvailable:") ?? Infinity;
  const { available, total } = Deno.systemMemoryInfo();
  return available || total || Infinity;
}

/** The smallest limit of the process's cgroup and its parents, less the memory that other processes use. */
function groupLimit(usedBytes: number, read: ReadText): number {
  let least = Infinity;
  for (const directory of groupDirectories(read)) {
    const number = (name: string): number | undefined => {
      const value = Number(read(`${directory}/${name}`) ?? NaN);
      return Number.isFinite(value) ? value : undefined;
    };
    const limit = Math.min(...LIMITS.map((name) => number(name) ?? Infinity));
    if (limit >= NO_LIMIT_BYTES) continue;
    const used = USES.map(number).find((bytes) => bytes !== undefined) ?? 0;
    // The page cache does not count, because the kernel reclaims cached pages before killing a process.
    const stat = read(`${directory}/memory.stat`) ?? "";
    const files = ["total_inactive_file", "total_active_file"].map((name) => fieldOf(stat, name));
    const ownFiles = ["inactive_file", "active_file"].map((name) => fieldOf(stat, name) ?? 0);
    const fileBytes = files.reduce<number>((sum, bytes, i) => sum + (bytes ?? ownFiles[i]!), 0);
    least = Math.min(least, limit, usedBytes + Math.max(0, limit - used + fileBytes));
  }
  return least;
}

/** Directories of the process's memory cgroup and its parents, innermost first. */
function groupDirectories(read: ReadText): string[] {
  const mounts = (read("/proc/self/mountinfo") ?? "").split("\n").map((line) => line.split(" "));
  const directories: string[] = [];
  for (const line of (read("/proc/self/cgroup") ?? "").split("\n")) {
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? [];
    if (path === undefined || (controllers !== "" && !controllers!.split(",").includes("memory"))) continue;
    const mount = mounts.find((fields) => {
      const [type, , options = ""] = fields.slice(fields.indexOf("-") + 1);
      return controllers === ""
        ? type === "cgroup2"
        : type === "cgroup" && options.split(",").includes("memory");
    });
    if (mount === undefined) continue;
    const root = mount[3]!;
    const top = mount[4]!;
    // Make the path relative to the root of the mount. In a container, the mount may start at the process's own
    // cgroup, while the path starts at the host's root cgroup.
    const inside = pathBelow(root, path);
    const names = inside.split("/").filter((name) => name !== "" && name !== "..");
    for (let count = names.length; count >= 0; count--) {
      directories.push([top, ...names.slice(0, count)].join("/"));
    }
  }
  return directories;
}

/** The part of `path` below `root`; empty if the path does not begin with `root`. */
function pathBelow(root: string, path: string): string {
  if (root === "/") return path;
  return path.startsWith(root) ? path.slice(root.length) : "";
}

/**
 * The limit set by `ulimit -v` and `ulimit -d`. Both limits count address space that is reserved but unused.
 * V8 reserves a large amount, so the reserved space is subtracted.
 */
function processLimit(usedBytes: number, read: ReadText): number {
  const limits = read("/proc/self/limits");
  const status = read("/proc/self/status");
  if (limits === undefined || status === undefined) return Infinity;
  let least = Infinity;
  for (const [name, counted] of [["Max address space", "VmSize:"], ["Max data size", "VmData:"]] as const) {
    const bytes = new RegExp(`^${name} +(\\d+)`, "m").exec(limits)?.[1];
    if (bytes === undefined) continue;
    const reserved = (kilobytes(status, counted) ?? 0) - usedBytes;
    least = Math.min(least, Number(bytes) - Math.max(0, reserved));
  }
  return Math.max(0, least);
}

function kilobytes(text: string, name: string): number | undefined {
  const value = new RegExp(`^${name}\\s+(\\d+) kB`, "m").exec(text)?.[1];
  return value === undefined ? undefined : 1024 * Number(value);
}

function fieldOf(text: string, name: string): number | undefined {
  const value = new RegExp(`^${name} (\\d+)`, "m").exec(text)?.[1];
  return value === undefined ? undefined : Number(value);
}

function readFile(path: string): string | undefined {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    // The file does not exist or is not readable: no known limit.
    return undefined;
  }
}
