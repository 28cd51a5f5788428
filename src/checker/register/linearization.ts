/**
 * Searches for an order of one key's operations that is consistent with their times and results.
 * `linearizability.ts` explains the algorithm and why the algorithm is exact.
 *
 * A *step* is an operation as a read or write of a register (`register.ts`). A step is *open* from its invocation to
 * its end, *placed* once it has a position in the order, and *optional* if its outcome is unknown. A *conflict* is a
 * compare-and-set that failed because it found another value than the expected one.
 * @module
 */
import type { Operation } from "../history/history.ts";
import { type Content, EXPIRY, NOTHING, type RegisterStep, registerSteps } from "./register.ts";

/** The work left, counted in attempts to place a write. Several searches can share a budget. */
export interface Budget {
  steps: number;
}

/** The result of a search. */
export type Linearization =
  | { readonly outcome: "found" | "exhausted" }
  /** No valid order exists. `atMs` is the time in the history at which the search failed. */
  | { readonly outcome: "none"; readonly atMs: number };

/** Searches for an order. Requires: operations of one key. */
export function linearize(operations: readonly Operation[], budget: Budget): Linearization {
  const search = new Search(registerSteps(operations), budget);
  for (const { step, isEnd, ms } of eventsOf(search.steps)) {
    if (isEnd) search.onEnd(step);
    else search.onBegin(step);
    if (budget.steps < 0) return { outcome: "exhausted" };
    if (search.isStuck) return { outcome: "none", atMs: ms };
  }
  return { outcome: "found" };
}

/**
 * Invocation and end events in chronological order. Operations whose intervals touch are concurrent, so
 * invocations come first at equal times.
 */
function eventsOf(
  steps: readonly RegisterStep[],
): readonly { readonly step: RegisterStep; readonly isEnd: boolean; readonly ms: number }[] {
  const begins = steps.map((step) => ({ step, isEnd: false, ms: step.operation.invokedMs }));
  const ends = steps.filter(({ isOptional, operation }) => !isOptional || operation.code === EXPIRY)
    .map((step) => ({ step, isEnd: true, ms: step.operation.endedMs }));
  return [...begins, ...ends].sort((a, b) => a.ms - b.ms || Number(a.isEnd) - Number(b.isEnd));
}

/** The result of one possible order of the operations so far. */
interface Configuration {
  readonly content: Content;
  /** Bit set of the open steps that already have a position in the order. */
  readonly placed: bigint;
  /** Whether the next step to be placed must read the content that the previous step wrote. */
  readonly needsReader: boolean;
}

/** Tracks the remaining steps that read or write one register value. */
interface Uses {
  /** Number of steps that must read the content and have not ended. */
  readersLeft: number;
  readers: bigint;
  /** Number of steps that write the content and have not ended. */
  writersLeft: number;
  writers: bigint;
  /** Number of optional steps that read the content. */
  optionalReaders: number;
}

class Search {
  readonly steps: readonly RegisterStep[];
  readonly #budget: Budget;
  /**
   * Invariant: if any order fits all operations, one of the configurations leads to such an order. Steps that
   * have not ended may have no position yet.
   */
  #configurations = new Map<string, Configuration>();
  /**
   * The open steps, each at the index of its bit in the bit sets. An optional step stays open forever, unless it models
   * the expiry of a value (`EXPIRY`).
   */
  readonly #open: (RegisterStep | undefined)[] = [];
  readonly #bits = new Map<RegisterStep, bigint>();
  readonly #uses = new Map<Content, Uses>();
  /** Open steps that failed with a conflict. A write that no other step reads may explain the conflict. */
  #conflicts = 0n;
  /**
   * The invocation times of the conflicts that have not begun yet.
   * Invariant: the times are in descending order.
   */
  readonly #conflictBeginsMs: number[];
  readonly #overwritten: Overwritten;

  constructor(steps: readonly RegisterStep[], budget: Budget) {
    this.steps = steps;
    this.#budget = budget;
    for (const { reads, writes, isOptional } of steps) {
      if (reads !== undefined) {
        if (isOptional) this.#usesOf(reads).optionalReaders++;
        else this.#usesOf(reads).readersLeft++;
      }
      if (writes !== undefined) this.#usesOf(writes).writersLeft++;
    }
    this.#overwritten = new Overwritten(steps);
    this.#conflictBeginsMs = steps.filter(({ readsOtherThan }) => readsOtherThan !== undefined)
      .map(({ operation }) => operation.invokedMs).sort((a, b) => b - a);
    this.#keep(this.#configurations, { content: NOTHING, placed: 0n, needsReader: false });
  }

