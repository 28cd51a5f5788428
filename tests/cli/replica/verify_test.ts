/** Tests of `quartet replica verify`, on intact, damaged and foreign directories. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { type ByteString, encodeText } from "../../../src/base/bytes.ts";
import { ReadOnlyDisk } from "../../../src/host/read_only_disk.ts";
import {
  InspectionRefusedError,
  lockHolder,
  refusalOf,
} from "../../../src/cli/replica/inspect/stopped_directory.ts";
import { widthOf } from "../../../src/cli/text/table.ts";
import { openLockedDisk } from "../../../src/host/data_directory.ts";
import type { StoreWrite } from "../../../src/ports.ts";
import { CorruptionError } from "../../../src/storage/corruption.ts";
import { readManifest, writeManifest } from "../../../src/storage/manifest.ts";
import { DenoDisk } from "../../../src/host/deno_disk.ts";
import { unless, WHY_NO_LINKS, whyNoProgram } from "../../harness/abilities.ts";
import { binaryUnderTest, type CommandResult, runQuartet } from "../../harness/processes.ts";
import { Terminal } from "../../harness/terminal.ts";
import { StoredDirectory } from "./stored_directory.ts";

const [DAMAGED, IN_USE, MISUSE] = [9, 5, 64];

/** 300 entries, which take several blocks. */
function entries(prefix: string): StoreWrite[] {
  return Array.from({ length: 300 }, (_, index) => ({
    key: `m${prefix}${String(index).padStart(3, "0")}` as ByteString,
    value: encodeText("x".repeat(100)),
  }));
}

Deno.test("verify reads an intact directory completely, and changes nothing", async () => {
  await using directory = await StoredDirectory.write([entries("a"), entries("b")]);
  const before = await directory.state();
  const { code, stdout, stderr } = await directory.run("verify");
  assertEquals([code, stderr], [0, ""]);
  assertEquals(
    stdout.replaceAll(directory.path, "DIR"),
    [
      "ok    identity  r1 of cluster lab, epoch 0badcafe",
      "ok    manifest  2 tables",
      "ok    store     level 0: 2 tables, 600 entries, 67.6 kB",
      "ok    log       log-3: 2 commits, none newer than the store",
      "DIR is intact",
      "",
    ].join("\n"),
  );
  assertEquals(await directory.state(), before);
});

Deno.test("verify names every damaged file with its offset, and says what to do", async () => {
  await using directory = await StoredDirectory.write([entries("a"), entries("b"), entries("c")]);
  await directory.flipBit("table-1", 20_000);
  await Deno.truncate(directory.file("table-2"), 30_000);
  await Deno.remove(directory.file("table-3"));
  await directory.flipBit("log-5", 60);
  const { code, stdout } = await directory.run("verify");
  assertEquals(code, DAMAGED, stdout);
  const damages = stdout.split("\n").filter((line) => line.startsWith("FAIL"));
  assertMatch(damages[0]!, /^FAIL {2}store {5}table-3 is damaged at byte 0: .*, found no such file$/);
  assertMatch(damages[1]!, /^FAIL {2}store {5}table-2 is damaged at byte 29992: expected the length of the /);
  // The third block begins here.
  assertMatch(damages[2]!, /^FAIL {2}store {5}table-1 is damaged at byte 16\d{3}: expected a block of /);
  assertMatch(damages[3]!, /^FAIL {2}log {7}log-5 is damaged at byte 8: expected frame /);
  assertEquals(damages.length, 4);
  assertMatch(stdout, /is damaged: 4 files\. Nothing was changed; copy the directory, .* --rebuild /);

  const { code: exit, stdout: json, stderr } = await directory.run("verify", "--json");
  const { ok, exit: named, replica, findings } = JSON.parse(json);
  assertEquals([exit, stderr, ok, named, replica], [DAMAGED, "", false, DAMAGED, "r1"]);
  const places = findings.filter(({ level }: { level: string }) => level === "fail")
    .map(({ file }: { file: string }) => file);
  assertEquals(places, ["table-3", "table-2", "table-1", "log-5"]);
});

Deno.test("verify finds a flipped bit in any part of a table", async () => {
  await using directory = await StoredDirectory.write([entries("a").slice(0, 3)]);
  const { size } = await Deno.stat(directory.file("table-1"));
  for (let offset = 0; offset < size; offset += 7) {
    await directory.flipBit("table-1", offset);
    const { code, stdout } = await directory.run("verify");
    assertEquals(code, DAMAGED, `byte ${offset}: ${stdout}`);
    assertStringIncludes(stdout, "table-1 is damaged at byte ");
    await directory.flipBit("table-1", offset);
  }
  assertEquals((await directory.run("verify")).code, 0);
});

