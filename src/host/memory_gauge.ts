/**
 * Measures the memory use of this process, and makes V8 collect garbage earlier when memory is scarce.
 *
 * **Measurement.** The kernel limits RSS, which rarely shrinks because the allocator keeps freed memory for
 * reuse. Memory use is therefore taken as the smaller of RSS and an estimate of live data. The estimate
 * counts the objects in V8's heap and the typed arrays outside the heap. V8 also has its own limit for the
 * heap alone, and ends the process when the heap reaches that limit.
 * @module
 */
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { MachineStatus } from "../protocol/status.ts";
import type { MemoryUse } from "../replica/core/memory_guard.ts";
import { memoryLimit } from "./memory_limits.ts";

/** Minimum interval between two reads of the memory limit, which other processes can change. */
const LIMIT_MS = 500;

/**
 * Replaces `LIMIT_MS` while the process has not grown since the last read of its limit, and uses less than a
 * quarter of that limit.
 */
const STEADY_LIMIT_MS = 5000;

const MIB = 2 ** 20;

/**
 * The young generation's part of V8's heap limit. It is subtracted from that limit, because V8 ends the process
 * as soon as the old generation is full.
 */
const YOUNG_BYTES = 96 * MIB;

/** The baseline memory use of a process that holds no data: code, threads and buffers. */
const BASE_BYTES = 50 * MIB;

/**
 * Bytes of process memory per byte of V8's heap. The factor exceeds 1. Why: each small typed array also takes
 * about 100 bytes outside the heap.
 */
const PER_HEAP_BYTE = 1.9;

/** Bytes of process memory per byte of a typed array. */
const PER_ARRAY_BYTE = 1.05;

/**
 * A garbage collection is requested when memory use exceeds this fraction of the limit, so that writes are
 * not refused because of garbage.
 */
const COLLECT_SHARE = 0.64;

/**
 * Another collection is requested when use has grown by this fraction of the limit, or after `COLLECT_MS`.
 */
const COLLECT_GROWTH = 0.04;
const COLLECT_MS = 30_000;

/**
 * Allocating an `ArrayBuffer` of this size makes V8 start an incremental collection. The buffer's pages are
 * never touched, so it takes no physical memory.
 */
const PRESSURE_BYTES = 256 * MIB;

/**
 * If the memory limit is low, garbage is collected when the heap and the typed arrays have grown by this
 * factor. By default V8 lets them grow to several times their size.
 */
const GROWTH_MAX = 1.3;

/** Additional growth that is allowed, so that a small heap is not collected all the time. */
const GARBAGE_BYTES = 16 * MIB;

/** V8's function for a full garbage collection, which exists only with the flag `--expose-gc`. */
let v8Gc = (globalThis as { readonly gc?: () => void }).gc;

/**
 * Runs a full garbage collection. If the process was started without `--expose-gc`, sets that flag now, and
 * takes `gc` from a new context, because existing contexts do not get the function.
 */
function collectAll(): void {
  if (v8Gc === undefined) {
    setFlagsFromString("--expose-gc");
    v8Gc = runInNewContext("globalThis.gc") as typeof v8Gc ?? (() => {});
  }
  v8Gc();
}

/** Measures the memory use of this process. */
export class MemoryGauge {
  readonly #bytesMax: number;
  readonly #heapLimitBytes = Math.max(MIB, getHeapStatistics().heap_size_limit - YOUNG_BYTES);
  #limitBytes = Infinity;
  #limitMs = -Infinity;
  #rssAtLimit = 0;
  /**
   * The lowest memory use since the last requested collection, as a fraction of the limit (0 before the first
   * request). `#collectedMs` is the time of that request.
   */
  #leastShare = 0;
  #collectedMs = -Infinity;
  /** Whether the limit is so low that garbage could exceed it. */
  readonly #isLow: boolean;
  /** The smallest combined size of the heap and the typed arrays since `tick` last collected garbage. */
  #leastBytes = Infinity;

  readonly #collectGarbage: () => void;

  /** `bytesMax` is the configured limit; 0 for no limit. `collectGarbage` collects all garbage at once. */
  constructor(bytesMax: number, collectGarbage = collectAll) {
    this.#bytesMax = bytesMax === 0 ? Infinity : bytesMax;
    this.#collectGarbage = collectGarbage;
    const { rss } = Deno.memoryUsage();
    const limit = Math.min(this.#bytesMax, memoryLimit(rss));
    // A higher limit needs no forced collections: V8 approaches its own heap limit first, and then collects
    // more often by itself.
    this.#isLow = limit < this.#heapLimitBytes / 2;
  }

  /** Collects garbage if the limit is low and the heap has grown. */
  tick(): void {
    if (!this.#isLow) return;
    const bytes = heapBytes();
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    if (bytes < GROWTH_MAX * this.#leastBytes + GARBAGE_BYTES) return;
    this.#collectGarbage();
    this.#leastBytes = heapBytes();
  }

  /**
   * Returns the memory use and limit of the process, or those of V8's heap if the heap is closer to its
   * limit. `nowMs` is monotonic. If memory is scarce, the call may also trigger a garbage collection.
   */
  look(nowMs: number): MemoryUse {
    const { rss, heapUsed, external } = Deno.memoryUsage();
    const isSteady = rss < Math.min(this.#rssAtLimit + MIB, this.#limitBytes / 4);
    if (nowMs - this.#limitMs >= (isSteady ? STEADY_LIMIT_MS : LIMIT_MS)) {
      this.#limitMs = nowMs;
      this.#rssAtLimit = rss;
      this.#limitBytes = Math.min(this.#bytesMax, memoryLimit(rss));
    }
    const living = BASE_BYTES + PER_HEAP_BYTE * heapUsed + PER_ARRAY_BYTE * external;
    const process: MemoryUse = {
      kind: "memory",
      usedBytes: Math.min(rss, living),
      limitBytes: this.#limitBytes,
    };
    const heap: MemoryUse = { kind: "heap", usedBytes: heapUsed, limitBytes: this.#heapLimitBytes };
    const use = shareOf(heap) > shareOf(process) ? heap : process;
    this.#collect(shareOf(use), nowMs);
    return use;
  }

  /** The limits of the process and of V8's heap. The limit of the process is absent if unknown. */
  limits(): Pick<MachineStatus, "memory_limit_bytes" | "heap_limit_bytes"> {
    const memory = Number.isFinite(this.#limitBytes) ? { memory_limit_bytes: this.#limitBytes } : {};
    return { ...memory, heap_limit_bytes: this.#heapLimitBytes };
  }

  #collect(share: number, nowMs: number): void {
    this.#leastShare = Math.min(this.#leastShare, share);
    if (share < COLLECT_SHARE) return;
    if (share < this.#leastShare + COLLECT_GROWTH && nowMs - this.#collectedMs < COLLECT_MS) return;
    this.#collectedMs = nowMs;
    this.#leastShare = share;
    try {
      new ArrayBuffer(PRESSURE_BYTES).transfer(0);
    } catch {
      // Out of address space: V8 collects garbage anyway.
    }
  }
}

function heapBytes(): number {
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

function shareOf({ usedBytes, limitBytes }: MemoryUse): number {
  return usedBytes / limitBytes;
}
