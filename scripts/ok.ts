/** `deno task ok`: runs all checks that must pass before a change is pushed. @module */
import { print, printError } from "./print.ts";
import { runDeno } from "./repository.ts";
import { answerWords } from "./task.ts";

const STEPS = [
  {
    name: "format",
    args: ["fmt", "--check"],
    advice: "`deno fmt` rewrites the files named above",
  },
  {
    name: "lint",
    args: ["lint", "--quiet"],
    advice: "correct the findings above; `deno lint --fix` corrects some of them",
  },
  { name: "types", args: ["check", "--quiet"], advice: "fix the type errors above" },
  {
    name: "types of the dashboard",
    args: ["check", "--quiet", "--config", "src/http/dashboard/page/deno.json", "src/http/dashboard/page"],
    advice: "fix the type errors above",
  },
  {
    name: "tidy",
    args: ["run", "-A", "scripts/tidy.ts"],
    advice: "each line above names a problem and its fix",
  },
  {
    name: "quick and dear tests",
    args: ["run", "-A", "scripts/test.ts", "--dear"],
    advice: '`deno task test "part of the test\'s name"` runs a failing test alone',
  },
  {
    name: "200 simulated clusters",
    args: ["run", "-A", "scripts/soak.ts", "--seeds", "200"],
    advice: "`deno task sim SEED` runs a failing seed again, with its full trace",
  },
  {
    name: "10 simulated operators",
    args: ["run", "-A", "scripts/operator.ts", "0-9"],
    advice: "`deno task operator SEED` prints what happens in a failing seed",
  },
];

const HELP = `deno task ok: runs all checks before a change is pushed, in this order

${STEPS.map(({ name, args }) => `  ${name.padEnd(22)}  deno ${args.join(" ")}`).join("\n")}

It stops at the first check that fails, and says how to continue.`;

if (import.meta.main) {
  const answered = answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  const begin = performance.now();
  for (const [index, step] of STEPS.entries()) {
    print(`ok ${index + 1}/${STEPS.length}  ${step.name}`);
    const code = await runDeno(step.args);
    if (code === 0) continue;
    printError(`\nnot ok: ${step.name} ended with exit code ${code}; ${step.advice}`);
    Deno.exit(1);
  }
  print(`ok: all ${STEPS.length} steps passed in ${Math.round((performance.now() - begin) / 1000)} s`);
}
