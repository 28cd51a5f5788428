/**
 * Finds the topological order, paths and cycles of a directed graph. The vertices are operations or writes.
 * @module
 */

/**
 * The maximum number of start vertices in the search for the shortest cycle. If the graph has more
 * candidates, the result may not be the shortest cycle.
 */
const STARTS_MAX = 200;

/** The direct predecessors of each vertex. */
export type Graph<T> = ReadonlyMap<T, readonly T[]>;

/** All vertices in topological order, except vertices that are on a cycle or reachable from a cycle. */
export function sortedBy<T>(before: Graph<T>): readonly T[] {
  const after = successorsOf(before);
  const waiting = new Map([...before].map(([vertex, list]) => [vertex, list.length]));
  const sorted = [...before.keys()].filter((vertex) => waiting.get(vertex) === 0);
  // The loop also visits the elements added during iteration.
  for (const vertex of sorted) {
    for (const next of after.get(vertex)!) {
      const count = waiting.get(next)! - 1;
      waiting.set(next, count);
      if (count === 0) sorted.push(next);
    }
  }
  return sorted;
}

/**
 * Returns a cycle, usually the shortest, in which each vertex precedes the next. Requires: `sorted` is the
 * result of `sortedBy`, and omits some vertices.
 */
export function shortestCycle<T>(before: Graph<T>, sorted: readonly T[]): readonly T[] {
  const rest = new Set(before.keys());
  for (const vertex of sorted) rest.delete(vertex);
  const within = new Map(
    [...rest].map((vertex) => [vertex, before.get(vertex)!.filter((each) => rest.has(each))]),
  );
  let shortest = someCycle(within);
  for (const start of onCycles(within).slice(0, STARTS_MAX)) {
    if (shortest.length <= 2) break;
    const path = pathBack(within, start, start, shortest.length - 1);
    if (path) shortest = path.slice(1).reverse();
  }
  return shortest;
}

/** Follows predecessors until a vertex repeats. Requires: each vertex has a predecessor. */
function someCycle<T>(before: Graph<T>): readonly T[] {
  const numbers = new Map<T, number>();
  let at = before.keys().next().value!;
  for (; !numbers.has(at); at = before.get(at)![0]!) numbers.set(at, numbers.size);
  const [first, ...others] = [...numbers.keys()].slice(numbers.get(at));
  return [first!, ...others.reverse()];
}

/** The vertices on a cycle or between two cycles. Requires: each vertex is reachable from a cycle. */
function onCycles<T>(before: Graph<T>): readonly T[] {
  const forward = new Set(sortedBy(successorsOf(before)));
  return [...before.keys()].filter((vertex) => !forward.has(vertex));
}

function successorsOf<T>(before: Graph<T>): Graph<T> {
  const after = new Map([...before.keys()].map((vertex) => [vertex, [] as T[]]));
  for (const [vertex, list] of before) for (const each of list) after.get(each)!.push(vertex);
  return after;
}

/**
 * The shortest path from `from` to `to` along predecessor edges, including both ends; undefined if there is
 * no path of at most `stepsMax` steps.
 */
export function pathBack<T>(
  before: Graph<T>,
  from: T,
  to: T,
  stepsMax: number = Infinity,
): readonly T[] | undefined {
  const via = new Map<T, T>();
  let edge = [from];
  for (let steps = 1; edge.length > 0 && steps <= stepsMax; steps++) {
    const next: T[] = [];
    for (const vertex of edge) {
      for (const each of before.get(vertex) ?? []) {
        if (via.has(each)) continue;
        via.set(each, vertex);
        if (each === to) return pathTo(from, to, via);
        next.push(each);
      }
    }
    edge = next;
  }
  return undefined;
}

/**
 * Builds the path from `from` to `to`. `via` maps each vertex to the previous vertex on the path. The path is a cycle
 * if `from` and `to` are the same vertex.
 */
function pathTo<T>(from: T, to: T, via: ReadonlyMap<T, T>): readonly T[] {
  const path = [to];
  do path.push(via.get(path.at(-1)!)!); while (path.at(-1) !== from);
  return path.reverse();
}
