/** The counters and gauges that `status` reports. Counters begin at zero at startup. @module */
import type { WriteMessage } from "../../messages/reads_and_writes.ts";
import type { GroupMessage } from "../../messages/group.ts";
import type { Message } from "../../messages/envelope.ts";

/** Counters and gauges by name. Names that were never used are absent. */
export class Counters {
  readonly #counts = new Map<string, number>();

  /** Adds to a counter. `count` may be negative for a gauge. */
  add(name: string, count: number): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + count);
  }

  /** Removes a gauge when the thing that it measures no longer exists. */
  remove(name: string): void {
    this.#counts.delete(name);
  }

  /** All counters, in name order. */
  all(): Record<string, number> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => a < b ? -1 : 1));
  }
}

/** Counter names by message type. Why: a table saves building and hashing a string for each message. */
const RECEIVED: Readonly<Record<Message["type"], string>> = {
  heartbeat: "received_heartbeat",
  heartbeat_ack: "received_heartbeat_ack",
  write: "received_write",
  written: "received_written",
  refused: "received_refused",
  read: "received_read",
  answer: "received_answer",
  read_many: "received_read",
  answer_many: "received_answer",
  fill: "received_fill",
  forward: "received_forward",
  forwarded: "received_forwarded",
  filled: "received_filled",
  scan: "received_scan",
  scanned: "received_scanned",
  compare: "received_compare",
  compared: "received_compared",
  list: "received_list",
  listed: "received_listed",
  give: "received_give",
  vote: "received_configuration",
  voted: "received_configuration",
  given: "received_given",
  passed: "received_passed",
  group: "received_group",
  beat: "received_group_beat",
  beat_ack: "received_group_beat_ack",
};
/** Counter names for group messages, by kind. */
const RECEIVED_GROUP: Readonly<Record<GroupMessage["body"]["kind"], string>> = {
  request_vote: "received_group_request_vote",
  vote: "received_group_vote",
  append: "received_group_append",
  appended: "received_group_appended",
  timeout_now: "received_group_timeout_now",
  found: "received_group_found",
  free: "received_group_free",
  restored: "received_group_restored",
  snapshot: "received_group_snapshot",
  snapshot_taken: "received_group_snapshot_taken",
  snapshot_wanted: "received_group_snapshot_wanted",
};
/** Counter names for writes, by cause. */
const RECEIVED_WRITE: Readonly<Record<WriteMessage["cause"], string>> = {
  put: "received_write_put",
  repair: "received_write_repair",
  hint: "received_write_hint",
};

/** Counts one received message. */
export function countMessage(counters: Counters, message: Message): void {
  counters.add(RECEIVED[message.type], 1);
  if (message.type === "write") counters.add(RECEIVED_WRITE[message.cause], 1);
  else if (message.type === "group") counters.add(RECEIVED_GROUP[message.body.kind], 1);
}
