/**
 * Finds patterns that violate causal consistency (Bouajjani, Enea, Guerraoui and Hamza, *On verifying causal
 * consistency*, POPL 2017).
 *
 * The causal order follows from sessions and from reads, so the search works without versions if the write
 * that each get returned is known. Three patterns violate causal consistency (CC). Two more patterns violate
 * only causal convergence (CCv), in which all clients see all writes in the same order. If writes have
 * versions, that order must be the order of the versions.
 *
 * | here          | in the paper       | meaning |
 * | ------------- | ------------------ | ------- |
 * | `own_cause`   | CyclicCO           | the causal order has a cycle |
 * | `missing`     | WriteCOInitRead    | a get found nothing, although a write happened before it |
 * | `overwritten` | WriteCORead        | a get returned a value that had been overwritten |
 * | `no_order`    | CyclicCF (CCv)     | the reads require a cyclic order of writes |
 * | `older`       | a part of CyclicCF | an operation has a lower version than an earlier one |
 *
 * `read_values.ts` covers the remaining pattern, ThinAirRead. With siblings a get returns all versions that
 * were not replaced. Then `missing` is a version that was written before the get, but neither returned nor
 * replaced. `overwritten` is a version that was returned together with its replacement. The convergent
 * patterns do not apply, because siblings need no order. A get that may be stale can only show `own_cause`,
 * but the writes that the get returned count as read.
 * @module
 */
import type { HistoryVersion, Operation } from "../history/history.ts";
import { type Graph, shortestCycle, sortedBy } from "./graph.ts";
import { CausalOrder } from "./order.ts";
import { writeOrders } from "./sessions.ts";
import { isOlder, NOTHING_YET, Touches } from "./touches.ts";
import { WrittenLines } from "./written_lines.ts";

/** A pattern with its operations. */
export type Pattern =
  & {
    /** Operations that show the pattern. */
    readonly witness: readonly Operation[];
  }
  & (
    /** Each operation happened before the next one, and the last one before the first. */
    | { readonly kind: "own_cause"; readonly cycle: readonly Operation[] }
    | {
      readonly kind: "missing" | "overwritten" | "older";
      readonly later: Operation;
      readonly earlier: Operation;
    }
    | { readonly kind: "no_order"; readonly steps: readonly Step[] }
  );

/** One step of a cycle of writes: `from` comes before `to`. */
export interface Step {
  readonly from: Operation;
  readonly to: Operation;
  /**
   * The get that forces this order: it returned `to` although `from` had happened before the get, so `to` must have
   * overwritten `from`. Absent if `from` itself happened before `to`.
   */
  readonly because?: Operation;
}

/** The pattern that a search found, if any. For an incomplete search, `unknown` gives the reason. */
export interface Search {
  readonly pattern?: Pattern;
  readonly unknown?: string;
  readonly isOverBudget?: true;
}

/**
 * Finds the first violation pattern in the operations. Violations of causal consistency (CC) take priority
 * over violations of causal convergence (CCv).
 */
export function findPattern(operations: readonly Operation[]): Search {
  const touches = new Touches(operations);
  const order = new CausalOrder(operations, touches);
  const { unknown } = touches;
  const cycle = order.cycle();
  if (cycle) return { pattern: { kind: "own_cause", cycle, witness: cycle }, unknown };
  if (order.isTooLong) {
    return {
      unknown: `the history is too large for the causality check: ${operations.length} operations`,
      isOverBudget: true,
    };
  }
  return { pattern: new PatternSearch(operations, touches, order).first(), unknown };
}

/** The keys on which a session guarantee is broken. The search skips these keys, because `sessions.ts` reports them. */
function keysBroken(operations: readonly Operation[], touches: Touches): ReadonlySet<string> {
  const broken = [...writeOrders(operations, touches)].filter(([, order]) =>
    order.broken.length > 0 || order.shortestCycle()
  );
  return new Set(broken.map(([key]) => key));
}

class PatternSearch {
  readonly #touches: Touches;
  readonly #order: CausalOrder;
  readonly #skipped: ReadonlySet<string>;
  readonly #lines: WrittenLines;
  /** Keys that can have siblings. */
  readonly #withSiblings = new Set<string>();
  /** The last get of each key with siblings, on each line of the causal order (`order.ts`). */
  readonly #lastGets = new Map<string, Operation>();
  /**
   * For each write, the writes that must precede it, each with the get that proves the order. That get
   * returned the later write although the earlier write had happened before the get.
   */
  readonly #earlier = new Map<Operation, Map<Operation, Operation>>();

  constructor(operations: readonly Operation[], touches: Touches, order: CausalOrder) {
    this.#touches = touches;
    this.#order = order;
    this.#skipped = keysBroken(operations, touches);
    for (const { key, siblings } of operations) {
      if (siblings || touches.descentOf(key).hasContexts) this.#withSiblings.add(key);
    }
    this.#lines = new WrittenLines(order);
  }