Deno.test("verify notices tables of one level that share keys or are not sorted", async () => {
  await using directory = await StoredDirectory.write([entries("a"), entries("b")]);
  const disk = await DenoDisk.open(directory.path);
  const manifest = await readManifest(disk, await disk.list());
  await writeManifest(disk, { ...manifest!, tables: [[], [1, 2]] });
  assertEquals((await directory.run("verify")).code, 0);
  await writeManifest(disk, { ...manifest!, tables: [[], [2, 1]] });
  const { code, stdout } = await directory.run("verify");
  assertEquals(code, DAMAGED);
  assertStringIncludes(stdout, "table-1 is damaged at byte 0: expected only keys after those of table-2");
});

Deno.test("verify repairs nothing: it warns of a lost copy of the identity, and fails without both", async () => {
  await using directory = await StoredDirectory.write([entries("a")]);
  await directory.flipBit("identity", 60);
  const warned = await directory.run("verify");
  assertEquals(warned.code, 0);
  assertStringIncludes(
    warned.stdout,
    "warn  identity  the copy identity is damaged; the next start restores it\n",
  );
  await Deno.remove(directory.file("identity.copy"));
  assertEquals((await directory.run("verify")).code, DAMAGED);
  await Deno.remove(directory.file("identity"));
  const lost = await directory.run("verify");
  assertEquals(lost.code, DAMAGED);
  assertStringIncludes(
    lost.stdout,
    "identity is damaged at byte 0: expected an identity, found no such file",
  );
});

Deno.test("verify refuses a directory in use, and names the replica and its process", async () => {
  await using directory = await StoredDirectory.write([entries("a")]);
  const disk = await openLockedDisk(directory.path);
  try {
    const { code, stdout } = await directory.run("verify");
    assertEquals(code, IN_USE);
    const process = Deno.build.os === "linux" ? ` \\(process ${Deno.pid}\\)` : "";
    assertMatch(
      stdout,
      new RegExp(`^FAIL  data      \\S+ is in use by r1 of cluster lab${process}; stop it first\n$`),
    );
    const { findings, exit } = JSON.parse((await directory.run("verify", "--json")).stdout);
    assertEquals([findings.length, exit], [1, IN_USE]);
  } finally {
    disk.close();
  }
  assertEquals((await directory.run("verify")).code, 0);
});

Deno.test("verify refuses directories that no replica has written, and tells why", async () => {
  await using empty = await StoredDirectory.empty();
  await using other = await StoredDirectory.empty();
  for (const name of ["LOCK", "CURRENT", "MANIFEST-000004", "000005.ldb"]) {
    await Deno.writeTextFile(other.file(name), "");
  }
  const loop = empty.file("loop");
  const said = async (path: string): Promise<string> => {
    const { code, stdout } = await runInspection(path);
    assertEquals(code, MISUSE, stdout);
    return stdout.replaceAll(path, "DIR");
  };
  assertStringIncludes(
    await said(empty.path),
    "DIR has no files, so it is not the data directory of a replica",
  );
  assertStringIncludes(
    await said(other.path),
    "DIR is not the data directory of a replica: it has 000005.ldb, CURRENT, LOCK, …; specify another",
  );
  assertStringIncludes(await said(other.file("nothing")), "DIR does not exist");
  assertStringIncludes(await said(other.file("LOCK")), "DIR is not a directory");
  if (WHY_NO_LINKS !== undefined) return;
  await Deno.symlink(loop, loop);
  assertMatch(await said(loop), /DIR cannot be read: .*os error/);
});

function runInspection(path: string): Promise<CommandResult> {
  return runQuartet(["replica", "verify", "--data", path]);
}

Deno.test("A directory that another user owns is refused with the reason", () => {
  // Uses no real directory. Why: the test may run as root, who can read every directory.
  const denied = new Deno.errors.PermissionDenied("Permission denied (os error 13): readdir '/data/r1'");
  const refusal = refusalOf(Object.assign(denied, { code: "EACCES" }), "/data/r1");
  assert(refusal instanceof InspectionRefusedError);
  const { text, mend, exit } = refusal.finding;
  assertEquals([text, exit], ["/data/r1 cannot be read: Permission denied (os error 13)", MISUSE]);
  assertEquals(mend, "run this command as the user who runs the replica");
});