  /** Whether no valid order remains. */
  get isStuck(): boolean {
    return this.#configurations.size === 0;
  }

  onBegin(step: RegisterStep): void {
    let index = this.#open.indexOf(undefined);
    if (index < 0) index = this.#open.length;
    this.#open[index] = step;
    const bit = 1n << BigInt(index);
    this.#bits.set(step, bit);
    if (step.reads !== undefined && !step.isOptional) this.#usesOf(step.reads).readers |= bit;
    if (step.writes !== undefined) {
      this.#usesOf(step.writes).writers |= bit;
      return;
    }
    if (step.readsOtherThan !== undefined) {
      this.#conflicts |= bit;
      this.#conflictBeginsMs.pop();
    }
    const next = new Map<string, Configuration>();
    for (const configuration of this.#configurations.values()) {
      const { content, placed } = configuration;
      const fits = mayFollow(step, content);
      this.#keep(next, fits ? { ...configuration, placed: placed | bit } : configuration);
    }
    this.#configurations = next;
  }

  /**
   * Places a step in every configuration, because its operation has ended. An optional step need not have taken effect,
   * so it is only removed from the open steps.
   */
  onEnd(step: RegisterStep): void {
    const bit = this.#bits.get(step)!;
    const next = new Map<string, Configuration>();
    const seen = new Set<string>();
    for (const configuration of this.#configurations.values()) {
      if (step.isOptional || (configuration.placed & bit) !== 0n) {
        this.#keep(next, without(configuration, bit));
      } else this.#place(configuration, step, { bit, next, seen });
      if (this.#budget.steps < 0) return;
    }
    this.#configurations = next;
    this.#close(step, bit);
  }

  /** Places open writes after `from` until `step` is placed, in every order that matters. */
  #place(
    from: Configuration,
    step: RegisterStep,
    { bit, next, seen }: { bit: bigint; next: Map<string, Configuration>; seen: Set<string> },
  ): void {
    const stack = [from];
    for (let current = stack.pop(); current; current = stack.pop()) {
      for (const candidate of this.#open) {
        if (!candidate || candidate.writes === undefined) continue;
        if (--this.#budget.steps < 0) return;
        const after = this.#after(current, candidate, candidate === step);
        if (!after) continue;
        if ((after.placed & bit) !== 0n) this.#keep(next, without(after, bit));
        else if (this.#keep(seen, after)) stack.push(after);
      }
    }
  }

  /**
   * The configuration that results from placing this write next. Undefined if the write cannot or need not
   * come next.
   */
  #after(current: Configuration, step: RegisterStep, isDue: boolean): Configuration | undefined {
    const bit = this.#bits.get(step)!;
    const { content, placed, needsReader } = current;
    if ((placed & bit) !== 0n || !mayFollow(step, content)) return undefined;
    if (needsReader && step.reads === undefined) return undefined;
    const writes = step.writes!;
    // Do not place a write early if no step will read it: it can wait until its end, or be placed just before another
    // write. A successful compare-and-set cannot wait, because its expected value may be overwritten.
    const canWait = step.reads === undefined || step.isOptional;
    if (!isDue && canWait && this.#isUseless(step, placed)) return undefined;
    let now = placed | bit;
    if (step.reads === undefined) now |= this.#useless(placed);
    if (writes !== content && this.#isMissed(content, now)) return undefined;
    const found = this.#fittingReads(writes, now);
    return { content: writes, placed: now | found, needsReader: step.isOptional && found === 0n };
  }

  /**
   * The open read-only steps that are consistent with `content`. Such a step can always be placed at once.
   */
  #fittingReads(content: Content, placed: bigint): bigint {
    let bits = 0n;
    for (const step of this.#open) {
      if (!step || step.writes !== undefined || !mayFollow(step, content)) continue;
      bits |= this.#bits.get(step)!;
    }
    return bits & ~placed;
  }

  /**
   * The open puts and deletes, except optional ones, whose values no step will read. They can all be placed just before
   * another put or delete, which overwrites them unseen.
   */
  #useless(placed: bigint): bigint {
    let bits = 0n;
    for (const step of this.#open) {
      if (!step || step.isOptional || step.writes === undefined || step.reads !== undefined) continue;
      if (this.#isUseless(step, placed)) bits |= this.#bits.get(step)!;
    }
    return bits;
  }

  /** Whether this write is neither read by a later step nor needed to explain a conflict. */
  #isUseless({ writes, isOptional, operation }: RegisterStep, placed: bigint): boolean {
    const uses = this.#usesOf(writes!);
    if (uses.optionalReaders > 0 || uses.readersLeft > countBits(placed & uses.readers)) return false;
    if ((this.#conflicts & ~placed) !== 0n) return false;
    // The write is still needed if a conflict begins before the write is certainly overwritten, because the conflict
    // may have found the value of this write. An optional write is not needed yet, because it can still be placed when
    // the conflict begins.
    const nextConflictMs = this.#conflictBeginsMs.at(-1) ?? Infinity;
    return isOptional || nextConflictMs > this.#overwritten.afterMs(operation.endedMs);
  }

  /** Whether a step must still read this content, but no step is left to write it again. */
  #isMissed(content: Content, placed: bigint): boolean {
    const uses = this.#usesOf(content);
    return uses.readersLeft > countBits(placed & uses.readers) &&
      uses.writersLeft === countBits(placed & uses.writers);
  }

  #close(step: RegisterStep, bit: bigint): void {
    const { reads, readsOtherThan, writes } = step;
    this.#open[this.#open.indexOf(step)] = undefined;
    if (readsOtherThan !== undefined) this.#conflicts &= ~bit;
    if (reads !== undefined) {
      const uses = this.#usesOf(reads);
      uses.readersLeft--;
      uses.readers &= ~bit;
    }
    if (writes !== undefined) {
      const uses = this.#usesOf(writes);
      uses.writersLeft--;
      uses.writers &= ~bit;
    }
  }

  #usesOf(content: Content): Uses {
    return this.#uses.getOrInsertComputed(
      content,
      () => ({ readersLeft: 0, readers: 0n, writersLeft: 0, writers: 0n, optionalReaders: 0 }),
    );
  }

  /** Adds a configuration, and returns whether the configuration is new. */
  #keep(known: Map<string, Configuration> | Set<string>, configuration: Configuration): boolean {
    const { content, placed, needsReader } = configuration;
    const name = `${content} ${placed.toString(36)} ${needsReader}`;
    if (known.has(name)) return false;
    if (known instanceof Set) known.add(name);
    else known.set(name, configuration);
    return true;
  }
}

