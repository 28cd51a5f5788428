/** Tests of `src/cli/deno_version.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { DENO_VERSION_MIN, denoProblem } from "../../src/cli/deno_version.ts";

Deno.test("A Deno before 2.9.6 is too old, and the numbers of a version are not compared as text", () => {
  const old = ["1.46.3", "2.7.11", "2.8.30", "2.9.0", "2.9.5", "2.9.5+1a2b3c4"];
  const supported = [DENO_VERSION_MIN, "2.9.10", "2.10.0+1a2b3c4", "3.0.0-rc.1", Deno.version.deno];
  const isTooOld = (version: string): boolean => denoProblem(version, { isBinary: false }) !== undefined;
  assertEquals([...old, ...supported].filter(isTooOld), old);
});

Deno.test("A Deno that is too old is told which one to install, and a binary that it must be replaced", () => {
  assertMatch(
    denoProblem("2.8.3", { isBinary: false })!,
    /2\.9\.6 or later, and this is 2\.8\.3; .* deno@\d/,
  );
  assertMatch(
    denoProblem("2.8.3", { isBinary: true })!,
    /; use a binary that was compiled with a newer Deno$/,
  );
});
