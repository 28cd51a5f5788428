/** `deno task ok`: runs all checks that must pass before a change is pushed. @module */
import { print, printError } from "./print.ts";
import { runDeno } from "./repository.ts";
import { answerWords } from "./task.ts";
import { GATE_FOLDERS } from "./test/selection.ts";

const REPEAT = "each failure above ends with the command that repeats it";

const QUICK_TESTS = { name: "quick tests", args: ["task", "--quiet", "test"], advice: REPEAT };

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
  QUICK_TESTS,
  { name: "slower tests", args: ["task", "--quiet", "test", "--costly", ...GATE_FOLDERS], advice: REPEAT },
  {
    name: "20 simulated clusters",
    args: ["task", "--quiet", "soak", "--seeds", "20"],
    advice: "`deno task sim SEED` runs a failing seed again, with its full trace",
  },
  {
    name: "4 simulated operators",
    args: ["task", "--quiet", "operator", "0-3"],
    advice: "`deno task operator SEED` prints what happens in a failing seed",
  },
];

const HELP = `deno task ok: runs all checks before a change is pushed, in this order

${STEPS.map(({ name, args }) => `  ${name.padEnd(25)}  deno ${args.join(" ")}`).join("\n")}

It stops at the first check that fails, and says how to continue. --no-quick leaves out the quick tests, for
when they have just run.`;

if (import.meta.main) {
  const answered = answerWords(Deno.args.filter((word) => word !== "--no-quick"), HELP);
  if (answered !== undefined) Deno.exit(answered);
  const begin = performance.now();
  const steps = STEPS.filter((step) => step !== QUICK_TESTS || !Deno.args.includes("--no-quick"));
  for (const [index, step] of steps.entries()) {
    print(`ok ${index + 1}/${steps.length}  ${step.name}`);
    const code = await runDeno(step.args);
    if (code === 0) continue;
    printError(`\nnot ok: ${step.name} ended with exit code ${code}; ${step.advice}`);
    Deno.exit(1);
  }
  print(`ok: all ${steps.length} steps passed in ${Math.round((performance.now() - begin) / 1000)} s`);
}
