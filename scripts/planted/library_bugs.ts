/** Planted bugs in the client library. @module */
import type { Bug } from "./bug.ts";

const ORDER_TEST = "tests/sim/library/order_test.ts";
const KEY_ORDER_TEST = "tests/client/library/key_order_test.ts";
const STRONG_ORDER_TEST = "tests/sim/library/strong_order_test.ts";
const RANGE_ORDER_TEST = "tests/sim/library/range_order_test.ts";
const BACKLOG_TEST = "tests/sim/library/backlog_test.ts";
const PUSHES = "replica/core/clock_pushes.ts";
const KEY_ORDER = "client/library/key_order.ts";
const OUTAGES = "client/library/outages.ts";
const OWN_WRITES = "client/library/own_writes.ts";

export const LIBRARY_BUGS = {
  range_fence_holds_no_key: {
    test: RANGE_ORDER_TEST,
    testName: "does not erase a later put",
    changes: [{ file: KEY_ORDER, find: "      covers,\n", put: "" }],
  },
  range_passes_fenced_keys: {
    test: RANGE_ORDER_TEST,
    testName: "does not outlast a later range delete",
    changes: [{ file: KEY_ORDER, find: "covers(fenced) && ", put: "false && " }],
  },
  put_overtakes_range: {
    test: RANGE_ORDER_TEST,
    testName: "in the order of their calls",
    changes: [{ file: KEY_ORDER, find: "else this.#ranges.enterKey(position);", put: "" }],
  },
  poll_shared_across_cursors: {
    test: "tests/sim/watch/shared_poll_test.ts",
    testName: "with an earlier cursor",
    changes: [{ file: "client/library/shared_polls.ts", find: "${keys} ${request.after} ", put: "${keys} " }],
    draw: { restarts: true },
    judge: "watches",
  },
  weak_write_does_not_hold_client: {
    test: ORDER_TEST,
    testName: "stays with its slow replica",
    changes: [{ file: OWN_WRITES, find: "      this.#weakMs = nowMs;\n      if", put: "      if" }],
  },
  weak_write_not_read_back: {
    test: ORDER_TEST,
    testName: "reads its put at ONE",
    changes: [{ file: OWN_WRITES, find: "written.weak.get(keyOf(request)) ?? ", put: "" }],
  },
  new_route_not_reported: {
    test: ORDER_TEST,
    testName: "a full disk has made it switch",
    changes: [{ file: "client/library/coordinator.ts", find: "if (!isFirst) this.#onSwitch();", put: "" }],
  },
  write_without_after_stamp: {
    test: ORDER_TEST,
    testName: "reads its put at ONE",
    changes: [{
      file: "client/library/write_stamps.ts",
      find: "after_stamp: this.#after || undefined, ",
      put: "",
    }],
  },
  write_without_deadline: {
    test: ORDER_TEST,
    testName: "has timed out at a frozen replica",
    changes: [{ file: "client/library/write_stamps.ts", find: ", deadline_stamp: deadline?.stamp", put: "" }],
  },
  push_ignored_while_stamps_are_ahead: {
    changes: [{
      file: PUSHES,
      find: "if (!this.isAhead) return clock.furthest",
      put: "return clock.furthest",
    }],
    test: "tests/replica/eventual/write_stamps_test.ts",
    testName: "after the clocks were set back",
  },
  push_limit_not_shared: {
    changes: [{ file: PUSHES, find: "if (push_limit !== undefined) {", put: "if (false) {" }],
    test: "tests/replica/eventual/write_stamps_test.ts",
    testName: "does not refill the reserve",
  },
  forwarded_deadline_not_pushed: {
    test: "tests/replica/eventual/write_stamps_test.ts",
    testName: "after the clocks were set back",
    changes: [{ file: PUSHES, find: "if (abandoned !== undefined) this.#pass(abandoned);", put: "" }],
  },
  fence_lifted_without_stamp: {
    test: ORDER_TEST,
    testName: "an aborted put",
    changes: [{ file: KEY_ORDER, find: "else if (stamp !== undefined) this.#onLifted(stamp);", put: "" }],
  },
  strong_write_passes_fence: {
    judge: "write_order",
    draw: { library: true, mode: "strong", faults: ["slow_link", "pause"] },
    test: STRONG_ORDER_TEST,
    testName: "a later put, while an older write is open",
    changes: [{ file: KEY_ORDER, find: "passableMs: Infinity,", put: "passableMs: 0," }],
  },
  former_name_not_sealed: {
    test: STRONG_ORDER_TEST,
    testName: "after a minute without writes",
    changes: [{
      file: "client/library/abandoned_writes.ts",
      find: "if (window.ackedBelow > abandoned.first) return window;",
      put: "",
    }],
  },
  strong_retry_waits_for_fence: {
    test: STRONG_ORDER_TEST,
    testName: "is sent again although",
    changes: [{ file: KEY_ORDER, find: "&& call.execution !== undefined", put: "&& false" }],
  },
  write_follows_on_any_route: {
    test: ORDER_TEST,
    testName: "under both its names",
    changes: [{
      file: KEY_ORDER,
      find: " && execution!.route === route && execution!.deadline === deadline",
      put: "",
    }],
  },
  write_follows_other_deadline: {
    test: KEY_ORDER_TEST,
    testName: "the same deadline",
    changes: [{ file: KEY_ORDER, find: " && execution!.deadline === deadline", put: "" }],
  },
  refused_write_passes_later_one: {
    test: KEY_ORDER_TEST,
    testName: "a refused put",
    changes: [{ file: KEY_ORDER, find: "&& hasLaterInFlight(position)", put: "&& false" }],
  },
  overtaken_write_sent_again: {
    test: ORDER_TEST,
    testName: "A refused put",
    changes: [{ file: KEY_ORDER, find: "each.call.isOvertaken = true;", put: "" }],
  },
  put_overtakes_delete_of_siblings: {
    test: ORDER_TEST,
    testName: "series of deletes",
    changes: [{
      file: KEY_ORDER,
      find: "if (readsSiblings(earlier) || readsSiblings(later)) return false;",
      put: "",
    }],
  },
  renewal_waits_for_its_key: {
    test: BACKLOG_TEST,
    testName: "renewed behind",
    changes: [{
      file: "client/library/calls.ts",
      find: 'purpose === "renew" ? "none" : "by key"',
      put: '"by key"',
    }],
  },
  lock_shortcut_ignores_log: {
    test: "tests/sim/library/free_lock_test.ts",
    testName: "exclude each other",
    changes: [{
      file: "replica/strong/group.ts",
      find: "if (keysIn(command).some((key) => String(key).startsWith(prefix))) return false;",
      put: "",
    }],
  },
  small_write_passes_large_one: {
    judge: "healthy",
    draw: { load: "backlogs" },
    test: "tests/replica/strong/forward_link_test.ts",
    testName: "Behind a write that waits",
    changes: [{
      file: "replica/strong/requests/forward_link.ts",
      find: "this.#claims.add(pending);",
      put: "",
    }],
  },
  lost_majority_is_a_timeout: {
    judge: "outage",
    draw: { load: "outage" },
    test: "tests/sim/library/outage_test.ts",
    testName: "fail with no_leader",
    changes: [{ file: "client/library/keyspaces.ts", find: 'failure.code === "no_leader"', put: "false" }],
  },
  watch_waits_for_its_program: {
    judge: "healthy",
    draw: { load: "backlogs" },
    test: "tests/sim/watch/slow_reader_test.ts",
    testName: "handler",
    changes: [{
      file: "client/library/watch_buffer.ts",
      find: "while (this.#isFull",
      put: "while (!this.isEmpty",
    }],
  },
  held_write_ignores_answers: {
    judge: "healthy",
    draw: { load: "backlogs" },
    test: BACKLOG_TEST,
    testName: "writes of few keys",
    changes: [{
      file: "client/library/call.ts",
      find: "if (this.isUntried) this.#limit.follow",
      put: "if (false) this.#limit.follow",
    }],
  },
  read_raised_without_majority: {
    judge: "outage",
    draw: { load: "outage" },
    test: "tests/sim/simulator/programs_test.ts",
    testName: "when a majority freezes",
    changes: [{
      file: "client/library/dispatcher.ts",
      find: "if (this.outages.causeOf(keyspace) !== undefined) raised = request;",
      put: "",
    }],
  },
  hedged_write_called_refused: {
    test: "tests/sim/library/leaving_test.ts",
    testName: "not called refused",
    changes: [{
      file: "client/library/executions.ts",
      find: "for (const call of writers) call.openHedgeCount++;",
      put: "",
    }],
  },
  update_without_condition: {
    test: "tests/sim/simulator/programs_test.ts",
    testName: "count with update",
    changes: [{ file: "client/library/update.ts", find: "{ ...target, expect }", put: "{ ...target }" }],
  },
  update_refused_by_drain: {
    test: "tests/sim/simulator/programs_test.ts",
    testName: "count with update",
    changes: [{
      file: "client/library/kv_client.ts",
      find: 'this.#startWithin(limits, request, "answer", convert, resolve)',
      put: 'this.#start(request, {}, "answer", convert, resolve)',
    }],
  },
  update_ignores_its_line: {
    judge: "healthy",
    draw: { load: "backlogs" },
    test: "tests/sim/simulator/programs_test.ts",
    testName: "updates of one key",
    changes: [{
      file: "client/library/update.ts",
      find: "if (isAnswered) this.#limit.restart",
      put: "if (false) this.#limit.restart",
    }],
  },
  outage_outlasts_freeze: {
    judge: "outage",
    draw: { load: "fail_fast" },
    test: "tests/sim/simulator/programs_test.ts",
    testName: "A stream with fail_fast",
    changes: [{ file: OUTAGES, find: ">= FROZEN_MS_MAX", put: ">= Infinity" }],
  },
  late_refusal_not_awaited: {
    judge: "outage",
    draw: { load: "fail_fast" },
    test: "tests/sim/simulator/programs_test.ts",
    testName: "A stream with fail_fast",
    changes: [{ file: OUTAGES, find: "this.#awaitRefusal(scope, evidence, replica);", put: "{}" }],
  },
  lease_expires_by_wall_clock: {
    judge: "healthy",
    draw: { load: "backlogs" },
    test: "tests/sim/library/clock_step_test.ts",
    testName: "when the leader dies",
    changes: [{
      file: "replica/strong/expirations.ts",
      find: "group.state.leases?.leftMs(key, group.state.get(key)) ?? 0",
      put: "0",
    }],
  },
  unknown_write_sent_again: {
    test: "tests/client/library/kv_client_test.ts",
    testName: "is not repeated after a lost connection",
    changes: [{
      file: "client/library/retry_policy.ts",
      find: 'if (isUnknown && !isRepeatable) return { kind: "give_up" };',
      put: "",
    }],
  },
} satisfies Readonly<Record<string, Bug>>;
