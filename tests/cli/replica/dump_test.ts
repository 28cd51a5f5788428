/** Tests of `quartet replica dump`: what it shows of each kind of entry. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { type ByteString, encodeText, utf8ByteString } from "../../../src/base/bytes.ts";
import { widthOf } from "../../../src/cli/text/table.ts";
import {
  dataKey,
  feedLogKey,
  groupKey,
  KEYS_KEY,
  memberKey,
  tombstoneKey,
} from "../../../src/placement/store_keys.ts";
import type { StoreWrite } from "../../../src/ports.ts";
import { encodeHint } from "../../../src/replica/feed/old_hint.ts";
import { encodeLogged } from "../../../src/replica/feed/log_record.ts";
import { mergeOf } from "../../../src/replica/merge.ts";
import { encodeLogRecord } from "../../../src/replica/strong/state/log_record.ts";
import { encodeRecord } from "../../../src/versions/record.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { binaryUnderTest, runCommand } from "../../harness/processes.ts";
import { Terminal } from "../../harness/terminal.ts";
import { StoredDirectory } from "./stored_directory.ts";
import { hintKey } from "../../harness/hint_key.ts";

const [DAMAGED, MISUSE] = [9, 64];

const STAMP = stampOf(1_750_000_000_000);
const KINDS = { main: "byte single", items: "text siblings", ledger: "strong text" };
const MERGE = mergeOf({
  keyspaces: new Map([
    ["items", { name: "items", mode: "eventual", siblings: true }],
    ["ledger", { name: "ledger", mode: "strong", siblings: false }],
  ]),
});

/** The record of one version; without a value it is a tombstone. */
function record(value: string | undefined, origin = "r1.aa"): Uint8Array {
  return encodeRecord([{ stamp: STAMP, origin, value }]);
}

const key = utf8ByteString;

const FIRST: readonly StoreWrite[] = [
  { key: KEYS_KEY, value: encodeText(JSON.stringify(KINDS)) },
  { key: dataKey("main", "\xc8" as ByteString), value: record("two\nlines") },
  { key: dataKey("main", "\x07" as ByteString), value: record(undefined) },
  { key: dataKey("items", key("ä")), value: record("from r1") },
  { key: hintKey("r3", "items", key("ä")), value: encodeHint({ stamp: STAMP, sinceMs: 5 }) },
  {
    key: feedLogKey(STAMP),
    value: encodeLogged({ writes: [{ keyspace: "items", key: key("ä") }], targets: ["r2", "r3"] }),
  },
  { key: memberKey("r2"), value: encodeText('["bb"]') },
  {
    key: groupKey("ledger", "l\0\0\0\0\x01\x02"),
    value: encodeLogRecord({
      previousTerm: 1,
      entries: [
        { term: 2, leader: "r1.aa" },
        { term: 2, command: { op: "write", key: "acc", value: "100", stamp: STAMP } },
      ],
    }),
  },
  { key: tombstoneKey("main", STAMP, "\x07" as ByteString), value: new Uint8Array([1]) },
];

/** A concurrent version, a hint for another keyspace, and the end of the owed record. */
const SECOND: readonly StoreWrite[] = [
  { key: dataKey("items", key("ä")), value: record("from r2", "r2.bb") },
  {
    key: hintKey("r3", "main", "\x07" as ByteString),
    value: encodeHint({ stamp: STAMP, sinceMs: 5, record: record(undefined) }),
  },
  { key: feedLogKey(STAMP), value: new Uint8Array() },
];

/** Lines without the time, which depends on the time zone. */
function timeless(text: string): string[] {
  return text.replaceAll(/\d{4}-\d\d-\d\d [0-9:.]{12}/g, "TIME").replaceAll(String(STAMP), "STAMP")
    .trimEnd().split("\n");
}

Deno.test("dump shows every kind of entry with its key and value decoded", async () => {
  await using directory = await StoredDirectory.write([FIRST], MERGE);
  const { code, stdout, stderr } = await directory.run("dump", "--entries");
  assertEquals([code, stderr], [0, "9 entries\n"]);
  assertEquals(timeless(stdout), [
    `state      keys  ${JSON.stringify(KINDS)}`,
    'value      items ä  "from r1"  written TIME by r1  version STAMP',
    "tombstone  main 7  deleted TIME by r1  version STAMP",
    'value      main 200  "two\\nlines"  written TIME by r1  version STAMP',
    "index      main tombstone STAMP: 7",
    "hint       for r3: items ä  missed TIME  version STAMP",
    'member     r2  ["bb"]',
    "owed       version STAMP  items ä may be missing on r2 r3",
    "raft       ledger log 258  entry 258, term 2: r1.aa became leader",
    'raft       ledger log 258  entry 259, term 2: put acc "100"',
  ]);
});

