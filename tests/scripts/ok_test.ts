/** Tests of `deno task ok`, and of the checks that it runs beside the tests. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import type { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { type Check, describeCheck, runCheck } from "../../scripts/test/checks.ts";
import { summaryLines } from "../../scripts/test/output.ts";
import { runScript, smallRepository } from "./small_repository.ts";

function run(command: Check["command"]): ReturnType<typeof runCheck> {
  return runCheck({ name: "spelling", command, advice: "correct it" }, new AbortController().signal);
}

Deno.test("A failed check is named, with its indented output, its advice and its command", async () => {
  const code = "console.log('3 passed, 1 failed'); console.error('why'); Deno.exit(3)";
  assertEquals(describeCheck(await run(["deno", "eval", code])).trim().split("\n"), [
    "FAILED checks: spelling",
    "  3 passed, 1 failed",
    "  why",
    "exit code 3; correct it",
    `repeat: deno eval ${code}`,
  ]);
});

Deno.test("The summary names a check whose program is not installed", async () => {
  assertEquals(summaryLines([await run(["no-linter"])], 0), [
    "ignored 1 in checks: spelling needs no-linter, which is not installed",
    "0 passed, 0 failed, 1 ignored in 0 s",
  ]);
});

/** A repository with a quick and a simulated test. Its checks run no command, and only the named one fails. */
async function withFailingCheck(name: string): Promise<PlantedCopy> {
  const copy = await smallRepository({
    "tests/base/quick_test.ts": 'Deno.test("quick", () => {});',
    "tests/smoke/wrong_test.ts": 'Deno.test("smoke", () => { throw new Error("wrong"); });',
    "tests/sim/slow_test.ts": 'Deno.test("simulated", () => {});',
  });
  const path = join(copy.root, "scripts/test/checks.ts");
  const stub = `["eval", name === ${JSON.stringify(name)} ? "Deno.exit(1)" : "0"]`;
  const text = Deno.readTextFileSync(path).replace(
    "const [program, ...args] = command;",
    `const [program, args] = ["deno", ${stub}];`,
  );
  Deno.writeTextFileSync(path, text);
  return copy;
}

Deno.test("After a failed check of the sources, the gate ends with the quick tests", async () => {
  await using copy = await withFailingCheck("format");
  const { code, stdout } = await runScript(copy, ["scripts/ok.ts"]);
  assertMatch(stdout, /\nFAILED checks: format\n5 passed, 1 failed, 0 ignored in \d+ s\n$/);
  assertEquals(code, 1);
});

Deno.test("In CI, a failed check keeps no other check or test from running", async () => {
  await using copy = await withFailingCheck("types of Python");
  const { code, stdout } = await runScript(copy, ["scripts/ok.ts", "--ci"]);
  const failures = "FAILED checks: types of Python\nFAILED tests/smoke/wrong_test.ts: smoke\n";
  assertStringIncludes(stdout, `${failures}14 passed, 2 failed, 0 ignored`);
  assertEquals(code, 1);
});
