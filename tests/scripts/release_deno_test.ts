/** Install repeats the number in `.ci/release_deno_version`. @module */
import { assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";

Deno.test("Install names the Deno that builds releases", () => {
  const version = Deno.readTextFileSync(join(ROOT, ".ci/release_deno_version")).trim();
  const page = Deno.readTextFileSync(join(ROOT, "src/manual/install.md"));
  assertStringIncludes(page, `Releases are built with Deno ${version}.`);
});
