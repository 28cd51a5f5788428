/** What a start makes of the stored configuration and an edited cluster file. @module */
import { assert, assertEquals } from "@std/assert";
import { encodeText } from "../../../src/base/bytes.ts";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { FORMAT } from "../../../src/protocol/format.ts";
import { editsText, withEdits } from "../../../src/config/edits.ts";
import { openEdits, withLearned } from "../../../src/replica/configuration/baseline.ts";
import {
  type ConfigurationStart,
  runningConfig,
  startOf,
} from "../../../src/replica/configuration/configuration_start.ts";
import {
  decodeStored,
  encodeStored,
  type StoredConfiguration,
} from "../../../src/replica/configuration/stored.ts";
import { configOf } from "../../harness/replica_stage.ts";

function table(memberCount: number, settings: Readonly<Record<string, number>> = {}): ClusterTable {
  return configOf({ memberCount, settings }).content;
}

function start(stored: StoredConfiguration | undefined, file: ClusterTable): ConfigurationStart {
  const result = startOf({ id: "r1", file: configOf({ file }), stored, isNew: false });
  assert(result.ok, JSON.stringify(result));
  return result.value;
}

/** The state after the cluster has agreed on these contents, one after the other. */
function after(begun: ConfigurationStart, ...contents: ClusterTable[]): StoredConfiguration {
  return contents.reduce<StoredConfiguration>((stored, content) => {
    const value = { content, format: FORMAT, identity: "lab" };
    return withLearned(
      stored,
      { chosen: { number: stored.vote.chosen.number + 1, value } },
      begun.file.content,
    );
  }, begun.stored);
}

/** The number of members and the rate of hints with which the replica runs, and its open edits. */
function shown(begun: ConfigurationStart): [number, number, string] {
  const { members, settings } = runningConfig(begun);
  return [members.length, settings.hintsPerSecond, editsText(openEdits(begun))];
}

const FIRST = start(undefined, table(3));
const SEVEN = { hints_per_second: 7 };

Deno.test("A cluster file with an earlier agreed configuration is outdated, not edited", () => {
  const contents = [table(3), table(4), table(4, SEVEN)];
  const stored = after(FIRST, ...contents.slice(1));
  for (const file of contents) assertEquals(shown(start(stored, file)), [4, 7, ""]);
});

Deno.test("An edited setting takes effect at the start, and undoes no agreed change", () => {
  assertEquals(shown(start(after(FIRST, table(4)), table(3, SEVEN))), [4, 7, "settings.hints_per_second"]);
});

Deno.test("A file that writes the default of tls out does not undo a command that has turned TLS on", () => {
  const withTls = (value: string): ClusterTable =>
    withEdits(table(3), [{ path: ["settings", "tls"], value }]);
  for (const mode of ["preferred", "required"]) {
    const edited = start(after(FIRST, withTls(mode)), withTls("off"));
    assertEquals(runningConfig(edited).settings.tls, mode);
    assertEquals(openEdits(edited), [], "the replica does not propose it either");
  }
  const begun = start(undefined, withTls("preferred"));
  const changed = start(after(begun, withTls("preferred")), withTls("off"));
  assertEquals(runningConfig(changed).settings.tls, "off", "a changed line is an edit");
});

Deno.test("An edit of the members is pending until it is agreed or reverted", () => {
  for (const stored of [FIRST.stored, after(FIRST, table(3))]) {
    const edited = start(stored, table(4));
    assertEquals(shown(edited), [3, 5000, "replica r4"]);
    assertEquals(shown(start(edited.stored, table(4))), [3, 5000, "replica r4"]);
    assertEquals(shown(start(edited.stored, table(3))), [3, 5000, ""]);
    assertEquals(shown(start(after(edited, table(4)), table(4))), [4, 5000, ""]);
    assertEquals(shown(start(after(edited, table(4), table(3)), table(4))), [3, 5000, ""]);
  }
});

Deno.test("An edit ends when a later change sets the same value otherwise", () => {
  const edited = start(after(FIRST, table(3)), table(3, SEVEN));
  assertEquals(shown(start(after(edited, table(3, { hints_per_second: 9 })), table(3, SEVEN))), [3, 9, ""]);
});

Deno.test("An edit that repeats a command does not undo a later one", () => {
  const nine = { hints_per_second: 9 };
  const stored = after(FIRST, table(3, SEVEN), table(3, nine), table(4, nine), table(3, nine));
  assertEquals(shown(start(stored, table(4, SEVEN))), [3, 9, ""]);
  const mixed = table(4, { hints_per_second: 8 });
  assertEquals(shown(start(start(stored, mixed).stored, mixed)), [3, 8, "settings.hints_per_second"]);
  const elsewhere = withEdits(table(4), [{ path: ["replica", "r4", "address"], value: "127.0.0.1:99" }]);
  assertEquals(shown(start(stored, elsewhere)), [3, 9, "replica r4"]);
});

Deno.test("A table that was deleted from the file stays if a command has added it again", () => {
  const stored = after(start(undefined, table(4)), table(3, SEVEN), table(4, SEVEN));
  assertEquals(shown(start(stored, table(3))), [4, 7, ""]);
});

Deno.test("A start notices once that the secret of the last start is missing", () => {
  const losses: unknown[] = [];
  let stored: StoredConfiguration | undefined;
  for (const secret of [undefined, "0123456789abcdef", "fedcba9876543210", undefined, undefined]) {
    const begun = startOf({
      id: "r1",
      file: { ...FIRST.file, ...secret && { secret } },
      stored,
      isNew: false,
    });
    assert(begun.ok);
    stored = decodeStored(encodeStored(begun.value.stored));
    losses.push(begun.value.hasLostSecret);
  }
  assertEquals(losses, [false, false, false, true, false]);
});

Deno.test("A changed digit in the file is noticed, and the file of an earlier release is read", () => {
  const { vote, file } = FIRST.stored;
  const text = new TextDecoder().decode(encodeStored(FIRST.stored));
  assertEquals(decodeStored(encodeText(text)), FIRST.stored);
  assertEquals(decodeStored(encodeText(text.replace('"number":0', '"number":1'))), undefined);
  assertEquals(decodeStored(encodeText(JSON.stringify({ vote, file }))), { vote, file });
});

Deno.test("A removed replica that may still hand over writes starts as the member that it was", () => {
  const { chosen } = after(FIRST, table(4)).vote;
  const others = { ...table(4), replica: (table(4).replica as unknown[]).slice(1) };
  const removed = after(FIRST, table(4), others);
  assert(!startOf({ id: "r1", file: FIRST.file, stored: removed, isNew: false }).ok);
  assertEquals(start({ ...removed, lastAsMember: chosen }, table(3)).stored.vote, { chosen, abstains: true });
});

Deno.test("A cluster file that was copied between two changes undoes neither", () => {
  assertEquals(shown(start(after(FIRST, table(4), table(3)), table(4))), [3, 5000, ""]);
});

Deno.test("A stored configuration that is invalid is not read, even with the right checksum", () => {
  const vote = { chosen: { number: 1, value: { content: {} } } };
  assertEquals(decodeStored(encodeStored({ ...FIRST.stored, vote })), undefined);
});