/** Finds the time by which the current content of the register is certainly overwritten. */
class Overwritten {
  /** Successful writes. Invariant: the writes are sorted by invocation time. */
  readonly #writes: readonly RegisterStep[];
  /** For each write, the earliest end time among that write and all later writes. */
  readonly #endsMs: readonly number[];

  constructor(steps: readonly RegisterStep[]) {
    this.#writes = steps.filter(({ writes, isOptional }) => writes !== undefined && !isOptional)
      .sort((a, b) => a.operation.invokedMs - b.operation.invokedMs);
    const endsMs = this.#writes.map(({ operation }) => operation.endedMs);
    for (let index = endsMs.length - 2; index >= 0; index--) {
      endsMs[index] = Math.min(endsMs[index]!, endsMs[index + 1]!);
    }
    this.#endsMs = endsMs;
  }

  /** The earliest end of a write that began after `ms`; Infinity if there is none. */
  afterMs(ms: number): number {
    let first = 0;
    let end = this.#writes.length;
    while (first < end) {
      const middle = (first + end) >>> 1;
      if (this.#writes[middle]!.operation.invokedMs > ms) end = middle;
      else first = middle + 1;
    }
    return this.#endsMs[first] ?? Infinity;
  }
}

function mayFollow({ reads, readsOtherThan }: RegisterStep, content: Content): boolean {
  return (reads === undefined || reads === content) &&
    (readsOtherThan === undefined || readsOtherThan !== content);
}

function without(configuration: Configuration, bit: bigint): Configuration {
  return { ...configuration, placed: configuration.placed & ~bit };
}

function countBits(bits: bigint): number {
  let count = 0;
  for (let rest = bits; rest !== 0n; rest &= rest - 1n) count++;
  return count;
}
