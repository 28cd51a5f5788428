/** Bugs in the range deletes of strong keyspaces. @module */
import type { Bug } from "./bug.ts";

const draw = { mode: "strong" } as const;
const test = "tests/replica/strong/delete_range_test.ts";
const STATE_MACHINE = "replica/strong/state/state_machine.ts";
const WRITES = "replica/strong/requests/local_writes.ts";
const KEY_SPANS = "replica/strong/state/key_spans.ts";
const SPANS_TEST = "tests/replica/strong/state/key_spans_test.ts";

/** The bugs, by name. */
export const RANGE_BUGS = {
  /** The key in `after` is deleted too. */
  range_includes_bound: {
    changes: [{
      file: "replica/core/pages.ts",
      find: "begin = `${at.value}\\0` as ByteString;",
      put: "begin = at.value;",
    }],
    draw,
    test,
    testName: "between its bounds",
  },
  /** A range delete that is in the log twice erases the puts between its entries. */
  range_deleted_again: {
    changes: [{
      file: STATE_MACHINE,
      find: "if (once === undefined) return this.#change(command);",
      put: 'if (once === undefined || command.op === "delete_range") return this.#change(command);',
    }],
    draw,
    test,
    testName: "returns its first count",
  },
  /** A start skips the range deletes among the entries that it applies again. */
  range_delete_not_replayed: {
    changes: [{
      file: "replica/strong/state/applied_state.ts",
      find: "this.#applyNext(entry);\n    }\n  }\n\n  #countRecovered",
      put: 'this.#applyNext(entry.command?.op === "delete_range" ? { term: entry.term } : entry);' +
        "\n    }\n  }\n\n  #countRecovered",
    }],
    draw,
    test,
    testName: "returns its first count",
  },
  /** A get in a transaction finds a key that an earlier operation has deleted with its range. */
  range_in_transaction_unseen: {
    changes: [{
      file: "replica/strong/state/transaction.ts",
      find: "if (written === undefined) return values.get(key);",
      put: "if (written === undefined || (deletedCount > 0 && !written.value)) return values.get(key);",
    }],
    draw,
    test,
    testName: "see its earlier range deletes",
  },
  /** The search for stale entries also removes those of newer values, which then never expire unless they are read. */
  stale_search_removes_current: {
    changes: [{
      file: "replica/expiry/stale_expiries.ts",
      find: "if (isCurrent) continue;",
      put: "void isCurrent;",
    }],
    draw,
    test,
    testName: "never removes a newer value",
  },
  /** The expiry index keeps the entries of a deleted range. */
  stale_expiries_stay: {
    changes: [{
      file: "replica/strong/state/values.ts",
      find: "if (totals.soonestMs < Infinity)",
      put: "if (totals.soonestMs < 0)",
    }],
    draw,
    test,
    testName: "removes its stale entries",
  },
  /** A put enters the log before an earlier range delete that waits for the removal of expired values. */
  put_overtakes_range: {
    changes: [{ file: WRITES, find: "return this.#order.add(pending, propose);", put: "return propose();" }],
    draw,
    test,
    testName: "later writes of the range wait",
  },
  /** A table keeps only the ranges of the latest flush that hides some of its keys. */
  table_forgets_earlier_ranges: {
    changes: [{ file: "storage/levels/levels.ts", find: "unionOf(this.hiddenIn(table), own)", put: "own" }],
    draw,
    test: "tests/storage/hidden_ranges_test.ts",
    testName: "equals a map",
  },
  /** A range delete empties the span in which it begins, although that span has keys before the range. */
  range_empties_first_span: {
    changes: [{ file: KEY_SPANS, find: "if (this.#spans[first]!.begin < range.begin) first++;", put: "" }],
    draw,
    test: SPANS_TEST,
    testName: "agree with a map",
  },
  /** A merged span keeps the last key of its first part, so a put begins a new span below keys that it counts. */
  merged_span_keeps_last_key: {
    changes: [{ file: KEY_SPANS, find: "if (span.totals.count > 0) before.last = span.last;", put: "" }],
    draw,
    test: SPANS_TEST,
    testName: "agree with a map",
  },
  /** A start takes over spans that were stored for other values. */
  stale_spans_restored: {
    changes: [{
      file: "replica/strong/state/raft_store.ts",
      find: "new Totals(record.values).equals(new Totals(values)) ?",
      put: "values ?",
    }],
    draw,
    test: "tests/replica/strong/state/applied_state_test.ts",
    testName: "ignores spans",
  },
  /** Joined spans forget when their values expire, so a range counts expired ones. */
  joined_spans_forget_expiry: {
    changes: [{
      file: "replica/strong/state/totals.ts",
      find: "if (sign === 1) this.",
      put: "if (sign === -1) this.",
    }],
    draw: { ...draw, expiry: true },
    test: SPANS_TEST,
    testName: "agree with a map",
  },
} satisfies Readonly<Record<string, Bug>>;
