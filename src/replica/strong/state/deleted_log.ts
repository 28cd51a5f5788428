/**
 * The end of the Raft log that a replica has deleted after a move. A later move may give the keyspace back to
 * the replica, which then has its old member name and an empty log.
 *
 * The replica must still refuse its vote to a candidate whose log is older than the deleted log (HAZARD H17).
 * Why: that candidate may be another former member that has missed its own removal, and the two could form a
 * majority of the old group.
 * @module
 */
import { type ByteString, decodeText, encodeText } from "../../../base/bytes.ts";
import { deletedLogKey, groupKey, groupRange, memberRecordKey } from "../../../placement/store_keys.ts";
import { entriesOf } from "../../../placement/store_pages.ts";
import type { StoreReader, StoreWrite } from "../../../ports.ts";
import { type AppliedRecord, type GroupMessage, NOTHING_APPLIED } from "../../../messages/group.ts";
import { decodeLogRecord } from "./log_record.ts";
import type { MemberRecord } from "./raft_store.ts";
import { indexOf } from "./stored_log.ts";

/** The last entry of a log, and the group that the log belongs to. */
interface LogEnd {
  readonly group: string;
  readonly generation: number;
  readonly term: number;
  readonly index: number;
}

/**
 * The write that records the end of the stored log; undefined if the store has no member, or has recorded
 * that end already. The record is never deleted. Requires: the caller stores the write before deleting any
 * Raft state.
 */
export function deletedLogWrite(store: StoreReader, keyspace: string): StoreWrite | undefined {
  const member = read<Pick<MemberRecord, "group" | "generation">>(store, memberRecordKey(keyspace));
  if (member === undefined) return undefined;
  const { group, generation = 0 } = member;
  const applied = read<AppliedRecord>(store, groupKey(keyspace, "a")) ?? NOTHING_APPLIED;
  let end: LogEnd = { group, generation, term: applied.term, index: applied.index };
  for (const { key, value } of entriesOf(store, groupRange(keyspace, "l"))) {
    const { entries, previousTerm } = decodeLogRecord(value);
    const term = entries.at(-1)?.term ?? previousTerm;
    const last = { group, generation, term, index: indexOf(key) + entries.length - 1 };
    if (compare(end, last) < 0) end = last;
  }
  const recorded = read<LogEnd>(store, deletedLogKey(keyspace));
  if (recorded !== undefined && isSameGroup(recorded, end) && compare(end, recorded) <= 0) return undefined;
  return { key: deletedLogKey(keyspace), value: encodeText(JSON.stringify(end)) };
}

/** Whether this directory has deleted a log of the keyspace. */
export function hasDeletedLog(store: StoreReader, keyspace: string): boolean {
  return store.get(deletedLogKey(keyspace)) !== undefined;
}

/** Whether a message asks for a vote for a candidate whose log is older than the deleted log. */
export function isOutdatedCandidate(store: StoreReader, message: GroupMessage): boolean {
  const { keyspace, group, generation = 0, body } = message;
  if (body.kind !== "request_vote") return false;
  const recorded = read<LogEnd>(store, deletedLogKey(keyspace));
  const end = { group, generation, term: body.last_term, index: body.last_index };
  return recorded !== undefined && isSameGroup(recorded, end) && compare(end, recorded) < 0;
}

function isSameGroup(one: LogEnd, other: LogEnd): boolean {
  return one.group === other.group && one.generation === other.generation;
}

/** Negative if the first log is older (Raft thesis, 3.6.1). */
function compare(one: LogEnd, other: LogEnd): number {
  return one.term - other.term || one.index - other.index;
}

function read<T>(store: StoreReader, key: ByteString): T | undefined {
  const bytes = store.get(key);
  return bytes && JSON.parse(decodeText(bytes)) as T;
}
