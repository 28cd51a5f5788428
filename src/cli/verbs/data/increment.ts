/** `increment`: adds to a counter in a strong keyspace. @module */
import { UsageError } from "../../text/arguments.ts";
import { defineVerb, optional, WORD } from "../../text/syntax.ts";
import type { Verb } from "../../text/verb.ts";
import { KEY_FLAGS, optionsOf, perform } from "./keys.ts";
import { stepOf } from "./transaction_text.ts";

/** `increment KEY [BY]` */
export const INCREMENT: Verb = defineVerb({
  name: "increment",
  words: "KEY [BY]",
  summary: "adds to a counter and prints its new value (strong keyspaces)",
  details:
    `Adds BY, by default 1, to the decimal integer that the key holds, in one atomic step. BY may be negative. A key that does
not exist counts as 0. The new value goes to stdout.

If the key holds anything else, or the result would not fit into 64 bits, nothing is written, and the exit code is 3.

Needs a keyspace with mode = "strong". If the answer is lost, the command repeats the increment, which still counts only
once. Nothing is repeated in a console, in a script or with --trace.

After a timeout (exit code 6) the increment may have happened, and may still happen, even if a get misses it. Running the
command again is a new increment, so it may count twice. The page quartet help failures shows a
transaction that is safe to repeat.

EXAMPLES
  quartet client increment visits --keyspace ledger
  quartet client increment stock -5 --keyspace ledger
  id=$(quartet client increment next-id --keyspace ledger)`,
  operands: { key: WORD, by: optional(parseStep) },
  flags: KEY_FLAGS,
  isWrite: true,
  prepare: ({ key, by = 1 }, flags) => (call) =>
    perform(call, { op: "increment", key, by, ...optionsOf(flags) }),
});

function parseStep(word: string): number {
  const by = stepOf(word);
  if (by !== undefined) return by;
  throw new UsageError(`increment ${word}: not an integer up to ${Number.MAX_SAFE_INTEGER}, such as 1 or -5`);
}
