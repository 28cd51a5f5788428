/**
 * The causal order (happened-before) of a history. An operation transitively follows the earlier operations
 * of its session, and a get also follows the writes that the get returned.
 *
 * A line is the sequence of operations of one client in one session. Each operation has a vector clock that
 * counts, for each line, the operations that happened before the operation. A write with an unknown outcome is
 * not on the line of its client, because it may take effect after the client's later operations. Its only direct
 * successors are the gets that read it. Such writes get extra lines, and share one if one happened before the other.
 * @module
 */
import type { Operation } from "../history/history.ts";
import { type Graph, pathBack, shortestCycle, sortedBy } from "./graph.ts";
import { sessionOf } from "./sessions.ts";
import type { Touches } from "./touches.ts";

/** The maximum total number of entries in all vector clocks. Each entry takes four bytes. */
const NUMBERS_MAX = 100_000_000;

/** An operation's line (its index in the vector clocks), and its position on that line, counted from 1. */
interface LinePosition {
  readonly line: number;
  readonly number: number;
}

/**
 * The vector clock of an operation. The entry for its own line is not used, and missing entries are 0.
 * Invariant: a finished clock is never modified, because operations can share a clock.
 */
type Past = Int32Array;

const NO_PAST: Past = new Int32Array(0);

/** The causal order of all operations that are known to have taken effect. */
export class CausalOrder {
  /**
   * The direct predecessors of each operation: earlier operations of its session, and the writes that a get
   * returned. Contains all operations that are known to have taken effect, in order of invocation.
   */
  readonly before: Graph<Operation>;
  /**
   * The operations of `before` in causal order, except operations that are on a cycle or reachable from a
   * cycle.
   */
  readonly sorted: readonly Operation[];
  /** Whether the history is too large for vector clocks. If so, only `cycle` and `between` may be called. */
  readonly isTooLong: boolean;
  readonly #places = new Map<Operation, LinePosition>();
  readonly #pasts = new Map<Operation, Past>();
  #lineCount = 0;

  constructor(operations: readonly Operation[], touches: Touches) {
    const before = linksOf(operations, touches);
    this.before = before;
    this.sorted = sortedBy(before);
    this.isTooLong = !this.#placeAll();
  }

  /**
   * Returns a cycle, usually the shortest, in which each operation precedes the next; undefined if there is
   * no cycle.
   */
  cycle(): readonly Operation[] | undefined {
    return this.sorted.length === this.before.size ? undefined : shortestCycle(this.before, this.sorted);
  }

  /** Whether one operation happened before another. Requires: both operations are in `sorted`. */
  precedes(earlier: Operation, later: Operation): boolean {
    const { line, number } = this.#places.get(earlier)!;
    return this.reachOf(later)(line) >= number;
  }

  /** For each line, the position of its last operation that happened before `later`; 0 if there is none. */
  reachOf(later: Operation): (line: number) => number {
    const own = this.#places.get(later)!;
    const past = this.#pasts.get(later)!;
    return (line) => line === own.line ? own.number - 1 : past[line] ?? 0;
  }

  /** The line and position of an operation. Requires: the operation is in `sorted`. */
  placeOf(operation: Operation): LinePosition {
    return this.#places.get(operation)!;
  }

  /** The operations between `earlier` and `later` on the shortest causal path. */
  between(earlier: Operation, later: Operation): readonly Operation[] {
    return pathBack(this.before, later, earlier)?.slice(1, -1).reverse() ?? [];
  }

  #placeAll(): boolean {
    const lines = new Map<string, { readonly line: number; count: number }>();
    /** The length of each line that consists of writes with an unknown outcome, by line. */
    const unknownLines = new Map<number, number>();
    let numbersLeft = NUMBERS_MAX;
    for (const operation of this.sorted) {
      const past = this.#pastOf(operation);
      if (past.isNew) numbersLeft -= past.past.length;
      if (numbersLeft < 0) return false;
      this.#pasts.set(operation, past.past);
      if (operation.outcome === "info") {
        const free = [...unknownLines].find(([line, count]) => (past.past[line] ?? 0) >= count);
        const [line, count] = free ?? [this.#lineCount++, 0];
        unknownLines.set(line, count + 1);
        this.#places.set(operation, { line, number: count + 1 });
        continue;
      }
      const name = lineName(operation);
      const known = lines.get(name) ?? { line: this.#lineCount++, count: 0 };
      lines.set(name, known);
      this.#places.set(operation, { line: known.line, number: ++known.count });
    }
    return true;
  }

  #pastOf(operation: Operation): { readonly past: Past; readonly isNew: boolean } {
    const name = operation.outcome === "info" ? undefined : lineName(operation);
    let past = NO_PAST;
    let isOwn = false;
    for (const each of this.before.get(operation)!) {
      const other = this.#pasts.get(each)!;
      const { line, number } = this.#places.get(each)!;
      const isSameLine = each.outcome !== "info" && lineName(each) === name;
      // An operation usually has the same vector clock as the previous operation on its line. In that case,
      // both operations share one array.
      if (past.length === 0 && isSameLine) past = other;
      else {
        const least = isSameLine ? undefined : { line, number };
        if (!isOwn && isWithin(other, past) && (!least || (past[line] ?? 0) >= number)) continue;
        const joined = isOwn ? past : new Int32Array(Math.max(past.length, this.#lineCount));
        if (!isOwn) joined.set(past);
        past = joined;
        isOwn = true;
        for (let index = 0; index < other.length; index++) {
          if (other[index]! > past[index]!) past[index] = other[index]!;
        }
        if (least && past[line]! < number) past[line] = number;
      }
    }
    return { past, isNew: isOwn };
  }
}

function isWithin(some: Past, past: Past): boolean {
  if (some === past) return true;
  for (let index = 0; index < some.length; index++) if (some[index]! > (past[index] ?? 0)) return false;
  return true;
}

function lineName(operation: Operation): string {
  return `${operation.client} ${sessionOf(operation)}`;
}

/** The direct predecessors of each operation that is known to have taken effect. */
function linksOf(operations: readonly Operation[], touches: Touches): Map<Operation, readonly Operation[]> {
  const read = new Set<Operation>();
  for (const operation of operations) {
    if (operation.op !== "get" || operation.outcome !== "ok") continue;
    for (const source of touches.of(operation)?.sources ?? []) read.add(source);
  }
  const links = new Map<Operation, readonly Operation[]>();
  /** Completed operations by session and client. */
  const sessions = new Map<string, Map<number, Operation[]>>();
  for (const operation of [...operations].sort((a, b) => a.invokedMs - b.invokedMs)) {
    const { client, op, outcome, invokedMs } = operation;
    if (outcome === "fail") continue;
    // Keep an operation of unknown outcome only if it is a write that a get has returned, and so has taken effect.
    if (outcome === "info" && (op === "get" || !read.has(operation))) continue;
    const session = sessionOf(operation);
    const lines = sessions.get(session) ?? new Map<number, Operation[]>();
    sessions.set(session, lines);
    const before: Operation[] = [];
    for (const [other, line] of lines) {
      const last = line.findLast(({ endedMs }) => endedMs <= invokedMs);
      // Put the client's own previous operation first, so that `#pastOf` can reuse its vector clock without a copy.
      if (last) other === client ? before.unshift(last) : before.push(last);
    }
    if (op === "get") before.push(...touches.of(operation)?.sources ?? []);
    links.set(operation, before);
    if (outcome === "info") continue;
    lines.getOrInsert(client, []).push(operation);
  }
  return links;
}
