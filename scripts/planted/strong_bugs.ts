/** Bugs in strong keyspaces: Raft and the replicated state. @module */
import type { Bug } from "./bug.ts";
import type { DrawOptions } from "../../src/sim/scenario/draw_options.ts";

const STRONG: DrawOptions = { mode: "strong" };
const RAFT = "consensus/raft.ts";
const LEADERSHIP = "consensus/leadership.ts";

/** The bugs, by name. */
const STRONG_PROGRAMS = { ...STRONG, library: true } as const;
const SPANS = "replica/strong/state/key_spans.ts";
const SPANS_TEST = "tests/replica/strong/state/key_spans_test.ts";
const MANY_KEYS_TEST = "tests/replica/strong/many_keys_test.ts";

export const STRONG_BUGS = {
  vote_twice: {
    changes: [{
      file: RAFT,
      find: "const canVote = this.#vote === undefined || this.#vote === from;",
      put: "const canVote = true;",
    }],
    draw: { ...STRONG, faults: ["kill", "partition"] },
    test: "tests/consensus/stories_test.ts",
    testName: "vote_after_restart.txt",
  },
  forget_vote: {
    changes: [{ file: RAFT, find: "this.#vote = state.vote;", put: "this.#vote = undefined;" }],
    draw: { ...STRONG, faults: ["blackout", "kill"] },
    test: "tests/consensus/stories_test.ts",
    testName: "vote_after_restart.txt",
  },
  append_before_stored: {
    changes: [{
      file: RAFT,
      find: "this.#following.answer(this.#saves.index)",
      put: "this.#following.answer(this.#log.lastIndex)",
    }],
    draw: { ...STRONG, faults: ["blackout", "power"] },
    test: "tests/consensus/stories_test.ts",
    testName: "full_disk.txt",
  },
  commit_old_term: {
    changes: [{
      file: LEADERSHIP,
      find: "return this.#log.termAt(reached) === term ? reached : commit();",
      put: "return reached;",
    }],
    draw: { ...STRONG, faults: ["kill", "partition"] },
    test: "tests/consensus/stories_test.ts",
    testName: "figure_8.txt",
  },
  read_without_round: {
    changes: [{
      file: LEADERSHIP,
      find: "this.#options.reads.add(ticket);",
      put: 'this.#options.emit({ kind: "readable", tickets: [ticket] });',
    }],
    draw: { ...STRONG, faults: ["partition"] },
    test: "tests/consensus/raft_property_test.ts",
    testName: "never disagree,",
  },
  read_joins_older_round: {
    changes: [
      {
        file: LEADERSHIP,
        find: "this.#options.reads.add(ticket);",
        put: "this.#options.reads.add(ticket);\nif (this.hasCommitted) this.#options.reads.joinOlder();",
      },
      {
        file: "consensus/read_rounds.ts",
        find: "  begin(): boolean {",
        put: `  joinOlder() {
    const last = this.#begun.at(-1);
    if (last === undefined) return;
    this.#begun[this.#begun.length - 1] = { ...last, tickets: [...last.tickets, ...this.#collected] };
    this.#collected = [];
  }
  begin(): boolean {`,
      },
    ],
    draw: { ...STRONG, faults: ["partition", "slow_link"] },
    test: "tests/consensus/stories_test.ts",
    testName: "late_answer.txt",
  },
  truncate_committed: {
    changes: [
      {
        file: RAFT,
        find: "    this.#log.extend(previous, entries);\n",
        put: `    this.#log.extend(previous, entries);
    const end = previous + entries.length + 1;
    if (entries.length > 0 && end <= this.#log.lastIndex) this.#truncate(end);
`,
      },
      { file: RAFT, find: "      index > this.#commit,\n", put: "      true,\n" },
    ],
    draw: { ...STRONG, faults: ["slow_link", "reset"] },
    test: "tests/consensus/raft_property_test.ts",
    testName: "never disagree,",
  },
  keep_conflicting_tail: {
    changes: [{
      file: RAFT,
      find: "if (conflict !== undefined) {",
      put: "if (conflict !== undefined) {\n      return;",
    }],
    draw: { ...STRONG, faults: ["partition", "kill"] },
    test: "tests/consensus/stories_test.ts",
    testName: "conflict_repair.txt",
  },
  serve_before_first_commit: {
    changes: [
      {
        file: RAFT,
        find: "this.#leading !== undefined && this.#leading.hasCommitted &&",
        put: "this.#leading !== undefined &&",
      },
      {
        file: LEADERSHIP,
        find: "this.#options.reads.add(ticket);",
        put: `if (!this.hasCommitted) return this.#options.emit({ kind: "readable", tickets: [ticket] });
    this.#options.reads.add(ticket);`,
      },
    ],
    draw: { ...STRONG, faults: ["kill", "slow_disk"] },
    judge: "linearizability",
    test: "tests/consensus/stories_test.ts",
    testName: "reads.txt",
  },
  apply_twice: {
    changes: [{
      file: "replica/strong/state/state_machine.ts",
      find: 'if (known !== "new") {',
      put: 'if (known !== "new" && known.kind !== "written") {',
    }],
    draw: { ...STRONG, faults: ["kill", "slow_link"] },
    judge: "read_values",
    test: "tests/sim/strong/requests_test.ts",
    testName: "its answer was lost happens once",
  },
  snapshot_without_clients: {
    changes: [{
      file: "replica/strong/state/state_machine.ts",
      find: "clients };",
      put: "clients: [] };",
    }],
    draw: { ...STRONG, faults: ["kill", "partition"] },
    test: "tests/replica/strong/state/snapshots_test.ts",
    testName: "the state at one moment",
  },
  snapshot_of_two_moments: {
    changes: [{
      file: "replica/strong/state/values.ts",
      find: "this.#store.snapshot()",
      put: "{ get: this.#store.get, scan: (range) => this.#store.scan(range), end: () => {} }",
    }],
    draw: { ...STRONG, faults: ["wipe", "kill", "partition"] },
    test: "tests/replica/strong/state/state_machine_test.ts",
    testName: "and so have its views",
  },
  snapshot_without_end: {
    changes: [{
      file: "replica/strong/state/raft_store.ts",
      find: "this.#appliedWrite({ ...applied, isTorn: true })",
      put: "this.#appliedWrite(applied)",
    }],
    draw: { ...STRONG, faults: ["wipe", "kill", "partition"] },
    test: "tests/replica/strong/state/applied_state_test.ts",
    testName: "never a mixture",
  },
  wiped_votes: {
    changes: [{
      file: "replica/strong/options.ts",
      find: "return id === selfId ? originOf(id, epoch) : peers.originOf(id);",
      put: 'return id === selfId || peers.originOf(id) !== undefined ? originOf(id, "0") : undefined;',
    }],
    draw: { ...STRONG, faults: ["wipe"] },
    judge: "simulator",
    test: "tests/replica/strong/founding_test.ts",
    testName: "returns as a learner",
  },
  watch_omits_deletes: {
    changes: [{
      file: "replica/strong/state/state_machine.ts",
      find: "(!isNew || next !== undefined)",
      put: "next !== undefined",
    }],
    draw: { restarts: true },
    judge: "watches",
    test: "tests/sim/watch/watch_test.ts",
    testName: "each change of a strong keyspace once",
  },
  /** A watch that resumes inside a range delete misses the rest of the range. */
  range_cursor_ends_revision: {
    changes: [{
      file: "replica/watch/watches.ts",
      find: "? 0 : completedBy(after)",
      put: "? 0 : after.revision",
    }],
    test: "tests/sim/watch/range_delete_test.ts",
    testName: "works on every replica",
  },
  /** A watch gets the last delete of a page again. */
  range_page_repeats_key: {
    changes: [{
      file: "replica/watch/watches.ts",
      find: "keyOfDataKey(page.last)",
      put: "keyOfDataKey(page.keys.at(-2) ?? page.last)",
    }],
    test: "tests/sim/watch/range_delete_test.ts",
    testName: "works on every replica",
  },
  /** A watch whose key or prefix begins inside a deleted range misses its deletes. */
  watch_inside_range_misses_it: {
    changes: [{
      file: "replica/watch/waiting.ts",
      find: "return range !== undefined && changed < storeKey && storeKey < range.end;",
      put: "return false;",
    }],
    test: "tests/sim/watch/range_delete_test.ts",
    testName: "each delete of a range once",
  },
  /** A watch gets a delete for a key that had been deleted before. */
  range_lists_deleted_keys: {
    changes: [{
      file: "storage/key_snapshot.ts",
      find: "=== 1 ? DELETED : UNREAD",
      put: "=== 2 ? DELETED : UNREAD",
    }],
    test: "tests/storage/hidden_ranges_test.ts",
  },
  /** The library asks another replica, but other clients fail. */
  follower_refuses_deletes: {
    changes: [{
      file: "replica/strong/requests/requests.ts",
      find: "if (mayForward) return this.#forwarding",
      put: 'if (mayForward && pending.asked.request.op !== "delete") return this.#forwarding',
    }],
    draw: { ...STRONG, hasDeletes: true },
    judge: "availability",
    test: "tests/sim/strong/requests_test.ts",
    testName: "Every replica takes a delete",
  },
  /** The log delivers these changes again, so a watch gets them twice. */
  saved_changes_beyond_state: {
    changes: [
      { file: "replica/watch/history.ts", find: "if (revision > stored) break;", put: "" },
      { file: "replica/watch/history.ts", find: "assert(revision >= this.#revision,", put: "assert(true," },
    ],
    draw: { restarts: true },
    test: "tests/replica/watch/saved_history_test.ts",
    testName: "up to its stored index",
  },
  /** A watch reports writes that a forced recovery has given up. */
  saved_changes_of_other_generation: {
    changes: [{
      file: "replica/watch/history.ts",
      find: "histories.get(this.name)",
      put: "[...histories.values()][0]",
    }],
    test: "tests/sim/watch/restart_test.ts",
    testName: "an earlier generation",
  },
  /** A follower whose copy differs gets no more heartbeats, so nobody notices the difference. */
  quiet_with_other_hash: {
    changes: [{ file: "replica/strong/quiet.ts", find: " && own.hash === copy.hash", put: "" }],
    test: "tests/sim/strong/beats_test.ts",
    testName: "whose hash differs",
  },
  /** A follower without room gets the same entries or snapshot again and again. */
  no_pause_for_full_member: {
    changes: [{
      file: "replica/strong/full_members.ts",
      find: "untilMs: this.#nowMs + pauseMs,",
      put: "untilMs: this.#nowMs,",
    }],
    draw: { lasting: "full_follower" },
    judge: "rest",
    test: "tests/sim/limits/rest_test.ts",
    testName: "beside a follower that has no room",
  },
  check_one_condition: {
    changes: [{
      file: "replica/strong/state/transaction.ts",
      find: "command.if.every(",
      put: "command.if.slice(0, 1).every(",
    }],
    draw: STRONG,
    test: "tests/replica/strong/state/transaction_test.ts",
    testName: "only if all conditions hold",
  },
  repeat_transaction: {
    changes: [{
      file: "replica/strong/state/state_machine.ts",
      find: "const { once } = command;",
      put: 'const once = command.op === "txn" ? undefined : command.once;',
    }],
    draw: STRONG,
    test: "tests/replica/strong/state/transaction_test.ts",
    testName: "a repeated transaction",
  },
  repeat_put_many: {
    changes: [{
      file: "replica/strong/transactions.ts",
      find: "=> value!), once } as",
      put: "=> value!) } as",
    }],
    draw: STRONG_PROGRAMS,
    judge: "read_values",
    test: MANY_KEYS_TEST,
    testName: "a repeated put_many",
  },
  put_many_shares_ttl: {
    changes: [{
      file: "replica/strong/transactions.ts",
      find: "ttlMs ?? null)",
      put: "ttlMs ?? entries.find((entry) => entry[2])![2]!)",
    }],
    draw: { ...STRONG_PROGRAMS, expiry: true },
    test: MANY_KEYS_TEST,
    testName: "its own time to live",
  },
  put_many_skips_last_key: {
    changes: [{
      file: "replica/strong/transactions.ts",
      find: '{ op: "put_many", keys, values: entries.map(',
      put: '{ op: "put_many", keys: keys.slice(0, -1), values: entries.slice(0, -1).map(',
    }],
    draw: STRONG_PROGRAMS,
    judge: "linearizability",
    test: MANY_KEYS_TEST,
    testName: "one entry",
  },
  packed_puts_lose_ttls: {
    changes: [{
      file: "replica/strong/transactions.ts",
      find: "(proposal)), ttls, ttl_start,",
      put: "(proposal)),",
    }],
    draw: { ...STRONG_PROGRAMS, expiry: true },
    test: MANY_KEYS_TEST,
    testName: "its own time to live",
  },
  batch_leaves_cached_value: {
    changes: [{
      file: "replica/strong/state/values.ts",
      find: "if (slot !== undefined) forget(slot);",
      put: "",
    }],
    draw: STRONG_PROGRAMS,
    test: "tests/replica/strong/state/state_machine_test.ts",
    testName: "bypasses the cache",
  },
  record_hash_omits_length: {
    changes: [{ file: "replica/strong/state/state_hash.ts", find: "step(hash, end - begin)", put: "hash" }],
    draw: STRONG,
    test: SPANS_TEST,
    testName: "the hash of its value",
  },
  split_span_keeps_page: {
    changes: [{
      file: SPANS,
      find: "of entries) totals?.replace(key, value, undefined);",
      put: "of entries);",
    }],
    draw: STRONG,
    test: SPANS_TEST,
    testName: "while it is split",
  },
  get_many_read_locally: {
    changes: [{
      file: "replica/strong/requests/requests.ts",
      find: 'const seen = level === "ONE" ?',
      put: 'const seen = level === "ONE" || pending.asked.request.op === "get_many" ?',
    }],
    draw: STRONG_PROGRAMS,
    judge: "linearizability",
    test: MANY_KEYS_TEST,
    testName: "without a majority",
  },
  span_misses_overwrite: {
    changes: [{
      file: "replica/strong/state/values.ts",
      find: "this.spans.replace(key, old, next);",
      put: "if (!old || !next) this.spans.replace(key, old, next);",
    }],
    draw: STRONG,
    test: SPANS_TEST,
    testName: "agree with a map",
  },
  new_span_takes_counted_keys: {
    changes: [{ file: SPANS, find: "      span.last = storeKey;\n", put: "" }],
    draw: STRONG,
    test: SPANS_TEST,
    testName: "agree with a map",
  },
  span_keeps_deleted_key: {
    changes: [{
      file: SPANS,
      find: "    totals.replace(key, old, next);",
      put: "if (next) totals.replace(key, old, next);",
    }],
    draw: STRONG,
    test: SPANS_TEST,
    testName: "agree with a map",
  },
  merge_loses_span: {
    changes: [{ file: SPANS, find: "before.totals!.add(span.totals);", put: "" }],
    draw: STRONG,
    test: SPANS_TEST,
    testName: "agree with a map",
  },
  count_includes_expired: {
    changes: [{
      file: "replica/strong/requests/local_reads.ts",
      find: 'level === "ONE" ? [] : [range]',
      put: "[]",
    }],
    draw: { ...STRONG_PROGRAMS, expiry: true },
    test: "tests/replica/strong/count_test.ts",
    testName: "have just expired",
  },
  expire_newer_value: {
    changes: [{
      file: "replica/strong/state/state_machine.ts",
      find: "stored?.expires === undefined || stored.expires > until",
      put: "stored?.expires === undefined",
    }],
    draw: { expiry: true, locks: true },
    judge: "linearizability",
    test: "tests/replica/strong/expired_keys_test.ts",
    testName: "only one wins",
  },
  flush_without_applied_record: {
    changes: [{
      file: "replica/strong/state/applied_state.ts",
      find: "      this.#writeState();\n      if (!this.#isIncomplete)",
      put: "      if (!this.#isIncomplete)",
    }],
    draw: STRONG,
    test: "tests/replica/strong/state/applied_state_test.ts",
    testName: "A flush between any two entries",
  },
  flush_without_outcomes: {
    changes: [{
      file: "replica/strong/state/raft_store.ts",
      find: "store.replace(outcomeKey(keyspace, outcome), toJson(outcome));",
      put: "void outcome;",
    }],
    draw: STRONG,
    test: "tests/replica/strong/state/applied_state_test.ts",
    testName: "A flush between any two entries",
  },
  log_deleted_before_flush: {
    changes: [{
      file: "replica/strong/state/ordered_writer.ts",
      find: "this.#stored.replace(logKey(this.#keyspace, first), undefined);",
      put: "this.#queue.apply([{ key: logKey(this.#keyspace, first), value: NOTHING }], () => {});",
    }],
    draw: STRONG,
    test: "tests/replica/strong/state/raft_store_test.ts",
    testName: "a restart finds all acknowledged log entries",
  },
  start_behind_commit: {
    changes: [{
      file: "replica/strong/state/raft_store.ts",
      find: "isKnown ? committed.index : 0",
      put: "0",
    }],
    draw: STRONG,
    test: "tests/replica/strong/state/applied_state_test.ts",
    testName: "A start applies the log again",
  },
  applied_before_term: {
    changes: [{ file: "replica/strong/member.ts", find: "log, raft.applicable,", put: "log, commit," }],
    draw: STRONG,
    test: "tests/sim/strong/disk_full_test.ts",
    testName: "applies no entry of a term",
  },
  snapshot_before_flush: {
    changes: [{ file: "replica/strong/state/raft_store.ts", find: "this.#writer.awaitFlush();", put: "" }],
    draw: STRONG,
    test: "tests/replica/strong/state/applied_state_test.ts",
    testName: "deleted just before a snapshot",
  },
} satisfies Readonly<Record<string, Bug>>;
