/** Tests of `src/view/logs.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { ok } from "../../src/base/failure.ts";
import type { LogEnd } from "../../src/protocol/log_end.ts";
import { logTables } from "../../src/view/logs.ts";

/** A log whose entries from the index `first` on have these terms. */
function logOf(commit: number, first: number, ...terms: number[]): LogEnd {
  const entries = terms.map((term, at) => ({ index: first + at, term, op: "put", about: "" }));
  return { role: "follower", term: 2, commit, last: first + terms.length - 1, entries };
}

Deno.test("show raft calls an entry not committed only if another one is committed in its place", async () => {
  const logs: Record<string, LogEnd> = { r1: logOf(1, 1, 1, 1, 1), r2: logOf(3, 3, 2, 2) };
  const tables = await logTables(
    Object.keys(logs),
    "main",
    (replica) => Promise.resolve(ok({ kind: "held", replica, entries: [], more: false, log: logs[replica] })),
  );
  assert(tables.ok);
  assertEquals(tables.value[1]!.rows.slice(1).map((row) => row.join(" ")), [
    "1 1 put r1 committed",
    "2 1 put r1 not known to be committed",
    "3 1 put r1 not committed",
    "3 2 put r2 committed",
    "4 2 put r2 not known to be committed",
  ]);
});