  first(): Pattern | undefined {
    let older: Pattern | undefined;
    for (const operation of this.#order.sorted) {
      if (operation.outcome !== "ok" || operation.maybeStale || this.#skipped.has(operation.key)) continue;
      const found = this.#withSiblings.has(operation.key)
        ? this.#missingSibling(operation)
        : this.#patternOf(operation);
      if (found?.kind === "older") older ??= found;
      else if (found) return found;
    }
    return older ?? this.#noOrder();
  }

  #patternOf(operation: Operation): Pattern | undefined {
    const touch = this.#touches.of(operation);
    if (!touch) return this.#missingBefore(operation);
    const [source] = operation.op === "get" ? touch.sources : [];
    // For a get, `source` is the write that it returned. Skip the writes that happened before `source`, because they
    // were compared with `source` when it was checked itself. But `first` checks only successful operations, so include
    // those writes if the outcome of `source` is unknown.
    const isSourceUnknown = source?.outcome === "info";
    const lasts = this.#lines.lastBefore(operation, isSourceUnknown ? undefined : source);
    if (isSourceUnknown) lasts.push(...this.#lines.lastBefore(source));
    let older: Pattern | undefined;
    for (const write of lasts) {
      if (write === source) continue;
      if (source && this.#order.precedes(source, write)) {
        const between = this.#order.between(source, write);
        return this.#accuse("overwritten", operation, write, [source, ...between]);
      }
      const earlier = this.#touches.of(write);
      if (!earlier || earlier.write === touch.write) continue;
      if (isOlder(touch, earlier)) {
        if (touch.write === NOTHING_YET) return this.#accuse("missing", operation, write);
        older ??= this.#accuse("older", operation, write);
      } else if (source && !this.#order.precedes(write, source)) {
        const earlierWrites = this.#earlier.get(source) ?? new Map<Operation, Operation>();
        this.#earlier.set(source, earlierWrites);
        if (!earlierWrites.has(write)) earlierWrites.set(write, operation);
      }
    }
    return older;
  }

  /**
   * Checks a get that found nothing. Such a get may have read any deletion, except a deletion that was
   * overwritten before the get or that happened after the get.
   */
  #missingBefore(operation: Operation): Pattern | undefined {
    const lasts = this.#lines.lastBefore(operation);
    const write = lasts.find(({ op }) => op !== "delete");
    const { op, value, version } = operation;
    if (!write || op !== "get" || value !== undefined || version) return undefined;
    for (const deletion of this.#touches.maybeDeletedBy(operation)) {
      // The causal order omits a deletion with an unknown outcome that no get is known to have read. Such a deletion
      // may have taken effect at any time, and so may explain this get.
      if (!this.#order.before.has(deletion)) return undefined;
      const isGone = this.#order.precedes(operation, deletion) ||
        lasts.some((last) => last !== deletion && this.#order.precedes(deletion, last));
      if (!isGone) return undefined;
    }
    return this.#accuse("missing", operation, write);
  }

  /**
   * Finds a version that a get should have returned as a sibling, or should not have returned. Checks only
   * the writes since the client's previous get of the key in this session, because `sessions.ts` compares the
   * two gets.
   */
  #missingSibling(operation: Operation): Pattern | undefined {
    const touch = operation.op === "get" ? this.#touches.of(operation) : undefined;
    if (!touch) return undefined;
    const lacksVersions = !touch.versions && touch.write !== NOTHING_YET;
    if (lacksVersions) return undefined;
    const name = JSON.stringify([this.#order.placeOf(operation).line, operation.key]);
    const last = this.#lastGets.get(name);
    this.#lastGets.set(name, operation);
    const due = new Map<HistoryVersion, Operation>();
    for (const write of this.#lines.allBefore(operation, last)) {
      for (const version of this.#touches.of(write)?.versions ?? []) due.set(version, write);
    }
    const found = touch.versions ?? [];
    const replaced = touch.descent.replacedWithin(found);
    if (replaced) {
      const way = touch.descent.explanation(
        [...found].filter((each) => each !== replaced.version),
        replaced.version,
      );
      return this.#accuse("overwritten", operation, replaced.writer, way);
    }
    const missing = touch.descent.uncovered(found, [...due.keys()]);
    if (!missing) return undefined;
    return this.#accuse(
      "missing",
      operation,
      due.get(missing)!,
      touch.descent.explanation(found, missing),
    );
  }

  #accuse(
    kind: "missing" | "overwritten" | "older",
    later: Operation,
    earlier: Operation,
    others: readonly Operation[] = [],
  ): Pattern {
    const witness = [earlier, ...this.#order.between(earlier, later), ...others, later];
    return { kind, later, earlier, witness };
  }

  /** Searches for a cycle in the union of the causal order and the orders that gets require. */
  #noOrder(): Pattern | undefined {
    if (this.#earlier.size === 0) return undefined;
    const links: Graph<Operation> = new Map(
      [...this.#order.before].map(([operation, before]) => [
        operation,
        [...before, ...this.#earlier.get(operation)?.keys() ?? []],
      ]),
    );
    const sorted = sortedBy(links);
    if (sorted.length === links.size) return undefined;
    const cycle = shortestCycle(links, sorted);
    const steps = cycle.map((from, index): Step => {
      const to = cycle[(index + 1) % cycle.length]!;
      const because = this.#order.before.get(to)!.includes(from)
        ? undefined
        : this.#earlier.get(to)!.get(from)!;
      return { from, to, because };
    });
    const reasons = steps.flatMap(({ from, because }) =>
      because ? [because, ...this.#order.between(from, because)] : []
    );
    return { kind: "no_order", steps: withoutDetours(steps), witness: [...cycle, ...reasons] };
  }
}

/**
 * Shortens a cycle by merging consecutive happened-before steps into one step. The result begins with a step of the
 * other kind, which a get forces (`Step.because`).
 */
function withoutDetours(steps: readonly Step[]): readonly Step[] {
  const begin = steps.findIndex(({ because }) => because);
  const turned = [...steps.slice(begin), ...steps.slice(0, begin)];
  const joined: Step[] = [];
  for (const step of turned) {
    const last = joined.at(-1);
    if (last && !last.because && !step.because) joined[joined.length - 1] = { from: last.from, to: step.to };
    else joined.push(step);
  }
  return joined;
}