Deno.test("verify needs the directory, and says how to name it", async () => {
  const said = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await runQuartet(["replica", ...args]);
    assertEquals(code, MISUSE);
    return stderr;
  };
  assertEquals(
    await said("verify"),
    "error: --data DIR is missing: quartet replica verify --data data/r1\n",
  );
  assertStringIncludes(await said("verify", "data/r2"), "quartet replica verify --data data/r2");
  assertStringIncludes(await said("verify", "--id", "r1"), "unknown flag --id");
  assertStringIncludes(
    await said("--data", "data/r1", "verify"),
    "did you mean quartet replica verify --data",
  );
});

Deno.test("verify reads directories of format 1", async () => {
  await using directory = await StoredDirectory.ofFormat1("r3");
  const { code, stdout } = await runInspection(directory.path);
  assertEquals(code, 0, stdout);
  assertStringIncludes(
    stdout,
    "ok    manifest  format 1 with checkpoint-4\nok    store     checkpoint-4: ",
  );
  const checkpoint = directory.file("checkpoint-4");
  const bytes = await Deno.readFile(checkpoint);
  bytes[5000]! ^= 1;
  await Deno.writeFile(checkpoint, bytes);
  const damaged = await runInspection(directory.path);
  assertEquals(damaged.code, DAMAGED);
  assertMatch(damaged.stdout, /FAIL {2}store {5}checkpoint-4 is damaged at byte \d+: /);
});

Deno.test({
  ...unless(await whyNoProgram("script"), "The lines of verify fit a terminal of 60 columns"),
  async fn(): Promise<void> {
    await using directory = await StoredDirectory.write([entries("a")]);
    await directory.flipBit("table-1", 20_000);
    const words = ["replica", "verify", "--data", directory.path];
    const [command, args] = quartetCommand(binaryUnderTest(), words);
    await using terminal = Terminal.open(command, args, { columns: 60 });
    await terminal.ended();
    assertMatch(terminal.text, /FAIL {2}store/);
    for (const line of terminal.text.split("\n")) assert(widthOf(line) <= 60, line);
  },
});

Deno.test({
  ...unless(
    Deno.build.os === "windows" ? "it reads a directory as a file" : undefined,
    "A part that the disk cannot read is damage of that file",
  ),
  fn: async () => {
    await using directory = await StoredDirectory.empty();
    await Deno.mkdir(directory.file("table-1"));
    const file = await new ReadOnlyDisk(directory.path).open("table-1");
    const cause = assertThrows(() => file.read(new Uint8Array(8), 16), CorruptionError);
    assertStringIncludes(
      cause.message,
      "table-1 is damaged at byte 16: expected 8 readable bytes, found Is a directory",
    );
    file.close();
  },
});

Deno.test("The process with a lock is found by device and inode", () => {
  const locks = `1: POSIX  ADVISORY  WRITE 11 fe:00:2147903 128 128
2: FLOCK  ADVISORY  READ  12 fe:00:2147903 0 EOF
3: FLOCK  ADVISORY  WRITE 13 08:11:2147903 0 EOF
4: FLOCK  ADVISORY  WRITE 14 fe:00:2147903 0 EOF
`;
  assertEquals(lockHolder(locks, { dev: 0xfe00, ino: 2147903 }), 14);
  assertEquals(lockHolder(locks, { dev: 0x0811, ino: 2147903 }), 13);
  assertEquals(lockHolder(locks, { dev: 0xfe00, ino: 1 }), undefined);
});

Deno.test("verify and dump tell a leftover of a crash from a user's temporary file", async () => {
  await using directory = await StoredDirectory.write([entries("a")]);
  for (const name of ["manifest.tmp", "thesis.tmp"]) await Deno.writeTextFile(directory.file(name), "");
  const [verified, dumped] = await Promise.all([directory.run("verify"), directory.run("dump")]);
  assertStringIncludes(verified.stdout, "manifest.tmp is left over from a crash");
  assertStringIncludes(verified.stdout, "thesis.tmp was not checked");
  assertMatch(dumped.stdout, /\nmanifest.tmp +0 B +left over from a crash/);
  assertMatch(dumped.stdout, /\nthesis.tmp +0 B +not used by the replica\n/);
});