Deno.test("dump shows the values that only the Raft log has after a crash, as far as they are committed", async () => {
  const json = (value: object): Uint8Array => encodeText(JSON.stringify(value));
  const entries = ["old", "committed", "open"].map((value) => (
    { term: 1, command: { op: "write", key: "acc", value, stamp: STAMP } } as const
  ));
  await using directory = await StoredDirectory.write([[
    FIRST[0]!,
    { key: groupKey("ledger", "m"), value: json({ group: "r1.aa", term: 1 }) },
    { key: groupKey("ledger", "k"), value: json({ group: "r1.aa", term: 1, index: 2 }) },
    { key: groupKey("ledger", "l\0\0\0\0\0\x01"), value: encodeLogRecord({ previousTerm: 0, entries }) },
  ]], MERGE);
  const { stdout } = await directory.run("dump", "--keyspace", "ledger");
  assertMatch(timeless(stdout)[0]!, /^value +ledger acc {2}"committed"/);
});

Deno.test("dump continues after an entry that it cannot decode", async () => {
  const later = { key: dataKey("main", "\x01" as ByteString), value: new Uint8Array([9, 1, 2]) };
  await using directory = await StoredDirectory.write([[later, ...FIRST]], MERGE);
  const { code, stdout } = await directory.run("dump", "--entries");
  const lines = timeless(stdout);
  assertEquals([code, lines.length], [0, 11]);
  assertEquals(
    lines[2],
    "unknown    dmain\\u0000\\u0001  3 bytes that this version of quartet cannot decode",
  );
});

Deno.test("dump --json prints one object for each entry", async () => {
  await using directory = await StoredDirectory.write([FIRST], MERGE);
  const { stdout, stderr } = await directory.run("dump", "--keyspace", "items", "--json");
  assertEquals(stderr, "");
  const version = { stamp: STAMP, origin: "r1.aa", wall_ms: 1_750_000_000_000, value: "from r1" };
  const place = { keyspace: "items", key: "ä" };
  assertEquals(stdout.trim().split("\n").map((line) => JSON.parse(line)), [
    { ok: true, kind: "value", ...place, versions: [version] },
    { ok: true, kind: "hint", target: "r3", ...place, kept_wall_ms: 5, stamp: STAMP },
    { ok: true, kind: "owed", stamp: STAMP, ...place, targets: ["r2", "r3"] },
  ]);
});

Deno.test("dump merges tables and log as the replica does, and --table shows one table as it is", async () => {
  for (const isKilled of [false, true]) {
    await using directory = await StoredDirectory.write([FIRST, SECOND], MERGE, { isKilled });
    const { stdout } = await directory.run("dump", "--keyspace", "items");
    assertEquals(timeless(stdout), [
      'value      items ä  "from r2"  written TIME by r2  version STAMP  sibling 1 of 2',
      'value      items ä  "from r1"  written TIME by r1  version STAMP  sibling 2 of 2',
      "hint       for r3: items ä  missed TIME  version STAMP",
    ]);
    const all = (await directory.run("dump", "--entries")).stdout;
    assert(!all.includes("owed"), all);
    assertEquals(timeless((await directory.run("dump", "--table", "table-1")).stdout).length, 10);
    if (isKilled) continue;
    const table = timeless((await directory.run("dump", "--table", "2")).stdout);
    assertEquals(table.at(-1), "owed       version STAMP  removed from older tables");
  }
});

Deno.test("dump shows files, log and tables with their keys, and changes nothing", async () => {
  await using directory = await StoredDirectory.write([FIRST, SECOND], MERGE);
  await Deno.writeTextFile(directory.file("notes.txt"), "");
  await Deno.writeTextFile(directory.file("configuration.json"), "{}");
  const before = await directory.state();
  const { code, stdout } = await directory.run("dump");
  assertEquals(code, 0);
  const lines = stdout.split("\n");
  assertEquals(lines.slice(0, 3), [
    "r1 of cluster lab, epoch 0badcafe",
    "keyspaces: main (byte single), items (text siblings), ledger (strong text)",
    "the log has commits 3 to 4, all of them also in the tables",
  ]);
  assertMatch(stdout, /\nmanifest +\d+ B +names the tables and the log\n/);
  assertMatch(stdout, /\nnotes.txt +0 B +not used by the replica\n/);
  assertMatch(stdout, /\nconfiguration.json +2 B +the agreed configuration\n/);
  assertMatch(stdout, /\n0 +table-2 +\d+ B +3 +1 +value items ä +owed version \d+\n/);
  const { ok, replica, tables, files } = JSON.parse((await directory.run("dump", "--json")).stdout);
  assertEquals([ok, replica, files.length], [true, "r1", before.length]);
  assertEquals(tables[0].first, { kind: "value", keyspace: "items", key: "ä" });
  assertEquals(await directory.state(), before);
});

