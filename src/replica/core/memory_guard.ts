/**
 * Decides whether a replica has memory for new writes. To notice a burst between two reports, the guard adds
 * recent writes to the memory use that the host last reported.
 * @module
 */
import type { StoreWrite } from "../../ports.ts";
import type { Warnings } from "../../base/warnings.ts";

/** The memory use of a process, and the limit that is closest to being reached. */
export interface MemoryUse {
  /** The kind of memory: the whole process, or only V8's heap, which has its own limit. */
  readonly kind: "memory" | "heap";
  readonly usedBytes: number;
  readonly limitBytes: number;
}

/**
 * The fraction of the memory limit up to which each kind of write is accepted. The rest of the memory is for
 * requests in flight and for uncollected garbage.
 *
 * Replicated writes (`copy`) have a higher threshold than puts. Why: replicas of equal size fill up together,
 * and a put that one replica accepts must fit on the others.
 *
 * Deletes have the highest threshold. Why: deletes are small.
 */
const SHARES = { put: 0.7, copy: 0.76, delete: 0.85 } as const;

/** A kind of write. */
export type MemoryNeed = keyof typeof SHARES;

/** Hysteresis: while a kind of write is rejected, its threshold is lowered by this fraction of the limit. */
const SLACK_SHARE = 0.04;

/** Memory overhead of one write. */
const KEY_BYTES = 800;

/** How many times a value in flight may be in memory: as text, as a record, and in a message to other replicas. */
const COPIES_IN_FLIGHT = 3;

/**
 * A leader that is low on memory transfers leadership only after leading for this long. Why: otherwise
 * replicas that are low on memory would keep passing leadership to each other.
 */
const LEAD_MS_MIN = 30_000;

/**
 * Below this fraction of the limit, memory use is polled only once per `RELAXED_MS`, because each poll reads
 * operating system files.
 */
const RELAXED_SHARE = 0.5;
const RELAXED_MS = 1000;

/** Tracks the memory use of one replica, and decides which kinds of writes to reject. */
export class MemoryGuard {
  #use: MemoryUse | undefined;
  #askedMs = -Infinity;
  #takenBytes = 0;
  #isWarned = false;
  readonly #refused = { put: false, copy: false, delete: false };

  /**
   * Asks the host for the memory use if necessary, and warns while puts are refused. `ask` returns undefined
   * if there is no limit.
   */
  tick(
    nowMs: number,
    ask: () => MemoryUse | undefined,
    { selfId, warnings }: { readonly selfId: string; readonly warnings: Warnings },
  ): void {
    const isRelaxed = this.#use !== undefined && this.usedBytes < RELAXED_SHARE * this.#use.limitBytes;
    if (isRelaxed && nowMs - this.#askedMs < RELAXED_MS) return;
    this.#askedMs = nowMs;
    this.#use = ask();
    this.#takenBytes = 0;
    const wasRefused = this.#isWarned;
    this.#isWarned = this.refuses("put");
    // Sets the warning only once. Why: the figures in the text change all the time, and each change would be
    // logged.
    if (this.#isWarned && !wasRefused) warnings.set("memory", this.text(selfId));
    if (!this.#isWarned && wasRefused) warnings.clear("memory");
  }

  /** Adds the estimated memory of writes that go to the store. */
  take(writes: readonly StoreWrite[]): void {
    let bytes = 0;
    for (let i = 0; i < writes.length; i++) bytes += writes[i]!.value.length;
    this.#takenBytes += COPIES_IN_FLIGHT * bytes + KEY_BYTES * writes.length;
  }

  /** Whether there is no memory for this kind of write. */
  refuses(need: MemoryNeed): boolean {
    if (this.#use === undefined) return false;
    const { limitBytes } = this.#use;
    const share = SHARES[need] - (this.#refused[need] ? SLACK_SHARE : 0);
    const isRefused = this.usedBytes >= share * limitBytes;
    this.#refused[need] = isRefused;
    return isRefused;
  }

  /** Whether a leader should transfer its leadership for lack of memory for puts. */
  isLeadOver(ledMs: number): boolean {
    return ledMs >= LEAD_MS_MIN && this.refuses("put");
  }

  /** Memory in use, including writes since the last report. */
  get usedBytes(): number {
    return (this.#use?.usedBytes ?? 0) + this.#takenBytes;
  }

  /** The memory that is left until puts are refused. */
  get putBytes(): number {
    return Math.max(0, SHARES.put * this.limitBytes - this.usedBytes);
  }

  /** The last reported limit; `Infinity` if there is none. */
  get limitBytes(): number {
    return this.#use?.limitBytes ?? Infinity;
  }

  /** Explains why writes are refused, and names the remedy. */
  text(selfId: string): string {
    const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20);
    const isHeap = this.#use?.kind === "heap";
    const works = this.refuses("delete") ? "reads still work" : "reads and deletes still work";
    const advice = isHeap ? "raise --max-old-space-size in DENO_V8_FLAGS" : "give it more memory";
    const kind = isHeap ? "heap" : "memory";
    return `${selfId} uses ${mebibytes(this.usedBytes)} of ${
      mebibytes(this.#use?.limitBytes ?? 0)
    } MiB of ${kind}, ` +
      `which leaves no room for more values; ${works}; to allow puts again, ${advice} or lower store_memory_bytes`;
  }
}
