/**
 * The exit codes of `quartet client` and `quartet replica`, and their meanings, as the help prints them.
 * @module
 */
import { type ErrorCode, ERRORS } from "../../protocol/error_codes.ts";
import type { UsageError } from "./arguments.ts";
import type { Output } from "./output.ts";
import { printable } from "../../base/printable.ts";
import { EXIT_STOPPED } from "./stop_signal.ts";

/** Exit code if the result or a history could not be written, for example because the disk is full. */
export const EXIT_OUTPUT_LOST = 74;

/** Exit code of `get --require-fresh` if the answer may lack writes that the session has seen. */
export const EXIT_STALE = 7;

/** Exit code of `lock` if the lock was lost while the command ran. */
export const EXIT_LOCK_LOST = 75;

/** Exit code of `lock` if the command cannot be started. Shells use the same code. */
export const EXIT_NO_COMMAND = 127;

/** Exit code if the condition of a write does not hold. */
export const EXIT_CONFLICT = ERRORS.conflict.exit;

/** An exit code and its meaning. */
export interface ExitMeaning {
  readonly exit: number;
  /** The error codes that map to this exit code, as shown in messages and `--json` output. */
  readonly codes: readonly ErrorCode[];
  readonly meaning: string;
}

/** Exit codes of `quartet client`. */
export const CLIENT_EXITS: readonly ExitMeaning[] = [
  { exit: 0, codes: [], meaning: "success; for check and sim: no violation was found" },
  { exit: 1, codes: [], meaning: "check and sim only: a checker found a violation, or the score is too low" },
  {
    exit: 2,
    codes: ["malformed_request", "unknown_keyspace", "key_out_of_range", "too_large"],
    meaning:
      "the request, the command line or the file is invalid; nothing was written. For check also: the verdict is unknown",
  },
  {
    exit: 3,
    codes: ["conflict"],
    meaning:
      "the key does not hold the value that the write expects, or it has too many siblings; nothing was written. Get the " +
      "key, then write again with the current value or its context. For txn also: a condition did not hold, and the operations of else were carried out",
  },
  {
    exit: 4,
    codes: ["not_found", "compacted"],
    meaning:
      "the key does not exist, or it was deleted; or the changes that a watch asks for are no longer kept",
  },
  {
    exit: 5,
    codes: ["unavailable", "no_leader", "overloaded", "disk_full", "memory_full", "clock_skew"],
    meaning: "refused, or no replica could be reached; nothing was written",
  },
  {
    exit: 6,
    codes: ["timeout", "connection_lost", "session_expired"],
    meaning:
      "no answer in time; a write may have been applied, or may still be applied. For restore, import and a delete of many keys: " +
      "any failure that leaves the work half done. For wait: its time ran out",
  },
  {
    exit: EXIT_STALE,
    codes: [],
    meaning:
      "get --require-fresh only: the answer may miss writes that the session has seen; only --json prints its value",
  },
  {
    exit: 8,
    codes: ["unauthorized", "wrong_cluster", "unsupported_version", "forbidden"],
    meaning:
      "wrong secret, token, certificate, cluster, replica id or protocol version, or a missing right; nothing was written",
  },
  { exit: 70, codes: ["internal"], meaning: "a bug in quartet; a write may have been applied" },
  {
    exit: EXIT_OUTPUT_LOST,
    codes: [],
    meaning:
      "the answer could not be written to stdout (disk full?), and a write may have been applied; for backup, export and workload also: their file could not be written",
  },
  { exit: EXIT_LOCK_LOST, codes: [], meaning: "lock only: the lock was lost while the command ran" },
  { exit: EXIT_NO_COMMAND, codes: [], meaning: "lock only: the command could not be started" },
  {
    exit: EXIT_STOPPED,
    codes: [],
    meaning: "stopped by Ctrl-C, or workload by a second Ctrl-C; part of the work may be done",
  },
];

/** Exit codes of `quartet replica`. */
export const REPLICA_EXITS: readonly ExitMeaning[] = [
  { exit: 0, codes: [], meaning: "stopped by SIGTERM or SIGINT, or removed from the cluster" },
  {
    exit: 5,
    codes: [],
    meaning:
      "its address is missing or in use, its data directory is in use or cannot be locked, a file cannot be read for now, its disk is full, or its limit of open files is too low",
  },
  {
    exit: 9,
    codes: ["corrupt"],
    meaning:
      "its data is damaged: the message names file and offset, and --rebuild refills the replica; or its data " +
      "directory was removed or replaced while it ran",
  },
  { exit: 64, codes: [], meaning: "a flag, the cluster file or the data directory cannot be used" },
  {
    exit: 70,
    codes: ["internal"],
    meaning: "a bug in quartet, or a disk error after which it could lose acknowledged writes",
  },
  { exit: EXIT_STOPPED, codes: [], meaning: "stopped at once by a second signal" },
];

/** Rows of a help page: exit codes and their meanings. */
export function exitRows(exits: readonly ExitMeaning[]): [term: string, meaning: string][] {
  return exits.map(({ exit, codes, meaning }) => [
    String(exit),
    codes.length === 0 ? meaning : `${codes.join(", ")}: ${meaning}`,
  ]);
}

/** Prints a usage error as text or JSON, and returns the exit code. */
export function reportUsage({ message }: UsageError, output: Output): number {
  if (output.isJson) output.json({ ok: false, error: "malformed_request", message, definite: true });
  else output.note(`${output.paintErr.red("error")}: ${message.split("\n").map(printable).join("\n")}`);
  return ERRORS.malformed_request.exit;
}

/** Exit code of `quartet` and `quartet replica` for misuse, such as an unknown flag. */
export const EXIT_MISUSE = 64;
