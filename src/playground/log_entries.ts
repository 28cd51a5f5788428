/** Reads the end of a Raft log from the store of a replica, for the picture of the logs. @module */
import { groupRange } from "../placement/store_keys.ts";
import { entriesOf } from "../placement/store_pages.ts";
import { decodeLogRecord, type LogRecord } from "../replica/strong/state/log_record.ts";
import { indexOf, logKey } from "../replica/strong/state/stored_log.ts";
import type { SimReplica } from "../sim/world/sim_replica.ts";
import type { DrawnEntry } from "../view/pictures/raft.ts";

/** The last entries of a replica's stored Raft log, by index; empty if the replica is down or has no group. */
export function storedEntries({ groups: [group], engine }: SimReplica): Map<number, DrawnEntry> {
  const entries = new Map<number, DrawnEntry>();
  if (group === undefined || engine === undefined) return entries;
  const { keyspace, last } = group;
  const range = { ...groupRange(keyspace, "l"), begin: logKey(keyspace, Math.max(0, last - 100)) };
  for (const { key, value } of entriesOf(engine.reader, range)) {
    decodeLogRecord(value).entries.forEach((entry, at) => entries.set(indexOf(key) + at, drawn(entry)));
  }
  return entries;
}

function drawn({ term, command, leader }: LogRecord["entries"][number]): DrawnEntry {
  if (command === undefined) return { term, text: leader ? "leader" : "group", isValue: false };
  if (command.op === "write") {
    return { term, text: command.value ?? "delete", isValue: command.value !== undefined };
  }
  return { term, text: command.op === "register" ? "client" : command.op, isValue: false };
}
