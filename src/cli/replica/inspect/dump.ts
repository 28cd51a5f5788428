/** `quartet replica dump`: shows the files of a stopped replica, and the entries in them. @module */
import { resolve } from "@std/path";
import { CorruptionError } from "../../../storage/corruption.ts";
import { type Arguments, parseLimit, UsageError } from "../../text/arguments.ts";
import type { Output } from "../../text/output.ts";
import { printable } from "../../../base/printable.ts";
import { cut } from "../../text/table.ts";
import type { LocalVerb } from "../../text/verb.ts";
import { type EntryChoice, readEntries } from "./entry_source.ts";
import { DELETED_TEXT, type EntryView } from "./entry_view.ts";
import { exitOf, type Finding, findingsObject } from "../finding.ts";
import { overviewLines, overviewObject, readOverview } from "./overview.ts";
import { InspectionRefusedError, refusalOf, StoppedDirectory } from "./stopped_directory.ts";
import { damageFinding, entriesText } from "./verification.ts";
import { dataOf } from "./verify.ts";

/** Output is buffered up to about this many characters before being printed. */
const PART_LENGTH = 64 * 1024;

/** Width of the column with the kind of an entry. */
const KIND_WIDTH = "tombstone".length;

/** The `dump` subcommand. */
export const DUMP: LocalVerb = {
  name: "dump",
  words: "",
  summary: "shows the files and entries of a stopped replica",
  details:
    `Shows the files, the log, and each table with its level, size, number of entries and range of keys. It
needs no cluster file, and changes nothing.

--entries, --keyspace and --table show entries in the order of their keys instead. Each line begins with
the kind of the entry:

  value      a version of a key, with its value; a key with siblings has a line for each
  tombstone  a deleted key
  hint       a write for a replica that missed it
  owed       a write that some replicas had not acknowledged yet
  raft       a strong keyspace: its log, term and vote, and clients
  state      the clock, and other state of this replica
  member     the known directory epochs of another replica
  merkle     hashes for the comparison with other replicas
  index      an index of keys by Merkle cell, tombstone age or expiry time

With --json an entry is one object on a line.

EXAMPLES
  quartet replica dump --data data/r1
  quartet replica dump --data data/r1 --keyspace items --limit 20
  quartet replica dump --data data/r1 --table 17
  quartet replica dump --data data/r1 --entries --json | jq 'select(.kind == "hint")'`,
  flags: {
    data: { value: "DIR", help: "data directory" },
    entries: { help: "show all entries" },
    keyspace: { value: "KEYSPACE", help: "show the entries of this keyspace" },
    table: { value: "N", help: "show the entries of table-N, including outdated ones" },
    limit: { value: "COUNT", help: "show at most this many entries (default: all)" },
    json: { help: "print JSON objects" },
    help: { help: "show this text", short: "h" },
  },
  run: dump,
};

async function dump(given: Arguments, output: Output): Promise<number> {
  const path = dataOf(given, "dump");
  const choice = choiceOf(given);
  const countMax = parseLimit(given.flags.get("limit"));
  try {
    using directory = await StoppedDirectory.open(resolve(path));
    if (choice !== undefined) {
      await showEntries(readEntries(directory, choice), countMax, output);
      return 0;
    }
    const overview = await readOverview(directory);
    if (output.isJson) output.json({ ...overviewObject(overview), directory: path });
    else for (const line of overviewLines(overview, output)) output.line(line);
    for (const { text } of overview.damages) {
      output.note(`error: ${printable(text)}; to check all data, run quartet replica verify --data ${path}`);
    }
    return exitOf(overview.damages);
  } catch (cause) {
    const finding = cause instanceof CorruptionError ? damageFinding("store", cause) : findingOf(cause, path);
    if (output.isJson) output.json({ ...findingsObject([finding], undefined), directory: path });
    else output.note(`error: ${printable(`${finding.text}; ${finding.mend}`)}`);
    return exitOf([finding]);
  }
}

/** Prints at most `countMax` entries. Stops early if stdout is a pipe and its reader exits. */
async function showEntries(
  entries: AsyncIterable<EntryView>,
  countMax: number,
  output: Output,
): Promise<void> {
  const { widthOut, isJson } = output;
  let count = 0;
  let part = "";
  const flush = (): void => {
    if (part !== "") output.verbatim(part.slice(0, -1));
    part = "";
  };
  for await (const entry of entries) {
    if (count === countMax) {
      flush();
      output.note(`${entriesText(count)} shown; raise --limit to see more`);
      return;
    }
    count++;
    if (isJson) part += `${jsonOf(entry)}\n`;
    else {
      for (const line of linesOf(entry)) {
        part += `${widthOut === undefined ? line : cut(line, widthOut)}\n`;
      }
    }
    if (part.length >= PART_LENGTH) flush();
    if (output.isUnread) return;
  }
  flush();
  if (!output.isUnread) output.note(entriesText(count));
}

function linesOf({ kind, place, texts }: EntryView): string[] {
  return texts.map((text) => {
    // Label a delete as a tombstone even in a `value` entry, because siblings may be a mix of deletes and values.
    const shown = kind === "value" && text.startsWith(DELETED_TEXT) ? "tombstone" : kind;
    return printable(`${shown.padEnd(KIND_WIDTH)}  ${place}  ${text}`).trimEnd();
  });
}

function jsonOf({ kind, fields }: EntryView): string {
  return printable(JSON.stringify({ ok: true, kind, ...fields }));
}

/** The entries that the flags select; undefined if no flag selects entries. Throws `UsageError`. */
function choiceOf({ flags }: Arguments): EntryChoice | undefined {
  const keyspace = flags.get("keyspace");
  const table = flags.get("table");
  if (keyspace === undefined && table === undefined && !flags.has("entries")) {
    if (flags.has("limit")) throw new UsageError("--limit needs --entries, --keyspace or --table");
    return undefined;
  }
  const [, number] = /^(?:table-)?([1-9][0-9]{0,9})$/.exec(table ?? "1") ?? [];
  if (number === undefined) throw new UsageError(`--table ${table}: not the number of a table, such as 17`);
  return { keyspace, table: table === undefined ? undefined : Number(number) };
}

/** Converts an operating system error or `InspectionRefusedError` to a finding. Rethrows other errors. */
function findingOf(cause: unknown, path: string): Finding {
  const refusal = refusalOf(cause, path);
  if (refusal instanceof InspectionRefusedError) return refusal.finding;
  throw refusal;
}
