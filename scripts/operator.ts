/** `deno task operator`: simulated clusters with an operator who does anything. @module */
import { type Flags, parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { flagLines } from "../src/cli/text/help_text.ts";
import { runOperator } from "../src/testing/operator/run.ts";
import { print } from "./print.ts";
import { runTask } from "./task.ts";

const FLAGS: Flags = {
  messages: { help: "with one seed: also print the messages between replicas" },
  help: { help: "show this text", short: "h" },
};

const HELP =
  `deno task operator SEED | FIRST-LAST: an operator does anything to a simulated cluster, and then follows its advice

${flagLines(FLAGS).join("\n")}

One seed prints what happens. A range prints the seeds that fail, and exits with 1 if there are any. A run fails if the
product destroys the last copy of an acknowledged write, or if its advice does not lead to a healthy cluster.

  deno task operator 7
  deno task operator 0-199`;

await runTask("operator", async (args) => {
  const { words, flags } = parseArguments(args, FLAGS);
  if (flags.has("help")) return print(HELP), 0;
  const [, from, to] = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(words.join(" ")) ?? [];
  if (from === undefined || Number(to) < Number(from)) {
    throw new UsageError("name a seed, or a range such as 0-199");
  }
  const show = (atMs: number, line: string): void => {
    if (flags.has("messages") || !/^(link )?\S+>/.test(line)) {
      print(`${(atMs / 1000).toFixed(3).padStart(8)} ${line}`);
    }
  };
  let [passed, failed] = [0, 0];
  for (let seed = Number(from); seed <= Number(to ?? from); seed++) {
    const { violation } = await runOperator(seed, { onTrace: to === undefined ? show : undefined });
    if (violation === undefined) passed++;
    else failed++, print(`FAILED seed ${seed}: ${violation.kind}: ${violation.sentence}`);
  }
  print(`${passed} passed, ${failed} failed`);
  return failed > 0 ? 1 : 0;
});
