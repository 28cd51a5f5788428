/** Tests of `src/cli/verbs/data/once.ts`, with a replica whose answers the test chooses. @module */
import { assert, assertEquals } from "@std/assert";
import { type Answer, errorOf, RECEIPT, ScriptedReplica } from "../../client/library/scripted_replica.ts";
import { runInProcess } from "../../harness/command_line.ts";

const COUNTED = { ...RECEIPT, level: "LINEARIZABLE", value: "1" };

/** Runs a command against a replica that gives these answers. Resolves to the exit code and the writes. */
async function run(
  answers: Answer[],
  words: readonly string[],
  input = "",
): Promise<{ readonly code: number; readonly onces: readonly unknown[] }> {
  await using replica = new ScriptedReplica(() => answers.shift()!, { isStrong: true });
  const { code } = await runInProcess(["client", "--connect", replica.address, ...words], input, {});
  return { code, onces: replica.received.filter(({ op }) => op === words[0]).map(({ once }) => once) };
}

Deno.test("H19 the command line repeats an increment or a transaction whose answer was lost, under the same number", async () => {
  const runs = [
    await run(["close", COUNTED], ["increment", "n"]),
    await run([errorOf("timeout"), { ...COUNTED, succeeded: true, results: [] }], ["txn"], "put a 1\n"),
  ];
  for (const { code, onces } of runs) {
    assert(onces[0] !== undefined);
    assertEquals([code, onces], [0, [onces[0], onces[0]]]);
  }
});

Deno.test("The command line reports a refused increment at once", async () => {
  const { code, onces } = await run([errorOf("no_leader"), COUNTED], ["increment", "n"]);
  assertEquals([code, onces.length], [5, 1]);
});
