/**
 * Ordering constraints ("demands") on the writes of one key: one write must not be older than another.
 *
 * If the writes have versions, each constraint is checked immediately. Otherwise most constraints become
 * edges between writes, and a cycle of edges is a violation.
 * @module
 */
import type { Operation } from "../history/history.ts";
import { shortestCycle, sortedBy } from "./graph.ts";
import { isOlder, type Touch } from "./touches.ts";

/**
 * An ordering constraint: the write that `later` performed or read must not be older than that of `earlier`.
 */
export interface Demand {
  readonly earlier: Touch;
  readonly later: Touch;
}

/** Checks the ordering constraints on the writes of one key. */
export class WriteOrder {
  /** Constraints that are violated on their own, without a cycle. */
  readonly broken: Demand[] = [];
  /** The edges, indexed by the earlier write and then by the later write. */
  readonly #edges = new Map<string, Map<string, Demand>>();

  constructor(demands: Iterable<Demand>) {
    for (const demand of demands) this.#add(demand);
  }

  #add(demand: Demand): void {
    const { earlier, later } = demand;
    if (earlier.write === later.write) return;
    const answer = isOlder(later, earlier);
    if (answer === true) this.broken.push(demand);
    if (answer !== undefined) return;
    const edges = this.#edges.get(earlier.write) ?? new Map<string, Demand>();
    this.#edges.set(earlier.write, edges);
    if (!edges.has(later.write)) edges.set(later.write, demand);
  }

  /** Returns a cycle of contradictory constraints, usually the shortest; undefined if there is no cycle. */
  shortestCycle(): readonly Demand[] | undefined {
    const before = new Map([...this.#edges.keys()].map((write) => [write, [] as string[]]));
    for (const [earlier, edges] of this.#edges) {
      for (const later of edges.keys()) {
        before.getOrInsert(later, []).push(earlier);
      }
    }
    const sorted = sortedBy(before);
    if (sorted.length === before.size) return undefined;
    const cycle = shortestCycle(before, sorted);
    return cycle.map((write, index) => this.#edges.get(write)!.get(cycle[(index + 1) % cycle.length]!)!);
  }
}

/**
 * The operations in these constraints, and the operations that explain the constraints, in order of
 * invocation.
 */
export function operationsOf(demands: readonly Demand[]): Operation[] {
  const operations = new Set<Operation>();
  for (const { earlier, later } of demands) {
    for (const each of replacements(earlier, later)) operations.add(each);
    for (const { operation, sources, versions } of [earlier, later]) {
      operations.add(operation);
      if (!versions) { for (const source of sources) operations.add(source); }
    }
  }
  return [...operations].sort((a, b) => a.invokedMs - b.invokedMs);
}

/** The operations that prove that the get `later` missed a version of `earlier`; empty in all other cases. */
function replacements(earlier: Touch, later: Touch): readonly Operation[] {
  if (later.operation.op !== "get" || !later.versions || !earlier.versions) return [];
  const missing = later.descent.uncovered(later.versions, earlier.versions);
  return missing ? later.descent.explanation(later.versions, missing) : [];
}