Deno.test("dump shows what is intact in a damaged directory, and names the damage", async () => {
  await using directory = await StoredDirectory.write([FIRST, SECOND], MERGE);
  await Deno.truncate(directory.file("table-1"), 100);
  const overview = await directory.run("dump");
  assertEquals(overview.code, DAMAGED);
  assertStringIncludes(overview.stdout, "0      table-2");
  assertMatch(
    overview.stderr,
    /^error: table-1 is damaged at byte 92: .*; to check all data, run quartet replica verify --data \S+\n$/,
  );
  assertEquals((await directory.run("dump", "--table", "2")).code, 0);
  const entries = await directory.run("dump", "--entries", "--json");
  const { exit, findings } = JSON.parse(entries.stdout);
  assertEquals([entries.code, exit, findings[0].file], [DAMAGED, DAMAGED, "table-1"]);
});

Deno.test("dump prints as many entries as --limit allows, and refuses flags that do not fit", async () => {
  await using directory = await StoredDirectory.write([FIRST], MERGE);
  const { stdout, stderr } = await directory.run("dump", "--entries", "--limit", "2");
  assertEquals([stdout.split("\n").length, stderr], [3, "2 entries shown; raise --limit to see more\n"]);
  assertEquals((await directory.run("dump", "--entries", "--limit", "9")).stderr, "9 entries\n");
  for (
    const [flags, problem] of [
      [["--limit", "2"], "--limit needs --entries, --keyspace or --table"],
      [["--table", "x"], "--table x: not the number of a table"],
      [["--keyspace", "item"], 'no keyspace "item"; known: main, items, ledger'],
      [["--table", "7"], "no table-7; known: table-1"],
    ] as const
  ) {
    const refused = await directory.run("dump", ...flags);
    assertEquals([refused.code, refused.stdout], [MISUSE, ""]);
    assertStringIncludes(refused.stderr, problem);
  }
});

Deno.test("dump reads directories of format 1", async () => {
  await using directory = await StoredDirectory.ofFormat1("r1");
  const overview = await directory.run("dump");
  assertEquals(overview.code, 0);
  assertMatch(overview.stdout, /\ncheckpoint-4 +\d+ kB +all entries \(format 1\)\n/);
  const entries = await directory.run("dump", "--keyspace", "ledger");
  assertMatch(entries.stdout, /^value +ledger \S+ +".*\n/);
  assertMatch(entries.stdout, /\nraft +ledger log \d+ +entry \d+, term \d+: put /);
});

Deno.test({
  ...unless(await whyNoProgram("bash"), "dump ends without an error when its reader closes the pipe"),
  fn: async () => {
    // Much more than a pipe holds.
    const starts = Array.from({ length: 3 }, (_, start) =>
      Array.from({ length: 5 }, (_, index) => ({
        key: dataKey("items", key(`k${start}${index}`)),
        value: record("\n".repeat(10_000)),
      })));
    await using directory = await StoredDirectory.write(starts, MERGE);
    const words = ["replica", "dump", "--data", directory.path, "--entries"];
    const [command, args] = quartetCommand(binaryUnderTest(), words);
    const line = [command, ...args].map((word) => `'${word}'`).join(" ");
    const { stdout, stderr } = await runCommand("bash", [
      "-c",
      `${line} | head -n 1; echo \${PIPESTATUS[0]}`,
    ]);
    assertMatch(stdout, /^value .*\n0\n$/);
    assertEquals(stderr, "");
  },
});

Deno.test({
  ...unless(await whyNoProgram("script"), "The lines of dump fit a terminal of 60 columns"),
  async fn(): Promise<void> {
    await using directory = await StoredDirectory.write([FIRST], MERGE);
    for (const flags of [[], ["--entries"]]) {
      const words = ["replica", "dump", "--data", directory.path, ...flags];
      const [command, args] = quartetCommand(binaryUnderTest(), words);
      await using terminal = Terminal.open(command, args, { columns: 60 });
      await terminal.ended();
      assertStringIncludes(terminal.text, "…");
      for (const line of terminal.text.split("\n")) assert(widthOf(line) <= 60, line);
    }
  },
});
