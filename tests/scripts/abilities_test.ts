/** Tests of `tests/harness/abilities.ts`: a wrong answer would ignore tests, or fail them on other systems. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { whyNoProgram } from "../harness/abilities.ts";
import { imitate } from "../harness/imitated_system.ts";

Deno.test("Programs are found without a shell, and only Linux has the script that the tests mean", async () => {
  const file = { ...Deno.statSync("."), isFile: true, mode: 0o755 };
  const paths = ["script", "jq", "git.exe", "bash.exe"].map((name) => join("second", name));
  const cases = [
    ["linux", "script", undefined],
    ["linux", "git", "there is no git here"],
    ["darwin", "jq", undefined],
    ["darwin", "script", "it needs the script of Linux"],
    ["windows", "git", undefined],
    ["windows", "jq", "there is no jq here"],
    ["windows", "bash", "it needs the bash of Unix"],
  ] as const;
  for (const [os, name, why] of cases) {
    using _system = imitate(os, {
      env: { ...Deno.env, get: () => os === "windows" ? "first;second" : "first:second" },
      stat: (path: string) => paths.includes(path) ? Promise.resolve(file) : Promise.reject(new Error()),
    });
    assertEquals(await whyNoProgram(name), why, `${name} on ${os}`);
  }
});
