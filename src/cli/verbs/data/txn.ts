/** `txn`: a transaction on several keys of a strong keyspace. @module */
import type { OperationResult } from "../../../protocol/reply.ts";
import type { TransactionRequest } from "../../../protocol/request.ts";
import { type Fields, present, show } from "../../../protocol/fields.ts";
import { noteAdvice } from "../../cluster/advice.ts";
import { readTextFile } from "../../../config/file/text_file.ts";
import { orUsageError } from "../../judge/named_file.ts";
import { UsageError } from "../../text/arguments.ts";
import { EXIT_CONFLICT } from "../../text/exit_codes.ts";
import type { Output } from "../../text/output.ts";
import { printable } from "../../../base/printable.ts";
import { receiptText, replyObject, reportFailure } from "../../text/receipt.ts";
import { defineVerb, OPTIONAL_WORD } from "../../text/syntax.ts";
import type { Action, Call, Verb } from "../../text/verb.ts";
import { KEY_FLAGS, noteSession, noteTrace, optionsOf } from "./keys.ts";
import { sendOnce } from "./once.ts";
import { entryLines } from "./scan.ts";
import { parseTransactionFile } from "./transaction_text.ts";
import { readText } from "./value_files.ts";

/** `txn [FILE]` */
export const TXN: Verb = defineVerb({
  name: "txn",
  words: "[FILE]",
  summary: "checks and writes several keys in one atomic step (strong keyspaces)",
  details:
    `Reads a transaction from FILE, or from stdin: first its conditions, then the operations, one on each line.

  if KEY = VALUE            the key has this value
  if KEY version STAMP      the key has this version, as receipts show it
  if KEY absent             the key does not exist
  if KEY exists
  if KEY less N             the counter is less than the integer N; a missing key counts as 0
  if KEY greater N
  then                      the next operations happen if all conditions hold
  put KEY VALUE [--ttl TIME]
  get KEY
  delete KEY
  increment KEY [BY] [--ttl TIME]   TIME applies only if the counter is new
  else                      the next operations happen if a condition does not hold

Quote words with spaces, as in the console. Lines that begin with # are comments. Without conditions, "then" may be omitted. The
JSON object of the wire protocol works too; a field that is unknown or given twice is an error.

Prints the key and value of each get and increment. Exits with 3 if a condition does not hold. A get sees the earlier
operations of the same transaction. A transaction has at most 128 conditions and operations in total, and
writes each key at most once.

Needs a keyspace with mode = "strong". If the answer is lost, the command repeats the transaction, which still happens only
once. Nothing is repeated in a console, in a script or with --trace.

After a timeout (exit code 6) the transaction may have happened, and may still happen, but only as a whole. Running the
command again is a new transaction. That is safe if its own writes make its condition false for good, as with
"if KEY version STAMP" and a write of that key.

EXAMPLES
  quartet client txn transfer.txt --keyspace ledger
  printf 'if lock absent\\nthen\\nput lock me\\n' | quartet client txn
  echo '{"then":[{"op":"get","key":"a"}]}' | quartet client txn`,
  operands: { file: OPTIONAL_WORD },
  flags: KEY_FLAGS,
  isWrite: true,
  prepare({ file }, flags, given): Action {
    const options = present({ ...optionsOf(flags), keyspace: given.flags.get("keyspace") });
    return async (call) => {
      const { output } = call;
      const request = await parseTransactionFile(
        await textOf(call, file),
        (warning) => output.note(`${output.paintErr.yellow("warning")}: ${printable(warning)}`),
      );
      refuseConflict({ ...request }, options);
      return await transact(call, { ...request, ...options });
    };
  },
});

async function textOf({ isStdinTaken, output }: Call, file: string | undefined): Promise<string> {
  if (file !== undefined && file !== "-") {
    return await orUsageError(`${file} cannot be read`, readTextFile(file));
  }
  if (isStdinTaken) {
    throw new UsageError("these commands come from stdin; write the transaction to a file: txn FILE");
  }
  if (Deno.stdin.isTerminal()) output.note("type the transaction, then Ctrl-D; see help txn for the syntax");
  return await readText("the transaction on stdin");
}

/** Throws `UsageError` if a flag and a field of the JSON have different values. */
function refuseConflict(request: Fields, flags: Fields): void {
  for (const [name, value] of Object.entries(flags)) {
    if ((request[name] ?? value) === value) continue;
    throw new UsageError(
      `"${name}" is ${show(request[name])} in the transaction, but --${name} differs; keep one`,
    );
  }
}

async function transact(call: Call, request: TransactionRequest): Promise<number> {
  const { output } = call;
  const keyspace = request.keyspace ?? call.keyspace;
  const beginMs = performance.now();
  const result = await sendOnce(call, { ...request, keyspace });
  const elapsedMs = performance.now() - beginMs;
  if (!result.ok) {
    const code = reportFailure(result.failure, output);
    noteAdvice({ ...call, keyspace }, result.failure, { isConditional: true });
    noteTrace(output, result.failure.trace);
    noteSession(output, result.failure);
    return code;
  }
  const reply = result.value;
  if (reply.kind !== "transacted") throw new TypeError(`a transaction was answered with ${reply.kind}`);
  const { succeeded, results, receipt } = reply;
  if (output.isJson) output.json({ ...replyObject(reply), elapsed_ms: Math.round(elapsedMs * 1000) / 1000 });
  else showResults(output, results);
  if (!succeeded) output.note(output.paintErr.yellow("a condition does not hold"));
  const { paintErr: paint, widthErr: widthMax } = output;
  const isRead = receipt.version === undefined;
  output.note(receiptText(receipt, { isRead, elapsedMs, nowMs: Date.now(), paint, widthMax }));
  noteTrace(output, receipt.trace);
  noteSession(output, receipt);
  return succeeded ? 0 : EXIT_CONFLICT;
}

/** Prints the values of gets and increments, and names the keys that a get did not find. */
function showResults(output: Output, results: readonly OperationResult[]): void {
  const found = results.filter(({ value }) => value !== undefined);
  if (found.length > 0) output.verbatim(entryLines(found, output).join("\n"));
  for (const { key, value, version } of results) {
    if (value === undefined && version === undefined) {
      output.note(`${output.inLine(String(key))} does not exist`);
    }
  }
}
