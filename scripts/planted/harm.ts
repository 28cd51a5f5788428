/**
 * Says which planted bugs can lose data or give a wrong answer. `deno task measure` searches for those.
 *
 * A bug counts as harmful unless it is listed here with a reason, so a new bug is measured by default. A copy that
 * stays stale for ever counts as a wrong answer. Whether a seed can reach the bug's code is no reason to list it.
 * @module
 */
import { BUG_NAMES, type BugName } from "./bugs.ts";

/** What each of the other bugs costs. */
const HARMLESS: Readonly<Partial<Record<BugName, string>>> = {
  // Requests fail or wait, and no outcome is misreported.
  refuse_torn_tail: "a replica refuses to start, and leaves its files as they are",
  stored_event_ignored: "no write is ever answered",
  gossip_age_ignored: "a dead peer is noticed late",
  miss_return: "a peer that has returned is not used",
  wait_for_all: "writes wait for more replicas than their level needs",
  follower_refuses_deletes: "a delete is refused",
  strong_retry_waits_for_fence: "a write waits until its time limit",
  renewal_waits_for_its_key: "a renewal waits behind other calls",
  small_write_passes_large_one: "a large write waits behind small ones",
  lost_majority_is_a_timeout: "a call that fails anyway gets a vaguer error",
  watch_waits_for_its_program: "a watch falls behind, and says so",
  held_write_ignores_answers: "a queued write times out",
  read_raised_without_majority: "a read fails during an outage",
  update_refused_by_drain: "an update is refused while its client closes",
  update_ignores_its_line: "a queued update times out",
  outage_outlasts_freeze: "calls are refused after an outage has ended",
  late_refusal_not_awaited: "calls wait for their time limit instead of failing fast",

  // Work in the background is late, or does not end.
  anti_entropy_starts_late: "copies become equal 12 seconds later",
  gone_still_counts: "a move waits for a member that is lost",
  accepted_change_forgotten: "a change that was never confirmed stays open",

  // Memory, disk space or bandwidth is wasted.
  idle_feed_stands: "tombstones stay",
  refused_write_blocks: "a hint that can never be stored stays, and so do tombstones",
  log_never_shortened: "the feed log keeps keys that nobody needs",
  no_pause_for_full_member: "a full member is sent the same entries again and again",
  audit_floods_peer: "a peer reads too much at once",
  stale_expiries_stay: "the expiry index keeps entries of deleted keys",
  meter_keeps_ended_requests: "memory leaks",
  meter_keeps_dropped_keyspaces: "memory leaks",
};

/** The bugs that can lose data or give a wrong answer. */
export const HARMFUL_BUGS = BUG_NAMES.filter((name) => HARMLESS[name] === undefined);
