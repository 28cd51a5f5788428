/** `show`: shows the state of a mechanism of the running cluster, such as the ring or gossip. @module */
import { printable } from "../../base/printable.ts";
import { REPAIR_MS_MAX } from "../../protocol/limits.ts";
import { MECHANISMS, show } from "../../view/mechanisms.ts";
import type { Table } from "../../view/table.ts";
import { newestConfiguration } from "../cluster/newest.ts";
import { requireConfig } from "../cluster/unreadable.ts";
import { wordCountError } from "../text/arguments.ts";
import type { Output } from "../text/output.ts";
import { reportFailure } from "../text/receipt.ts";
import { defineVerb, OTHER_WORDS } from "../text/syntax.ts";
import { wrapLine } from "../text/table.ts";
import type { Action, Verb } from "../text/verb.ts";
import { headedTable, joinTables } from "../view/page.ts";

/** Without `--all`, a table has at most this many rows. */
const ROWS_MAX = 30;

export const SHOW: Verb = defineVerb({
  name: "show",
  words: `${MECHANISMS.filter((name) => name !== "config").join("|")} [KEY]`,
  summary: "shows a mechanism at work: the ring, gossip, vector clocks and more",
  details: `Changes nothing. ring, clocks, merkle and raft are about one keyspace.

  ring        which replica holds which part of the keyspace
  gossip      what each replica knows of the others, and how old that is
  clocks KEY  the vector clock of each version of the key, and which version follows which
  merkle      the buckets of the Merkle trees in which two replicas differ
  raft        each member's role, term, vote and commit index, and the last entries of its log
  storage     the write-ahead log, the memtable, and the SSTables by level
  events      the last elections, deaths and changes of the configuration

get --trace shows the bloom filters at work. quartet help experiments has an experiment for each mechanism.

EXAMPLES
  quartet client show ring --keyspace items
  quartet client show clocks cart:1 --keyspace carts
  quartet client show raft --keyspace ledger
  quartet client show events`,
  commands: MECHANISMS,
  operands: { keys: OTHER_WORDS },
  flags: { all: { help: `show all rows of a table, not only the first ${ROWS_MAX}` } },
  prepare({ command: mechanism, keys }, flags): Action {
    const [count, words] = mechanism === "clocks" ? [1, "KEY"] : [0, "no arguments"];
    if (keys.length !== count) throw wordCountError({ name: `show ${mechanism}`, words }, keys);
    return async (call) => {
      const { caller, output, timeoutMs } = call;
      const agreed = await newestConfiguration(call);
      if (!agreed.ok) return reportFailure(agreed.failure, output);
      const shown = await show(mechanism, {
        config: requireConfig(agreed.value),
        keyspace: call.keyspace ?? agreed.value.foreign_default,
        key: keys[0],
        ask: async (id, request) =>
          (await caller.ask(id, request, request.op === "repair" ? timeoutMs ?? REPAIR_MS_MAX : timeoutMs))
            .result,
      });
      if (!shown.ok) return reportFailure(shown.failure, output);
      const rowsMax = flags.all ? Infinity : ROWS_MAX;
      if (output.isJson) output.json({ ok: true, tables: shown.value });
      else {
        for (const line of joinTables(shown.value.map((table) => linesOf(table, rowsMax, output)))) {
          output.line(line);
        }
      }
      return 0;
    };
  },
});

function linesOf({ rows, notes = [] }: Table, rowsMax: number, { paintOut, widthOut }: Output): string[] {
  const shown = rows.length < 2 ? [] : rows.slice(0, rowsMax + 1).map((row) => row.map(printable));
  const more = rows.length > rowsMax + 1 ? [`and ${rows.length - rowsMax - 1} more; --all shows them`] : [];
  return joinTables([
    [...headedTable(shown, { paint: paintOut, widthMax: widthOut }), ...more],
    notes.map((note) => wrapLine(printable(note), widthOut)),
  ]);
}
