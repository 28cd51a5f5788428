/** Describes the last entries of a member's log for people. @module */
import type { LogEntry } from "../../consensus/messages.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { Command } from "../../messages/command.ts";
import { LOG_END_COUNT, type LogEnd, type ShownEntry } from "../../protocol/log_end.ts";
import type { WireKey } from "../../protocol/request.ts";
import { replicaOf } from "./member_names.ts";
import { keysIn } from "./transactions.ts";

const TEXT_CHARS_MAX = 24;
const KEYS_MAX = 2;

/** Leaves out the entries that are not on the disk yet, and those that were applied and then dropped. */
export function logEndOf(raft: Raft<Command>, nowMs: number): LogEnd {
  const { log, role, term, commit, savedIndex } = raft;
  const { vote } = raft.election(nowMs);
  const first = Math.max(log.begin.index, log.lastIndex - LOG_END_COUNT) + 1;
  const entries = log.entriesFrom(first)
    .map((entry, at) => ({ index: first + at, term: entry.term, ...described(entry) }))
    .filter(({ index }) => index <= savedIndex);
  return { role, term, vote: vote && replicaOf(vote), commit, last: log.lastIndex, entries };
}

function described({ command, leader, membership }: LogEntry<Command>): Omit<ShownEntry, "index" | "term"> {
  if (command === undefined) {
    if (leader !== undefined) return { op: "leader", about: replicaOf(leader) };
    const { voters = [], learners = [] } = membership ?? {};
    const names = [...voters.map(replicaOf), ...learners.map((name) => `(${replicaOf(name)})`)];
    return { op: "group", about: names.join(" ") };
  }
  switch (command.op) {
    case "register":
      return { op: "client", about: "" };
    case "write": {
      const { key, value, expect } = command;
      const about = [quoted(key), value !== undefined && quoted(value), expect && "if unchanged"];
      const op = value === undefined ? "delete" : "put";
      return { op, about: about.filter(Boolean).join(" "), value: value && beginningOf(value) };
    }
    case "delete_range": {
      const { prefix, after, before } = command;
      const bounds = Object.entries({ prefix, after, before });
      const about = bounds.flatMap(([name, key]) => key === undefined ? [] : `${name} ${quoted(key)}`);
      return { op: command.op, about: about.join(" ") };
    }
    default: {
      const keys = [...new Set(command.op === "expire" ? command.keys : keysIn(command))];
      const more = keys.length > KEYS_MAX ? ` and ${keys.length - KEYS_MAX} more` : "";
      return { op: command.op, about: keys.slice(0, KEYS_MAX).map(quoted).join(" ") + more };
    }
  }
}

function beginningOf(text: string): string {
  return [...text.slice(0, 2 * TEXT_CHARS_MAX)].slice(0, TEXT_CHARS_MAX).join("");
}

function quoted(text: WireKey): string {
  if (typeof text === "number") return String(text);
  const beginning = beginningOf(text);
  return JSON.stringify(beginning) + (beginning.length < text.length ? "…" : "");
}
