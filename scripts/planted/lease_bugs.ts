/** Bugs in leader leases: one for each condition of HAZARD H37. @module */
import type { Bug, SourceChange } from "./bug.ts";

const RAFT = "consensus/raft.ts";
const LEADERSHIP = "consensus/leadership.ts";
const LEASE = "consensus/lease.ts";
const BOUND_VOTER = "this.#isBoundByLease && request.transfer !== true";
const MAY_HAVE_PROMISED = "state.grantsLeases === true || (state.term > 0 && lease.isOn())";
const MAY_USE = "!lease.isOn() || !this.hasCommitted || this.#hasSentTimeoutNow";
const GRANT_LEFT = "leftMsOf(this.#progress.get(voter)!.grant, now)";
const PASSED = "Math.max(monotonicMs, wallMs)";

/** A bug that a test of Raft alone notices. */
function inRaft(testName: string, ...changes: SourceChange[]): Bug {
  return { changes, draw: { lease: true }, test: "tests/consensus/lease_test.ts", testName };
}

/** A bug that needs whole replicas. */
function inReplica(testName: string, ...changes: SourceChange[]): Bug {
  return { changes, draw: { lease: true }, test: "tests/replica/strong/lease_test.ts", testName };
}

/** Random runs find it too. */
function searched(bug: Bug): Bug {
  return { ...bug, judge: "linearizability" };
}

/** The bugs, by name. */
export const LEASE_BUGS = {
  promise_allows_vote: inRaft("grants no vote", { file: RAFT, find: BOUND_VOTER, put: "false" }),
  promise_allows_real_vote: inRaft("whatever the term", {
    file: RAFT,
    find: BOUND_VOTER,
    put: `isPre && ${BOUND_VOTER}`,
  }),
  promise_only_for_newer_terms: inRaft("whatever the term", {
    file: RAFT,
    find: BOUND_VOTER,
    put: `isNewer && ${BOUND_VOTER}`,
  }),
  promise_allows_campaign: inRaft("does not stand", {
    file: RAFT,
    find: "    if (this.#isBoundByLease) {",
    put: "    if (false) {",
  }),
  promise_ends_with_connection: searched(inRaft("does not stand", {
    file: RAFT,
    find: "return this.#nowMs < this.#grants.untilMs;",
    put: 'return this.cause !== "broken_connection" && this.#nowMs < this.#grants.untilMs;',
  })),
  promise_has_no_limit: inRaft("after a restart", {
    file: LEASE,
    find: "this.#startedMs + GRANT_MS_MAX",
    put: "this.#startedMs + this.#ms",
  }),
  promise_forgotten_with_setting: inRaft("after a restart", {
    file: RAFT,
    find: MAY_HAVE_PROMISED,
    put: "state.term > 0 && lease.isOn()",
  }),
  promise_forgotten_by_restore: inRaft("an older copy", {
    file: RAFT,
    find: MAY_HAVE_PROMISED,
    put: "state.grantsLeases === true",
  }),
  promise_before_stored: inRaft("only when its disk", {
    file: RAFT,
    find: "this.#saves.grantsLeases && this.#isBoundByLease",
    put: "this.#isBoundByLease",
  }),
  lease_from_arrival: inRaft("from the time of its request", {
    file: LEADERSHIP,
    find: "progress.onGrant(grant);",
    put: "progress.onGrant(grant && { ...grant, sent: leaseRequestAt(this.#options.lease.now()) });",
  }),
  lease_without_margin: inRaft("from the time of its request", {
    file: LEASE,
    find: "LEASE_SHARE = 0.9",
    put: "LEASE_SHARE = 1",
  }),
  lease_without_echo: inRaft("only when its disk", {
    file: LEADERSHIP,
    find: "progress.onGrant(grant);",
    put: "progress.onGrant(grant ?? { ms: 300, sent: leaseRequestAt(this.#options.lease.now()) });",
  }),
  lease_from_beats: inReplica("Beats", {
    file: LEADERSHIP,
    find: "if (progress !== undefined) progress.heardMs = nowMs;",
    put: `if (progress !== undefined) progress.heardMs = nowMs;
    progress?.onGrant({ ms: 500, sent: leaseRequestAt(this.#options.lease.now()) });`,
  }),
  lease_from_one_follower: inRaft("a majority of the present voters", {
    file: LEADERSHIP,
    find: GRANT_LEFT,
    put: "Math.max(...Array.from(this.#progress.values(), ({ grant }) => leftMsOf(grant, now)))",
  }),
  lease_from_former_voters: inRaft("a majority of the present voters", {
    file: LEADERSHIP,
    find: "const leftMs = reachedByMajority(\n      this.#log.membership,",
    put: "const leftMs = reachedByMajority(this.#log.membershipAt(this.#options.commit()),",
  }),
  lease_before_first_commit: inRaft("first entry", {
    file: LEADERSHIP,
    find: MAY_USE,
    put: "!lease.isOn() || this.#hasSentTimeoutNow",
  }),
  lease_before_applied: inReplica("not applied", {
    file: "replica/strong/group.ts",
    find: "member.appliedIndex >= raft.commit && raft.useLease()",
    put: "raft.useLease()",
  }),
  lease_after_timeout_now: inRaft("rest of its term", {
    file: LEADERSHIP,
    find: MAY_USE,
    put: "!lease.isOn() || !this.hasCommitted || this.isTransferring",
  }),
  lease_ignores_wall_clock: searched(
    inRaft("either clock", { file: LEASE, find: PASSED, put: "monotonicMs" }),
  ),
  lease_ignores_monotonic_clock: inRaft(
    "either clock",
    { file: LEASE, find: PASSED, put: "wallMs" },
    { file: LEASE, find: "wallMs < monotonicMs - SET_BACK_MS", put: "false" },
  ),
  lease_checked_earlier: inRaft("from the time of its request", {
    file: LEADERSHIP,
    find: "const now = lease.now();",
    put:
      "const now = { monotonicMs: this.#options.nowMs(), wallMs: this.#options.nowMs() + lease.now().wallMs - lease.now().monotonicMs };",
  }),
} satisfies Record<string, Bug>;
