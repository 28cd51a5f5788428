/**
 * Demands on the order of one key's writes: one write must not be older than another.
 *
 * If the writes have versions, each demand is checked at once. Otherwise most demands are edges between
 * writes, and a cycle of edges is a violation.
 * @module
 */
import type { Operation } from "../history/history.ts";
import { shortestCycle, sortedBy } from "./graph.ts";
import { isOlder, type Touch } from "./touches.ts";

/** The write that `later` touched must not be older than the write that `earlier` touched. */
export interface Demand {
  readonly earlier: Touch;
  readonly later: Touch;
}

/** The writes of one key. */
export class WriteOrder {
  /** Demands that are violated on their own, without a cycle. */
  readonly broken: Demand[] = [];
  /** Edges by their first write, then by their second write. */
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

  /** A cycle of contradictory demands, usually the shortest one; undefined if there is none. */
  shortestCycle(): readonly Demand[] | undefined {
    const before = new Map([...this.#edges.keys()].map((write) => [write, [] as string[]]));
    for (const [earlier, edges] of this.#edges) {
      for (const later of edges.keys()) {
        const list = before.get(later);
        if (list) list.push(earlier);
        else before.set(later, [earlier]);
      }
    }
    const sorted = sortedBy(before);
    if (sorted.length === before.size) return undefined;
    const cycle = shortestCycle(before, sorted);
    return cycle.map((write, index) => this.#edges.get(write)!.get(cycle[(index + 1) % cycle.length]!)!);
  }
}

/** All operations of these demands, and the operations that explain them, in order of time. */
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
