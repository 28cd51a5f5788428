/** Tests of `src/sim/raft/format_watch.ts`. @module */
import { assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { encodeStored } from "../../../src/replica/configuration/stored.ts";
import type { Effect } from "../../../src/replica/core/event.ts";
import { encodeLogRecord } from "../../../src/replica/strong/state/log_record.ts";
import { FormatWatch } from "../../../src/sim/raft/format_watch.ts";
import { table } from "../../harness/member_stage.ts";

const RECORD = encodeLogRecord({
  previousTerm: 1,
  entries: [{ term: 1, command: { op: "put_many", keys: ["a"], values: ["1"], stamp: 1 } }],
});
const STORE = {
  kind: "store",
  ticket: 1,
  writes: [{ key: "rmain\0l1" as ByteString, value: RECORD }],
} as const;

Deno.test("The judge reports a command that is logged before the directory has its format", () => {
  const reported: string[] = [];
  const watch = new FormatWatch(5, (_, what) => reported.push(String(what)));
  for (const format of [undefined, 6]) {
    const content = table();
    const stored = { vote: { chosen: { number: 0, value: { content } } }, file: content, format };
    watch.onEffect({ kind: "keep", bytes: encodeStored(stored) });
    watch.onEvent({ kind: "kept", isKept: true });
    watch.onEffect(STORE as Effect);
  }
  assertEquals(reported, ["put_many in format 5"]);
});
